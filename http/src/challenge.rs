//! The `Basic` authentication challenge, without which clients such as wget never send their credentials.

use axum::{
    extract::Request,
    http::{
        HeaderMap, HeaderValue,
        header::{USER_AGENT, WWW_AUTHENTICATE},
    },
    middleware::Next,
    response::Response,
};

use crate::host::Visitor;

const BASIC: &str = "Basic realm=\"Quorate\", charset=\"UTF-8\"";

/// Adds `Basic` to the challenge of a response. It is not offered to browsers, which would show their own login dialog
/// instead of the console's page, nor where it would make a client send its password unencrypted.
pub(crate) async fn offer_basic(request: Request, next: Next) -> Response {
    let may_log_in = request.extensions().get::<Visitor>().is_some_and(Visitor::may_log_in);
    let is_offered = may_log_in && !is_browser(request.headers());
    let mut response = next.run(request).await;
    // Some clients read only the first challenge.
    if is_offered && let Some(bearer) = response.headers_mut().remove(WWW_AUTHENTICATE) {
        response.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(BASIC));
        response.headers_mut().append(WWW_AUTHENTICATE, bearer);
    }
    response
}

/// Browsers send `Sec-Fetch-Site` only to secure origins, but all name Gecko. `Mozilla` would also match PowerShell.
fn is_browser(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    headers.contains_key("sec-fetch-site") || agent.contains("Gecko")
}
