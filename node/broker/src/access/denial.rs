//! What clients are told that may not do something.

use quorate_cluster_config::{Grant, TopicId, TopicName};
use quorate_metadata::{Identity, MetadataState};
use quorate_protocol::{ApiError, ErrorCode};

/// The same as for a topic that does not exist.
pub(super) fn unknown_topic(id: TopicId, named: Option<&TopicName>) -> ApiError {
    let message = match named {
        Some(name) => format!("topic {name} does not exist"),
        None => format!("no topic has the id {id}"),
    };
    ApiError::new(ErrorCode::UnknownTopic, message)
}

pub(super) fn no_login() -> ApiError {
    let message = "this cluster serves only clients that log in: give a user and its password or token";
    ApiError::new(ErrorCode::NotAuthenticated, message)
}

/// The user, password or token does not exist any more.
pub(super) fn revoked(identity: &Identity) -> ApiError {
    let message = match identity {
        Identity::Anonymous | Identity::Owner => return no_login(),
        Identity::User(login) => format!("the login {login} was revoked: log in with another password or token"),
        Identity::Certified(user) => format!(
            "your certificate does not count by its name any more: the user {user} was deleted, or its key was made a token or revoked"
        ),
    };
    ApiError::new(ErrorCode::NotAuthenticated, message)
}

/// A right is missing on something that the client may know of.
pub(super) fn missing(state: &MetadataState, identity: &Identity, wanted: &Grant) -> ApiError {
    let Some(user) = identity.user() else {
        let message = format!("this needs the right '{wanted}', which only users have: log in");
        return ApiError::new(ErrorCode::NotAuthenticated, message);
    };
    let message = match identity {
        Identity::User(login) if state.rights_of_user(user).is_some_and(|rights| rights.hold(wanted)) => {
            format!("this needs the right '{wanted}', and the token {login} is limited to others: use another one")
        }
        _ => format!(
            "{user} needs the right '{wanted}' for this: an administrator gives it by `quorate grant {user} {wanted}`"
        ),
    };
    ApiError::new(ErrorCode::NotAuthorized, message)
}
