//! The root path `/`: getting-started commands for curl, and a redirect to the console for browsers.

use axum::{
    http::{
        HeaderMap, HeaderName, Uri,
        header::{ACCEPT, CONTENT_TYPE, HOST, VARY},
    },
    response::{IntoResponse, Redirect, Response},
};

use crate::{caller::Caller, problem::Problem, query::Query};

/// Get started
///
/// Returns example commands to paste into a shell. Browsers are redirected to the console.
#[utoipa::path(
    get,
    path = "/",
    tag = "start",
    responses(
        (status = 200, description = "Example curl commands", body = String, content_type = "text/plain"),
        (status = 303, description = "A redirect to the console, for browsers"),
    ),
)]
pub(super) async fn start(caller: Caller, headers: HeaderMap, uri: Uri) -> Result<Response, Problem> {
    Query::read(&uri, &[])?;
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    if text(ACCEPT).contains("text/html") {
        return Ok(([(VARY, "accept")], Redirect::to("/console")).into_response());
    }
    let steps = steps(text(HOST), caller.visitor.is_encrypted);
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8"), (VARY, "accept")], steps).into_response())
}

/// Returns the example commands. Each works independently, in any shell.
fn steps(host: &str, is_encrypted: bool) -> String {
    // The host ends up in a command that the user pastes into a shell.
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || ".:-[]".contains(letter);
    let host = if !host.is_empty() && host.chars().all(is_plain) { host } else { "localhost:7301" };
    let topic = format!("{}{host}/v1/topics/orders", if is_encrypted { "https://" } else { "" });
    format!(
        "This is Quorate. Paste these commands to create a topic, write records to it, and read them:

curl -X PUT '{topic}'
curl -d 'hello' '{topic}/records'
ls / | curl --data-binary @- '{topic}/records?split=lines'
curl --retry 9 --retry-all-errors -H 'Idempotency-Key: invoice-42' -d 'paid' '{topic}/records'
curl -N '{topic}/records?follow'

The third command writes one record per input line. The fourth writes its record only once, even if it is retried. The last streams
records until you interrupt it. If this cluster requires authentication, add -u NAME:SECRET. Open this address in a browser for the
console. /v1/openapi.json describes the whole API.
"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_name_the_address_that_was_asked() {
        let lines = |host, is_encrypted| steps(host, is_encrypted).lines().filter(|line| line.contains("curl")).count();
        assert_eq!(lines("10.0.0.1:7301", false), 5);
        assert!(steps("10.0.0.1:7301", false).contains("\ncurl -X PUT '10.0.0.1:7301/v1/topics/orders'\n"));
        assert!(steps("[::1]:7301", true).contains("'https://[::1]:7301/v1/topics/orders/records?follow'"));
        assert!(steps("a'; reboot #", false).contains("'localhost:7301/v1/topics/orders'"));
    }
}
