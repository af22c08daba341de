//! Error responses for clients that are not authenticated or not authorized.

use quorate_cluster_config::{Grant, LoginName, TopicId, TopicName, shell_quoted};
use quorate_metadata::{Identity, MetadataState};
use quorate_protocol::{ApiError, ErrorCode};

/// The error for a hidden topic, identical to that for a topic that does not exist.
pub(super) fn unknown_topic(id: TopicId, named: Option<&TopicName>) -> ApiError {
    let message = match named {
        Some(name) => format!("topic {name} does not exist"),
        None => format!("no topic has the id {id}"),
    };
    ApiError::new(ErrorCode::UnknownTopic, message)
}

/// The error for a topic name on which the client has no permission, whether or not the topic exists.
pub(super) fn hidden_topic(state: &MetadataState, identity: &Identity, name: &TopicName, wanted: &Grant) -> ApiError {
    // A producer also begins with a lookup.
    let to_append = Grant::append(name.into());
    let token = limited_token(state, identity, wanted).or_else(|| limited_token(state, identity, &to_append));
    let advice = match (identity.user(), token) {
        (None, _) => "unauthenticated clients have no permission on it: log in".to_owned(),
        (_, Some(login)) => format!("the token {login} is limited to other permissions: use another token"),
        (Some(user), None) => {
            format!(
                "{user} has no permission on it: an administrator can grant one, such as `quorate grant {user} \
                 {wanted}`; a producer instead needs `quorate grant {user} append {name}`, and changes need manage"
            )
        }
    };
    ApiError::new(ErrorCode::UnknownTopic, format!("topic {name} does not exist, or {advice}"))
}

/// Returns the client's token if its scope, and not its user, lacks a permission.
fn limited_token<'a>(state: &MetadataState, identity: &'a Identity, wanted: &Grant) -> Option<&'a LoginName> {
    let Identity::User(login) = identity else { return None };
    state.rights_of_user(&login.user)?.hold(wanted).then_some(login)
}

pub(super) fn no_login() -> ApiError {
    let message = "authentication required: log in with a user name and a password or token";
    ApiError::new(ErrorCode::NotAuthenticated, message)
}

/// The error for a user, password or token that no longer exists.
pub(super) fn revoked(identity: &Identity) -> ApiError {
    let message = match identity {
        Identity::Anonymous | Identity::Owner => return no_login(),
        Identity::User(login) => format!("the login {login} was revoked: log in with another password or token"),
        Identity::Certified(user) => format!(
            "the name in your certificate is no longer accepted: user {user} was deleted, or the certificate's key \
             was registered as a token or revoked"
        ),
    };
    ApiError::new(ErrorCode::NotAuthenticated, message)
}

/// The error for a missing permission on a resource whose existence may be revealed to the client.
pub(super) fn missing(state: &MetadataState, identity: &Identity, wanted: &Grant) -> ApiError {
    let Some(user) = identity.user() else {
        let message = format!(
            "this operation requires the permission '{wanted}', which unauthenticated clients do not have: log in"
        );
        return ApiError::new(ErrorCode::NotAuthenticated, message);
    };
    let message = match limited_token(state, identity, wanted) {
        Some(login) => {
            format!(
                "this operation requires the permission '{wanted}', but the token {login} is limited to other \
             permissions: use another token"
            )
        }
        None => format!(
            "{user} needs the permission '{wanted}' for this operation: an administrator can grant it with `quorate \
             grant {user} {}`",
            arguments(wanted)
        ),
    };
    ApiError::new(ErrorCode::NotAuthorized, message)
}

/// Returns a permission as arguments of `quorate grant` in a shell.
fn arguments(grant: &Grant) -> String {
    let text = grant.to_string();
    match text.split_once(' ') {
        Some((right, resource)) => format!("{right} {}", shell_quoted(resource)),
        None => text,
    }
}
