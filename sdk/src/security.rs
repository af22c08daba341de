//! Admin operations on users, passwords, tokens and permissions.
//!
//! Secrets never leave the client. Nodes receive only verifiers, which are sufficient to check a login but not to log
//! in.

use std::{collections::BTreeMap, time::Duration};

use quorate_cluster_config::{ClientKey, Grant, LoginName, Name, ScramHash, Verifier};
use quorate_protocol::{
    ApiError, ErrorCode, LOGINS_SINCE, OwnRights, PeersInfo, QUOTAS_SINCE, SecurityInfo, SecurityRequest,
    SecurityResponse, UserInfo,
    admission::invitation_verifier,
    scram::{ITERATIONS_CHOSEN, ITERATIONS_GENERATED, Secret, verifier},
};
use tarpc::{client::RpcError, context::Context};
use tokio::time::sleep;

use crate::{client::Client, connection::NodeApi, error::Error, routing::Routed};

/// The first version in which users change their own passwords.
const OWN_PASSWORDS_SINCE: u16 = 10;
/// The first version that supports TLS between nodes and node invitations.
const PEERS_SINCE: u16 = 10;
/// The first version in which clients log in with certificates.
const CERTIFICATES_SINCE: u16 = 11;
/// The first version in which clients can ask for their own permissions.
const OWN_RIGHTS_SINCE: u16 = 11;
/// The number of checks for a removal, and the pause between them: one node may apply it later than the others.
const LOOKS_MAX: usize = 20;
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

impl Client {
    /// Lists all users, sorted by name, with their permissions and the names of their passwords and tokens. The user
    /// `anonymous` represents all unauthenticated clients.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::NotAuthorized`] if the caller is not an administrator;
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn users(&self) -> Result<Vec<UserInfo>, Error> {
        match self.ask_security("list the users", SecurityRequest::Users).await? {
            SecurityResponse::Users(users) => Ok(users),
            other => Err(unexpected("list the users", &other)),
        }
    }

    /// Creates a user with the given password, or a generated one if it is `None`. Returns the password.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant). Also fails if the user already exists.
    pub async fn create_user(&self, user: &Name, grants: &[Grant], password: Option<&Secret>) -> Result<Secret, Error> {
        let (secret, verifiers) = verifiers(password).await?;
        let request =
            SecurityRequest::CreateUser { user: user.clone(), grants: grants.to_vec(), password: Some(verifiers) };
        self.change_security(format!("create user {user}"), request).await?;
        Ok(secret)
    }

    /// Deletes a user with all of their passwords, tokens and permissions. The user's connections are closed shortly
    /// afterward.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn delete_user(&self, user: &Name) -> Result<(), Error> {
        let request = SecurityRequest::DeleteUser { user: user.clone() };
        self.remove_security(format!("delete user {user}"), request, |left| left.name == *user).await
    }

    /// Sets a user's password to the given one, or a generated one if it is `None`. Returns the password. Connections
    /// that used the old password are closed shortly afterward.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn set_password(&self, user: &Name, password: Option<&Secret>) -> Result<Secret, Error> {
        let (secret, verifiers) = verifiers(password).await?;
        let login = LoginName::of_password(user.clone());
        let request = SecurityRequest::SetCredential { login, verifiers, lifetime: None, only: None, replace: true };
        self.change_security(format!("set the password of {user}"), request).await?;
        Ok(secret)
    }

    /// Sets the current user's password to the given one, or a generated one if it is `None`. Returns the password. No
    /// permission is required, but the client must have logged in with the password, not a token. Connections that used
    /// the old password, including this client's, are closed shortly afterward.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the client logged in with a token or is
    /// unauthenticated; [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn change_own_password(&self, password: Option<&Secret>) -> Result<Secret, Error> {
        let (secret, verifiers) = verifiers(password).await?;
        let changed = self.try_security("change the password", SecurityRequest::SetOwnPassword { verifiers }).await;
        match changed {
            // An earlier attempt made the change but its response was lost, so the old password is no longer valid.
            Err((error, true)) if error.code() == Some(ErrorCode::NotAuthenticated) => Ok(secret),
            changed => changed.map(|()| secret).map_err(|(error, _)| error),
        }
    }

    /// Creates a token with which an application logs in as a user. Returns its secret, which cannot be retrieved
    /// later. Without a `lifetime`, the token is valid until it is revoked. `only` restricts it to a subset of the
    /// user's permissions.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant). Also fails if the user already has a token with this name.
    pub async fn create_token(
        &self,
        token: &LoginName,
        lifetime: Option<Duration>,
        only: Option<&[Grant]>,
    ) -> Result<Secret, Error> {
        let (secret, verifiers) = verifiers(None).await?;
        let login = token.clone();
        let only = only.map(<[Grant]>::to_vec);
        let request = SecurityRequest::SetCredential { login, verifiers, lifetime, only, replace: false };
        self.change_security(format!("create token {token}"), request).await?;
        Ok(secret)
    }

    /// Registers a client certificate for a user, identified by its [key](crate::client_key). Without a `lifetime`, it
    /// is valid until it is revoked, regardless of the certificate's own expiry date. `only` restricts it to a subset
    /// of the user's permissions. Registering the same certificate under the same name updates these limits.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant). Also fails if the user has a different credential with this name, or the key is
    /// already registered.
    pub async fn set_certificate(
        &self,
        login: &LoginName,
        key: ClientKey,
        lifetime: Option<Duration>,
        only: Option<&[Grant]>,
    ) -> Result<(), Error> {
        let request =
            SecurityRequest::SetCertificate { login: login.clone(), key, lifetime, only: only.map(<[Grant]>::to_vec) };
        self.change_security(format!("register the certificate for {login}"), request).await
    }

    /// Lists the keys of all registered client certificates.
    ///
    /// # Errors
    /// Same as [`users`](Self::users), plus [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the node runs an
    /// older build.
    pub async fn client_keys(&self) -> Result<BTreeMap<LoginName, ClientKey>, Error> {
        const ACTION: &str = "list the client certificates";
        match self.ask_security(ACTION, SecurityRequest::ClientKeys).await? {
            SecurityResponse::ClientKeys(keys) => Ok(keys),
            other => Err(unexpected(ACTION, &other)),
        }
    }

    /// Revokes a password, token or certificate. Connections that used it are closed shortly afterward.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn revoke_login(&self, login: &LoginName) -> Result<(), Error> {
        let request = SecurityRequest::RevokeCredential { login: login.clone() };
        let is_left = |left: &UserInfo| {
            left.name == login.user && left.credentials.iter().any(|credential| credential.name == login.credential)
        };
        self.remove_security(format!("revoke {login}"), request, is_left).await
    }

    /// Grants permissions to a user. The user `anonymous` represents all unauthenticated clients.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::NotAuthorized`] if the caller is not an administrator, or with
    /// [`ErrorCode::InvalidRequest`] if the user does not exist or the change would lock out the caller;
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time. In that case the change may still
    /// have been committed, and it is safe to retry.
    pub async fn grant(&self, user: &Name, grants: &[Grant]) -> Result<(), Error> {
        let request = SecurityRequest::Grant { user: user.clone(), grants: grants.to_vec() };
        self.change_security(format!("give {user} rights"), request).await
    }

    /// Revokes permissions from a user. They must be specified exactly as they were granted.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn revoke_grant(&self, user: &Name, grants: &[Grant]) -> Result<(), Error> {
        let request = SecurityRequest::Revoke { user: user.clone(), grants: grants.to_vec() };
        let is_left = |left: &UserInfo| left.name == *user && grants.iter().any(|grant| left.grants.contains(grant));
        self.remove_security(format!("revoke permissions from {user}"), request, is_left).await
    }

    /// Returns true if a user, or one of the user's tokens, has a permission.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn is_granted(&self, user: &Name, token: Option<&Name>, wanted: &Grant) -> Result<bool, Error> {
        let request = SecurityRequest::Check { user: user.clone(), token: token.cloned(), wanted: wanted.clone() };
        match self.ask_security("check the permission", request).await? {
            SecurityResponse::Allowed(allowed) => Ok(allowed),
            other => Err(unexpected("check the permission", &other)),
        }
    }

    /// Returns this client's permissions. No permission is required.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the node runs an older build; [`Error::Unreachable`] or
    /// [`Error::TimedOut`] if no node responds in time.
    pub async fn own_rights(&self) -> Result<OwnRights, Error> {
        match self.ask_security("list this client's permissions", SecurityRequest::OwnRights).await? {
            SecurityResponse::OwnRights(rights) => Ok(rights),
            other => Err(unexpected("list this client's permissions", &other)),
        }
    }

    /// Returns the security status, including the permissions of unauthenticated clients and this client's identity.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn security(&self) -> Result<SecurityInfo, Error> {
        match self.ask_security("get the security status", SecurityRequest::Status).await? {
            SecurityResponse::Status(info) => Ok(info),
            other => Err(unexpected("get the security status", &other)),
        }
    }

    /// Requires authentication by revoking the cluster permissions of unauthenticated clients. They keep only the topic
    /// and group permissions granted to `anonymous`. The request is rejected unless this client is an administrator who
    /// can log in again.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn require_login(&self) -> Result<(), Error> {
        self.change_security("require authentication".to_owned(), SecurityRequest::RequireLogin).await
    }

    /// Stops requiring authentication: every client that can reach the cluster has administrator permissions.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn open_to_everyone(&self) -> Result<(), Error> {
        self.change_security("allow unauthenticated access".to_owned(), SecurityRequest::Open).await
    }

    /// Returns the status of mutual TLS between nodes, and the key of each node.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the node runs an older build; [`Error::Unreachable`] or
    /// [`Error::TimedOut`] if no node responds in time.
    pub async fn peers(&self) -> Result<PeersInfo, Error> {
        const ACTION: &str = "get the status of TLS between nodes";
        match self.ask_security(ACTION, SecurityRequest::Peers).await? {
            SecurityResponse::Peers(info) => Ok(info),
            other => Err(unexpected(ACTION, &other)),
        }
    }

    /// Starts switching the connections between nodes to mutual TLS. Producers and consumers are not interrupted. Once
    /// all nodes can reach each other over TLS, they accept only peers whose keys are registered with the cluster.
    /// [`peers`](Self::peers) reports the progress.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant). Also fails while any node runs an older build.
    pub async fn secure_peers(&self) -> Result<(), Error> {
        self.change_security("enable mutual TLS between nodes".to_owned(), SecurityRequest::SecurePeers).await
    }

    /// Disables mutual TLS between nodes. Anything that can reach a peer port is then trusted as a node.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn open_peers(&self) -> Result<(), Error> {
        self.change_security("disable mutual TLS between nodes".to_owned(), SecurityRequest::OpenPeers).await
    }

    /// Creates an invitation that allows one new node to join the cluster within an hour. Returns the invitation, which
    /// cannot be retrieved later.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant).
    pub async fn invite_node(&self) -> Result<Secret, Error> {
        let invitation = Secret::generate();
        let request = SecurityRequest::InviteNode { verifier: invitation_verifier(&invitation) };
        self.change_security("invite a node".to_owned(), request).await?;
        Ok(invitation)
    }

    pub(crate) async fn ask_security(&self, action: &str, request: SecurityRequest) -> Result<SecurityResponse, Error> {
        let ask = |api: NodeApi, context| ask(api, context, request.clone());
        self.router().call_any(self.call(action), ask).await
    }

    pub(crate) async fn change_security(&self, action: String, request: SecurityRequest) -> Result<(), Error> {
        self.try_security(&action, request).await.map_err(|(error, _)| error)
    }

    /// Removes a user, credential or permission. If the response to an attempt was lost, the retry finds nothing to
    /// remove, which also counts as success.
    async fn remove_security(
        &self,
        action: String,
        request: SecurityRequest,
        is_left: impl Fn(&UserInfo) -> bool,
    ) -> Result<(), Error> {
        match self.try_security(&action, request).await {
            Err((error, true)) if error.code() == Some(ErrorCode::InvalidRequest) => {
                if self.is_gone(is_left).await {
                    Ok(())
                } else {
                    Err(error)
                }
            }
            removed => removed.map_err(|(error, _)| error),
        }
    }

    async fn is_gone(&self, is_left: impl Fn(&UserInfo) -> bool) -> bool {
        for _ in 0..LOOKS_MAX {
            match self.users().await {
                Ok(users) if !users.iter().any(&is_left) => return true,
                Ok(_) => sleep(LOOK_INTERVAL).await,
                Err(_) => return false,
            }
        }
        false
    }

    /// Makes a change. An error comes with whether an earlier attempt may have made it.
    async fn try_security(&self, action: &str, request: SecurityRequest) -> Routed<()> {
        let ask = |api: NodeApi, context| ask(api, context, request.clone());
        match self.router().call_any_tracked(self.call(action), ask).await? {
            SecurityResponse::Changed { metadata_index } => {
                self.router().topology_mut().note_metadata_index(metadata_index);
                Ok(())
            }
            other => Err((unexpected(action, &other), false)),
        }
    }
}

/// Sends the request unless the node's build does not support it, in which case it would close the connection.
async fn ask(
    api: NodeApi,
    context: Context,
    request: SecurityRequest,
) -> Result<Result<SecurityResponse, ApiError>, RpcError> {
    let (since, subject) = match request {
        _ if request.grants().iter().any(|grant| grant.appended_topics().is_some()) => {
            (quorate_protocol::APPEND_GRANTS_SINCE, "has no append permission")
        }
        _ if request.grants().iter().any(|grant| grant.transactional_ids().is_some()) => {
            (quorate_protocol::TRANSACTIONS_SINCE, "does not support transactions")
        }
        _ if request.grants().iter().any(Grant::is_free_form) => {
            (quorate_protocol::FREE_FORM_GROUPS_SINCE, "allows only A-Z a-z 0-9 . _ - in group names")
        }
        SecurityRequest::Quotas | SecurityRequest::SetQuota { .. } => (QUOTAS_SINCE, "does not support quotas"),
        SecurityRequest::AnonymousClients => (QUOTAS_SINCE, "does not track unauthenticated clients"),
        SecurityRequest::SetOwnPassword { .. } => {
            (OWN_PASSWORDS_SINCE, "allows only administrators to change passwords")
        }
        SecurityRequest::Peers | SecurityRequest::SecurePeers | SecurityRequest::OpenPeers => {
            (PEERS_SINCE, "does not support TLS between nodes")
        }
        SecurityRequest::InviteNode { .. } => (PEERS_SINCE, "does not support node invitations"),
        SecurityRequest::SetCertificate { .. } | SecurityRequest::ClientKeys => {
            (CERTIFICATES_SINCE, "does not support client certificates")
        }
        SecurityRequest::OwnRights => (OWN_RIGHTS_SINCE, "cannot list a client's own permissions"),
        _ => (LOGINS_SINCE, "does not support users and permissions"),
    };
    if api.version < since {
        let message = format!("the node runs an older build that {subject}: upgrade all nodes first");
        return Ok(Err(ApiError::new(ErrorCode::InvalidRequest, message)));
    }
    api.security(context, request).await
}

/// Computes the verifiers of this secret, or of a generated one.
async fn verifiers(chosen: Option<&Secret>) -> Result<(Secret, Vec<Verifier>), Error> {
    let (secret, iterations) = match chosen {
        Some(secret) => (secret.clone(), ITERATIONS_CHOSEN),
        None => (Secret::generate(), ITERATIONS_GENERATED),
    };
    let make = move || {
        let verifiers = [ScramHash::Sha256, ScramHash::Sha512].map(|hash| verifier(hash, secret.expose(), iterations));
        (secret, verifiers.into())
    };
    let made = tokio::task::spawn_blocking(make).await;
    made.map_err(|error| Error::InvalidArgument(format!("the secret cannot be hashed: {error}")))
}

pub(crate) fn unexpected(action: &str, response: &SecurityResponse) -> Error {
    Error::Refused {
        action: action.to_owned(),
        place: Box::default(),
        code: ErrorCode::InvalidRequest,
        message: format!("unexpected response from the node: {response:?}"),
        outcome_unknown: false,
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::{Arc, Mutex};

    use quorate_protocol::{QuorateApiRequest, QuorateApiResponse, VERSION_MAX};

    use super::*;
    use crate::{connector::Connector, test_node};

    fn name(text: &str) -> Name {
        Name::parse(text).unwrap()
    }

    /// A client of a node that returns these responses to changes, in turn, and has only the user anna.
    fn client(answers: &[ErrorCode]) -> Client {
        let answers: Vec<_> = answers.to_vec();
        let answers = Arc::new(Mutex::new(answers.into_iter()));
        let address = test_node::start(VERSION_MAX, 8, move |request| {
            let QuorateApiRequest::Security { request } = request else { panic!("{request:?}") };
            let anna = UserInfo { name: name("anna"), grants: Vec::new(), credentials: Vec::new() };
            QuorateApiResponse::Security(match request {
                SecurityRequest::Users => Ok(SecurityResponse::Users(vec![anna])),
                _ => Err(ApiError::new(answers.lock().unwrap().next().unwrap(), "no")),
            })
        });
        Client::new(vec![address], Duration::from_secs(5), Connector::default())
    }

    #[tokio::test]
    async fn what_a_try_without_an_answer_has_removed_is_removed() {
        let again = [ErrorCode::Timeout, ErrorCode::InvalidRequest];
        let bob = LoginName::parse("bob/ci").unwrap();
        client(&again).delete_user(&bob.user).await.unwrap();
        client(&again).revoke_login(&bob).await.unwrap();
        client(&again).revoke_grant(&bob.user, &[Grant::parse("admin").unwrap()]).await.unwrap();
        assert!(client(&again).delete_user(&name("anna")).await.is_err(), "it is there still");
        assert!(client(&again[1..]).delete_user(&bob.user).await.is_err(), "nothing was removed");
    }

    #[tokio::test]
    async fn a_password_is_known_also_if_the_answer_to_its_change_was_lost() {
        let again = [ErrorCode::Timeout, ErrorCode::NotAuthenticated];
        client(&again).change_own_password(None).await.unwrap();
        assert!(client(&again[1..]).change_own_password(None).await.is_err());
    }
}
