//! Calls about users, their passwords, tokens and rights.
//!
//! Secrets stay here: nodes get what is made of them, which is enough to check a login and not enough to log in.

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
/// The first version whose nodes can speak with TLS to each other, and can be invited.
const PEERS_SINCE: u16 = 10;
/// The first version in which clients log in with certificates.
const CERTIFICATES_SINCE: u16 = 11;
/// The first version in which clients can ask for their own rights.
const OWN_RIGHTS_SINCE: u16 = 11;
/// How often a client looks whether something is gone, and how long it pauses in between: a node may hear of it later than others.
const LOOKS_MAX: usize = 20;
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

impl Client {
    /// All users, by name, with their rights and the names of their passwords and tokens. `anonymous` is everybody who has not logged
    /// in.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::NotAuthorized`] for others than administrators; [`Error::Unreachable`] or
    /// [`Error::TimedOut`] if no node answers in time.
    pub async fn users(&self) -> Result<Vec<UserInfo>, Error> {
        match self.ask_security("list the users", SecurityRequest::Users).await? {
            SecurityResponse::Users(users) => Ok(users),
            other => Err(unexpected("list the users", &other)),
        }
    }

    /// Creates a user with a password: this one, or a generated one. Returns it.
    ///
    /// # Errors
    /// As [`grant`](Self::grant), and if there is a user of this name.
    pub async fn create_user(&self, user: &Name, grants: &[Grant], password: Option<&Secret>) -> Result<Secret, Error> {
        let (secret, verifiers) = verifiers(password).await?;
        let request =
            SecurityRequest::CreateUser { user: user.clone(), grants: grants.to_vec(), password: Some(verifiers) };
        self.change_security(format!("create user {user}"), request).await?;
        Ok(secret)
    }

    /// Deletes a user with all of its passwords, tokens and rights. Its connections end within moments.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
    pub async fn delete_user(&self, user: &Name) -> Result<(), Error> {
        let request = SecurityRequest::DeleteUser { user: user.clone() };
        self.remove_security(format!("delete user {user}"), request, |left| left.name == *user).await
    }

    /// Gives a user a new password: this one, or a generated one. Returns it. Connections with the former one end within moments.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
    pub async fn set_password(&self, user: &Name, password: Option<&Secret>) -> Result<Secret, Error> {
        let (secret, verifiers) = verifiers(password).await?;
        let login = LoginName::of_password(user.clone());
        let request = SecurityRequest::SetCredential { login, verifiers, lifetime: None, only: None, replace: true };
        self.change_security(format!("set the password of {user}"), request).await?;
        Ok(secret)
    }

    /// Gives the user as whom this client has logged in a new password: this one, or a generated one. Returns it. That takes no right, but
    /// a login with the password and not with a token. Connections with the former one end within moments, those of this client, too.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] for a login with a token or without any; [`Error::Unreachable`] or
    /// [`Error::TimedOut`] if no node answers in time.
    pub async fn change_own_password(&self, password: Option<&Secret>) -> Result<Secret, Error> {
        let (secret, verifiers) = verifiers(password).await?;
        let changed = self.try_security("change the password", SecurityRequest::SetOwnPassword { verifiers }).await;
        match changed {
            // Its answer was lost, but an earlier try has made the change: the former password opens nothing any more.
            Err((error, true)) if error.code() == Some(ErrorCode::NotAuthenticated) => Ok(secret),
            changed => changed.map(|()| secret).map_err(|(error, _)| error),
        }
    }

    /// Creates a token, with which a program logs in as a user. Returns its secret, which nobody can look up later. Without a
    /// `lifetime` it opens until it is revoked. With `only`, it gives no more than these of the user's rights.
    ///
    /// # Errors
    /// As [`grant`](Self::grant), and if the user has a token of this name.
    pub async fn create_token(
        &self,
        token: &LoginName,
        lifetime: Option<Duration>,
        only: Option<&[Grant]>,
    ) -> Result<Secret, Error> {
        let (secret, verifiers) = verifiers(None).await?;
        let (login, only) = (token.clone(), only.map(<[Grant]>::to_vec));
        let request = SecurityRequest::SetCredential { login, verifiers, lifetime, only, replace: false };
        self.change_security(format!("create token {token}"), request).await?;
        Ok(secret)
    }

    /// Gives a user a certificate to log in with, by its [key](crate::client_key). Without a `lifetime` it opens until it is revoked, whatever
    /// the certificate says. With `only`, it gives no more than these of the user's rights. The same certificate under the same name gets new
    /// limits.
    ///
    /// # Errors
    /// As [`grant`](Self::grant), if the user has something else of this name, or the key belongs to somebody already.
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

    /// The keys of all certificates with which clients log in.
    ///
    /// # Errors
    /// As [`users`](Self::users), and [`Error::Refused`] with [`ErrorCode::InvalidRequest`] by a node of an older build.
    pub async fn client_keys(&self) -> Result<BTreeMap<LoginName, ClientKey>, Error> {
        const ACTION: &str = "list the client certificates";
        match self.ask_security(ACTION, SecurityRequest::ClientKeys).await? {
            SecurityResponse::ClientKeys(keys) => Ok(keys),
            other => Err(unexpected(ACTION, &other)),
        }
    }

    /// Revokes a password, a token or a certificate. Its connections end within moments.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
    pub async fn revoke_login(&self, login: &LoginName) -> Result<(), Error> {
        let request = SecurityRequest::RevokeCredential { login: login.clone() };
        let is_left = |left: &UserInfo| {
            left.name == login.user && left.credentials.iter().any(|credential| credential.name == login.credential)
        };
        self.remove_security(format!("revoke {login}"), request, is_left).await
    }

    /// Gives a user rights; `anonymous` is everybody who has not logged in.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::NotAuthorized`] for others than administrators, and with [`ErrorCode::InvalidRequest`] if
    /// there is no such user, or if the change would lock out whoever makes it; [`Error::Unreachable`] or [`Error::TimedOut`] if no node
    /// answers in time: the change may be made all the same, and the call may be repeated.
    pub async fn grant(&self, user: &Name, grants: &[Grant]) -> Result<(), Error> {
        let request = SecurityRequest::Grant { user: user.clone(), grants: grants.to_vec() };
        self.change_security(format!("give {user} rights"), request).await
    }

    /// Takes rights from a user, exactly as they were given.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
    pub async fn revoke_grant(&self, user: &Name, grants: &[Grant]) -> Result<(), Error> {
        let request = SecurityRequest::Revoke { user: user.clone(), grants: grants.to_vec() };
        let is_left = |left: &UserInfo| left.name == *user && grants.iter().any(|grant| left.grants.contains(grant));
        self.remove_security(format!("revoke permissions from {user}"), request, is_left).await
    }

    /// Whether a user, or one of its tokens, has a right.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
    pub async fn is_granted(&self, user: &Name, token: Option<&Name>, wanted: &Grant) -> Result<bool, Error> {
        let request = SecurityRequest::Check { user: user.clone(), token: token.cloned(), wanted: wanted.clone() };
        match self.ask_security("check the permission", request).await? {
            SecurityResponse::Allowed(allowed) => Ok(allowed),
            other => Err(unexpected("check the permission", &other)),
        }
    }

    /// What this client may do. It takes no right to ask.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] by nodes of older builds; [`Error::Unreachable`] or
    /// [`Error::TimedOut`] if no node answers in time.
    pub async fn own_rights(&self) -> Result<OwnRights, Error> {
        match self.ask_security("list this client's permissions", SecurityRequest::OwnRights).await? {
            SecurityResponse::OwnRights(rights) => Ok(rights),
            other => Err(unexpected("list this client's permissions", &other)),
        }
    }

    /// What clients may do that have not logged in, and as whom this one has.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node answers in time.
    pub async fn security(&self) -> Result<SecurityInfo, Error> {
        match self.ask_security("get the security status", SecurityRequest::Status).await? {
            SecurityResponse::Status(info) => Ok(info),
            other => Err(unexpected("get the security status", &other)),
        }
    }

    /// Takes the rights on the cluster from clients that have not logged in: they keep only what `anonymous` was given on topics and groups.
    /// Refused unless this client is an administrator who could log in again.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
    pub async fn require_login(&self) -> Result<(), Error> {
        self.change_security("require authentication".to_owned(), SecurityRequest::RequireLogin).await
    }

    /// Makes everybody who reaches the cluster its administrator.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
    pub async fn open_to_everyone(&self) -> Result<(), Error> {
        self.change_security("allow unauthenticated access".to_owned(), SecurityRequest::Open).await
    }

    /// How the nodes speak to each other, and by which keys they know each other.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] by a node of an older build; [`Error::Unreachable`] or [`Error::TimedOut`]
    /// if no node answers in time.
    pub async fn peers(&self) -> Result<PeersInfo, Error> {
        const ACTION: &str = "get the status of TLS between nodes";
        match self.ask_security(ACTION, SecurityRequest::Peers).await? {
            SecurityResponse::Peers(info) => Ok(info),
            other => Err(unexpected(ACTION, &other)),
        }
    }

    /// Begins to move the connections between the nodes to TLS. Producers and consumers go on meanwhile. Once all nodes reach each other
    /// so, they speak only with nodes whose keys the cluster knows. [`peers`](Self::peers) tells how far that is.
    ///
    /// # Errors
    /// As [`grant`](Self::grant), and while a node runs an older build.
    pub async fn secure_peers(&self) -> Result<(), Error> {
        self.change_security("enable mutual TLS between nodes".to_owned(), SecurityRequest::SecurePeers).await
    }

    /// Lets the nodes speak without TLS again. Then whoever reaches a peer port is taken for a node.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
    pub async fn open_peers(&self) -> Result<(), Error> {
        self.change_security("disable mutual TLS between nodes".to_owned(), SecurityRequest::OpenPeers).await
    }

    /// Makes an invitation, with which one new node may join the cluster within an hour. Returns it; nobody can look it up later.
    ///
    /// # Errors
    /// As [`grant`](Self::grant).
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

    /// Removes something that a user may have. If the answer to a try was lost, the next one finds nothing to remove, which is a success
    /// as well.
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

    /// Makes a change. An error comes with whether an earlier try may have made it.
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

/// Asks a node, unless its build does not know the request: it would end the connection.
async fn ask(
    api: NodeApi,
    context: Context,
    request: SecurityRequest,
) -> Result<Result<SecurityResponse, ApiError>, RpcError> {
    let (since, subject) = match request {
        SecurityRequest::Quotas | SecurityRequest::SetQuota { .. } => (QUOTAS_SINCE, "does not support quotas"),
        SecurityRequest::AnonymousClients => (QUOTAS_SINCE, "does not track unauthenticated clients"),
        SecurityRequest::SetOwnPassword { .. } => (OWN_PASSWORDS_SINCE, "allows only administrators to change passwords"),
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

/// What nodes keep of this secret, or of a new one.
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
    use crate::{connector::Way, test_node};

    fn name(text: &str) -> Name {
        Name::parse(text).unwrap()
    }

    /// A client of a node that gives these answers to changes, in turn, and has only the user anna.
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
        Client::new(vec![address], Duration::from_secs(5), Way::default())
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
