//! Logins of browsers and scripts: with a login in the header `Authorization` once, and with a cookie from then on.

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
use crate::{Shared, asker::Asker, problem::Problem, query::Query, session};

/// A session.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct SessionView {
    /// The user, with the token that was shown.
    #[schema(example = "anna/ci")]
    login: String,
    /// How long it lasts.
    expires_in_ms: u64,
}

/// Log in
///
/// The answer sets a cookie that every node accepts. It ends after twelve hours, and once the password or token is changed or revoked.
#[utoipa::path(
    post,
    path = "/v1/session",
    tag = "session",
    responses((
        status = 200,
        description = "The session has begun",
        body = SessionView,
        headers(("Set-Cookie" = String, description = "The session")),
    )),
)]
pub(super) async fn begin(
    State(shared): State<Shared>,
    asker: Asker,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    Query::read(&uri, &[])?;
    // A cookie must not live on by itself: it would outlast whoever lost it.
    let shown = asker.login.as_ref().filter(|_| headers.contains_key(AUTHORIZATION));
    let login = shown.ok_or_else(|| {
        Problem::not_logged_in("who is it? Send the login in the header Authorization, as curl -u NAME:SECRET does")
    })?;
    let cookie = session::begin(shared.host.as_ref(), login, &asker.visitor)
        .ok_or_else(|| Problem::not_logged_in(format!("{login} was revoked a moment ago: log in with another one")))?;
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
        description = "The session is over",
        headers(("Set-Cookie" = String, description = "Removes the session")),
    )),
)]
pub(super) async fn end(asker: Asker, uri: Uri) -> Result<Response, Problem> {
    Query::read(&uri, &[])?;
    let cookie = session::end(&asker.visitor).map(|cookie| [(SET_COOKIE, cookie)]);
    Ok((StatusCode::NO_CONTENT, cookie, ()).into_response())
}
