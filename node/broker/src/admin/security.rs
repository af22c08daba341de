//! Administration of users, passwords, tokens, permissions and quotas, and of mutual TLS between nodes.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{
    ANONYMOUS, InvitationVerifier, LoginName, Name, PASSWORD, Verifier, limits::INVITATION_LIFETIME,
};
use quorate_metadata::{
    ChangeUsers, Credential, Identity, Invitation, LevelTooLow, MetadataCommand, MetadataState, PeerSecurity, Rights,
    UserChange, UserRow,
};
use quorate_node_cluster::{JoinedNode, peer_keys::tls_migration::obstacles};
use quorate_protocol::{
    ApiError, CredentialInfo, ErrorCode, Fingerprint, OwnRights, PeersInfo, PeersState, SecurityInfo, SecurityRequest,
    SecurityResponse, UserInfo,
};
use quorate_raft::WallClock;
use tokio::time::{Instant, timeout_at};

use super::execute;
use crate::{
    access::Access,
    caller::{Caller, Channel},
    commands::audit_failure,
    quotas,
    session::ClientSession,
};

/// Handles a security request. The caller must have authorized it.
pub async fn handle(
    joined: &Arc<JoinedNode>,
    session: &ClientSession,
    request: SecurityRequest,
    deadline: Instant,
) -> Result<SecurityResponse, ApiError> {
    // A Kafka client may have reauthenticated since its session began.
    let access = &*session.access;
    let caller = &Caller { who: session.access.identity(), ..session.caller.clone() };
    let state = joined.metadata.state();
    let change = match request {
        SecurityRequest::Users => return Ok(SecurityResponse::Users(users(&state))),
        SecurityRequest::Check { user, token, wanted } => {
            return Ok(SecurityResponse::Allowed(rights(&state, user, token)?.hold(&wanted)));
        }
        SecurityRequest::InviteNode { verifier } => return invite_node(joined, access, verifier, deadline).await,
        SecurityRequest::Status => return Ok(SecurityResponse::Status(status(&state, caller))),
        SecurityRequest::OwnRights => {
            let rights = state.rights(&caller.who).map(Rights::all);
            let (grants, only) = rights.unwrap_or_default();
            return Ok(SecurityResponse::OwnRights(OwnRights { grants, only }));
        }
        SecurityRequest::Quotas => {
            let quotas = state.quotas().map(|(of, quota)| (of.clone(), *quota));
            return Ok(SecurityResponse::Quotas(quotas.collect()));
        }
        SecurityRequest::AnonymousClients => {
            return Ok(SecurityResponse::AnonymousClients(
                quotas::all_anonymous_clients(joined, &session.broker.usage).await,
            ));
        }
        SecurityRequest::CreateUser { user, grants, password } => {
            let password =
                password.map(|verifiers| credential(joined, password_name()?, verifiers, None)).transpose()?;
            UserChange::Create { user, grants, password }
        }
        SecurityRequest::DeleteUser { user } => UserChange::Delete { user },
        SecurityRequest::SetCredential { login, verifiers, lifetime, only, replace } => {
            let credential = credential(joined, login.credential, verifiers, lifetime)?;
            UserChange::SetCredential { user: login.user, credential: Credential { only, ..credential }, replace }
        }
        SecurityRequest::SetCertificate { login, key, lifetime, only } => {
            let credential = credential(joined, login.credential, Vec::new(), lifetime)?;
            UserChange::SetCertificate { user: login.user, credential: Credential { only, ..credential }, key }
        }
        SecurityRequest::ClientKeys => {
            let keys = state.client_keys().map(|(login, key)| (login.clone(), *key));
            return Ok(SecurityResponse::ClientKeys(keys.collect()));
        }
        SecurityRequest::RevokeCredential { login } => UserChange::RevokeCredential(login),
        SecurityRequest::Grant { user, grants } => UserChange::Grant { user, grants },
        SecurityRequest::Revoke { user, grants } => UserChange::Revoke { user, grants },
        SecurityRequest::RequireLogin => UserChange::Close,
        SecurityRequest::Open => UserChange::Open,
        SecurityRequest::SetQuota { of, numbers } => UserChange::SetQuota { of, numbers },
        SecurityRequest::SetOwnPassword { verifiers } => {
            UserChange::SetOwnPassword { verifiers, created_at_ms: joined.clock.now_ms() }
        }
        SecurityRequest::Peers => return Ok(SecurityResponse::Peers(peers(joined).await)),
        SecurityRequest::SecurePeers => return set_peers(joined, access, PeerSecurity::Moving, deadline).await,
        SecurityRequest::OpenPeers => return set_peers(joined, access, PeerSecurity::Open, deadline).await,
    };
    until_supported(joined, deadline, |state| state.check_users_understood(&change)).await?;
    let checked = check_channel(caller, &change);
    let command = MetadataCommand::ChangeUsers(ChangeUsers { by: caller.who.clone(), change });
    checked.map_err(|error| audit_failure(joined, access, &command, error))?;
    let (_, metadata_index) = execute(joined, access, command, deadline).await?;
    Ok(SecurityResponse::Changed { metadata_index })
}

/// Stores an invitation, which is valid for an hour.
async fn invite_node(
    joined: &Arc<JoinedNode>,
    access: &Access,
    verifier: InvitationVerifier,
    deadline: Instant,
) -> Result<SecurityResponse, ApiError> {
    until_supported(joined, deadline, MetadataState::check_invitations_understood).await?;
    let now_ms = joined.clock.now_ms();
    let lifetime_ms = i64::try_from(INVITATION_LIFETIME.as_millis()).unwrap_or(i64::MAX);
    let invitation = Invitation { verifier, expires_at_ms: now_ms.saturating_add(lifetime_ms), used_by: None };
    let (_, metadata_index) = execute(joined, access, MetadataCommand::Invite { invitation, now_ms }, deadline).await?;
    Ok(SecurityResponse::Changed { metadata_index })
}

/// Waits until the cluster supports a change. A new cluster does so only shortly after it starts, and users may send
/// commands immediately.
async fn until_supported(
    joined: &JoinedNode,
    deadline: Instant,
    check: impl Fn(&MetadataState) -> Result<(), LevelTooLow>,
) -> Result<(), ApiError> {
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let Err(unsupported) = check(&joined.metadata.state()) else { return Ok(()) };
        let is_imminent = unsupported.older.is_empty();
        if !is_imminent || !matches!(timeout_at(deadline, applied.changed()).await, Ok(Ok(()))) {
            return Err(invalid(unsupported.to_string()));
        }
    }
}

async fn set_peers(
    joined: &Arc<JoinedNode>,
    access: &Access,
    security: PeerSecurity,
    deadline: Instant,
) -> Result<SecurityResponse, ApiError> {
    until_supported(joined, deadline, MetadataState::allows_node_keys).await?;
    let command = MetadataCommand::SetPeerSecurity { revision: None, security };
    let (_, metadata_index) = execute(joined, access, command, deadline).await?;
    Ok(SecurityResponse::Changed { metadata_index })
}

async fn peers(joined: &Arc<JoinedNode>) -> PeersInfo {
    let row = joined.metadata.state().peers().clone();
    let state = match row.security {
        Some(PeerSecurity::Moving) => PeersState::Moving,
        Some(PeerSecurity::Sealed) => PeersState::Sealed,
        Some(PeerSecurity::Open) => PeersState::Open,
        None if joined.keyring().trusted().is_sealed() => PeersState::Sealed,
        None => PeersState::Open,
    };
    let waits_for = if state == PeersState::Moving { obstacles(joined).await } else { Vec::new() };
    let keys = row.keys.iter().map(|(node, key)| (*node, Fingerprint::from_bytes(key.0)));
    PeersInfo { state, waits_for, keys: keys.collect() }
}

/// Prevents a lockout: authentication cannot be made mandatory over a connection on which logins are not allowed.
fn check_channel(caller: &Caller, change: &UserChange) -> Result<(), ApiError> {
    let requires_login = match change {
        UserChange::Close => true,
        UserChange::Revoke { user, .. } => user.as_str() == ANONYMOUS,
        _ => false,
    };
    if requires_login && !caller.may_log_in() {
        let message =
            "this connection is not encrypted, so you could not log in over it afterward: connect with TLS first";
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}

fn password_name() -> Result<Name, ApiError> {
    Name::parse(PASSWORD).map_err(|error| invalid(error.to_string()))
}

fn credential(
    joined: &JoinedNode,
    name: Name,
    verifiers: Vec<Verifier>,
    lifetime: Option<Duration>,
) -> Result<Credential, ApiError> {
    let created_at_ms = joined.clock.now_ms();
    let expires = |lifetime: Duration| i64::try_from(lifetime.as_millis()).ok()?.checked_add(created_at_ms);
    let expires_at_ms = match lifetime {
        Some(lifetime) => Some(expires(lifetime).ok_or_else(|| {
            invalid("the expiry is too far in the future: omit it for a credential that never expires".to_owned())
        })?),
        None => None,
    };
    Ok(Credential { name, verifiers, created_at_ms, expires_at_ms, only: None })
}

/// Returns the permissions of a user or of one of their tokens.
pub fn rights(state: &MetadataState, user: Name, token: Option<Name>) -> Result<Rights<'_>, ApiError> {
    if user.as_str() == ANONYMOUS {
        return state.rights(&Identity::Anonymous).ok_or_else(|| invalid(format!("user {user} does not exist")));
    }
    let unknown = || invalid(format!("user {user} does not exist; see `quorate user list`"));
    let of_user = state.rights_of_user(&user).ok_or_else(unknown)?;
    let Some(credential) = token else { return Ok(of_user) };
    let login = LoginName { user, credential };
    let message = format!("token {login} does not exist; see `quorate token list`");
    state.rights(&Identity::User(login)).ok_or_else(|| invalid(message))
}

/// Returns all users, including `anonymous`, sorted by name.
fn users(state: &MetadataState) -> Vec<UserInfo> {
    let mut users: Vec<UserInfo> = state.users().chain(state.unchanged_anonymous().as_ref()).map(user).collect();
    users.sort_by(|one, other| one.name.cmp(&other.name));
    users
}

fn user(row: &UserRow) -> UserInfo {
    let credential = |credential: &Credential| CredentialInfo {
        name: credential.name.clone(),
        created_at_ms: credential.created_at_ms,
        expires_at_ms: credential.expires_at_ms,
        only: credential.only.clone(),
    };
    UserInfo {
        name: row.name.clone(),
        grants: row.grants.clone(),
        credentials: row.credentials.iter().map(credential).collect(),
    }
}

/// Returns the security status. A non-administrator sees only their own login and the cluster-wide settings.
fn status(state: &MetadataState, caller: &Caller) -> SecurityInfo {
    let identity = caller.who.clone();
    let may_see_all = state.rights(&identity).is_some_and(Rights::is_admin);
    let users = || state.users().filter(|user| user.name.as_str() != ANONYMOUS && may_see_all);
    SecurityInfo {
        anonymous: state.anonymous_grants().to_vec(),
        is_open: state.is_open(),
        user_count: u32::try_from(users().count()).unwrap_or(u32::MAX),
        administrators: users().filter(|user| state.lasts_as_admin(user)).map(|user| user.name.clone()).collect(),
        logged_in_as: match identity {
            Identity::Anonymous | Identity::Owner => None,
            Identity::User(login) => Some(login),
            Identity::Certified(user) => Some(LoginName::of_password(user)),
        },
        is_encrypted: matches!(caller.channel, Channel::Tls { .. }),
    }
}
