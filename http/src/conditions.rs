//! Conditional requests (RFC 9110, section 13). A request that changes something is never executed with a condition
//! that was not checked.
//!
//! Some conditions must be checked atomically with the change, so their handlers do it: the offsets that an append
//! expects, and `If-None-Match: *` on the creation of a topic.

use axum::{
    extract::Request,
    http::{
        HeaderMap, HeaderValue, Method, StatusCode,
        header::{CACHE_CONTROL, ETAG, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE},
    },
    middleware::Next,
    response::{IntoResponse, Response},
};
use headers::{ETag, HeaderMapExt, IfMatch, IfNoneMatch};

use crate::problem::Problem;

/// Returns the error for a condition that is false or cannot be checked.
pub(crate) fn failed(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::PRECONDITION_FAILED, "precondition-failed", detail)
}

/// Rejects a change with an unsupported condition, and applies the conditions of a read to its response.
pub(crate) async fn check(request: Request, next: Next) -> Result<Response, Problem> {
    if !request.method().is_safe() {
        check_change(request.method(), request.uri().path(), request.headers())?;
        return Ok(next.run(request).await);
    }
    let headers = request.headers();
    let if_match = headers.typed_get::<IfMatch>();
    let if_none_match = headers.typed_get::<IfNoneMatch>();
    let response = next.run(request).await;
    if !response.status().is_success() {
        return Ok(response);
    }
    let tag = response.headers().typed_get::<ETag>();
    if let Some(condition) = if_match
        && !tag.as_ref().map_or(condition.is_any(), |tag| condition.precondition_passes(tag))
    {
        return Err(failed("If-Match does not match the ETag of this resource, or it has none: omit the header"));
    }
    if let Some(condition) = if_none_match
        && tag.as_ref().map_or(condition == IfNoneMatch::any(), |tag| !condition.precondition_passes(tag))
    {
        let kept = [ETAG, CACHE_CONTROL].into_iter();
        let kept = kept.filter_map(|name| response.headers().get(&name).map(|value| (name, value.clone())));
        return Ok((StatusCode::NOT_MODIFIED, kept.collect::<HeaderMap>()).into_response());
    }
    Ok(response)
}

fn check_change(method: &Method, path: &str, headers: &HeaderMap) -> Result<(), Problem> {
    let is_put = method == Method::PUT;
    let is_of_topic = path.starts_with("/v1/topics/");
    let is_append = method == Method::POST && is_of_topic && path.ends_with("/records");
    let is_none_match_true = |value: &HeaderValue| match value.as_bytes().contains(&b'*') {
        true => (is_put && is_of_topic || is_append && path.split('/').nth(4) == Some("keys")) && value == "*",
        // Only partitions have an ETag, so no tag matches anything else.
        false => is_append || !path.contains("/partitions/"),
    };
    // `If-Match: *` only requires that the resource exists, as all methods but PUT do anyway.
    let name = if !is_append && headers.get_all(IF_MATCH).iter().any(|value| is_put || value != "*") {
        "If-Match"
    } else if !headers.get_all(IF_NONE_MATCH).iter().all(is_none_match_true) {
        "If-None-Match"
    } else if headers.contains_key(IF_UNMODIFIED_SINCE) && !headers.contains_key(IF_MATCH) {
        // `If-Match` takes precedence (RFC 9110, 13.1.4).
        "If-Unmodified-Since"
    } else {
        return Ok(());
    };
    Err(failed(format!(
        "this request does not support this {name} condition, so nothing was changed: omit the header to make the \
         change unconditionally"
    )))
}
