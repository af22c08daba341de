//! The authentication challenges of a 401 response. Without `Basic`, clients such as wget never send their credentials.

use axum::{
    extract::Request,
    http::{
        HeaderMap, HeaderValue, StatusCode,
        header::{USER_AGENT, WWW_AUTHENTICATE},
    },
    middleware::Next,
    response::Response,
};

use crate::host::Visitor;

const BEARER: &str = "Bearer realm=\"Quorate\"";
const BASIC: &str = "Basic realm=\"Quorate\", charset=\"UTF-8\"";

/// Adds the challenges to a 401 response. `Basic` is not offered to browsers, which would show their own login dialog
/// instead of the console's page, nor where it would make a client send its password unencrypted.
pub(crate) async fn add(request: Request, next: Next) -> Response {
    let may_log_in = request.extensions().get::<Visitor>().is_some_and(Visitor::may_log_in);
    let is_offered = may_log_in && !is_browser(request.headers());
    let mut response = next.run(request).await;
    if response.status() == StatusCode::UNAUTHORIZED {
        // Some clients read only the first challenge.
        for challenge in is_offered.then_some(BASIC).into_iter().chain([BEARER]) {
            response.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
    }
    response
}

/// Browsers send `Sec-Fetch-Site` only to secure origins, but all name Gecko. `Mozilla` would also match PowerShell.
fn is_browser(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    headers.contains_key("sec-fetch-site") || agent.contains("Gecko")
}
