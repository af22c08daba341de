//! The root path `/`: getting-started commands for curl, and a redirect to the console for browsers.

use axum::{
    http::{
        HeaderMap, Uri,
        header::{CONTENT_TYPE, VARY},
    },
    response::{IntoResponse, Redirect, Response},
};

use crate::{accept::prefers, caller::Caller, problem::Problem, proxy, query::Query};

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
    if prefers(&headers, "text/html", "text/plain") {
        return Ok(([(VARY, "accept")], Redirect::to("/console")).into_response());
    }
    let steps = steps(&proxy::base_url(&headers, &caller.visitor));
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8"), (VARY, "accept")], steps).into_response())
}

/// Returns the example commands. Each works independently, in any shell.
fn steps(base_url: &str) -> String {
    let base = base_url.trim_start_matches("http://");
    let topic = format!("{base}/v1/topics/orders");
    format!(
        "This is Quorate. Paste these commands to create a topic, write records to it, and read them:

curl -X PUT '{topic}'
curl -d 'hello' '{topic}/records'
ls / | curl --data-binary @- '{topic}/records?split=lines'
curl --retry 9 --retry-all-errors -H 'Idempotency-Key: invoice-42' -d 'paid' '{topic}/records'
curl -N '{topic}/records?follow'

The third command writes one record per input line. The fourth writes its record only once, even if it is retried. The last streams
records until you interrupt it. If this cluster requires authentication, add -u NAME:SECRET. Open this address in a browser for the
console. {base}/v1/openapi.json describes the whole API.
"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_name_the_address_that_was_asked() {
        let plain = steps("http://10.0.0.1:7301");
        assert_eq!(plain.lines().filter(|line| line.contains("curl")).count(), 5);
        assert!(plain.contains("\ncurl -X PUT '10.0.0.1:7301/v1/topics/orders'\n"));
        assert!(steps("https://[::1]:7301").contains("'https://[::1]:7301/v1/topics/orders/records?follow'"));
    }
}
