//! The session endpoints: exchange the credentials in the `Authorization` header for a cookie.

use axum::{
    extract::State,
    http::{
        HeaderMap, StatusCode, Uri,
        header::{AUTHORIZATION, SET_COOKIE},
    },
    response::{IntoResponse, Response},
};
use quorate_views::milliseconds;
use serde::Serialize;
use utoipa::ToSchema;

use super::Line;
use crate::{Shared, caller::Caller, problem::Problem, query::Query, session};

/// A session.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct SessionView {
    /// The user, with the token that was presented.
    #[schema(example = "anna/ci")]
    login: String,
    /// The lifetime of the session.
    expires_in_ms: u64,
}

/// Log in
///
/// The response sets a cookie that every node accepts. It expires after twelve hours, or when the password or token is
/// changed or revoked.
#[utoipa::path(
    post,
    path = "/v1/session",
    tag = "session",
    responses((
        status = 200,
        description = "The session was created",
        body = SessionView,
        headers(("Set-Cookie" = String, description = "The session cookie")),
    )),
)]
pub(super) async fn begin(
    State(shared): State<Shared>,
    caller: Caller,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    Query::read(&uri, &[])?;
    // A cookie cannot renew itself, or a stolen one would never expire.
    let shown = caller.login.as_ref().filter(|_| headers.contains_key(AUTHORIZATION));
    let login = shown.ok_or_else(|| {
        Problem::not_logged_in(
            "authentication required: send credentials in the Authorization header, as curl -u NAME:SECRET does",
        )
    })?;
    let cookie = session::begin(shared.host.as_ref(), login, &caller.visitor).ok_or_else(|| {
        Problem::not_logged_in(format!("{login} has just been revoked: log in with other credentials"))
    })?;
    let view = SessionView { login: login.to_string(), expires_in_ms: milliseconds(session::LIFETIME) };
    Ok(([(SET_COOKIE, cookie)], Line(view)).into_response())
}

/// Log out
#[utoipa::path(
    delete,
    path = "/v1/session",
    tag = "session",
    responses((
        status = 204,
        description = "The session was ended",
        headers(("Set-Cookie" = String, description = "Removes the session cookie")),
    )),
)]
pub(super) async fn end(caller: Caller, uri: Uri) -> Result<Response, Problem> {
    Query::read(&uri, &[])?;
    let cookie = session::end(&caller.visitor).map(|cookie| [(SET_COOKIE, cookie)]);
    Ok((StatusCode::NO_CONTENT, cookie, ()).into_response())
}
