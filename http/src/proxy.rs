//! Reverse proxies: the address at which clients reach the node, from `X-Forwarded-Prefix`, `-Host` and `-Proto`.
//!
//! Handlers and pages write paths as if the node were at the root. [`relocate`] then adds the proxy's prefix to each
//! response: to `Location`, `Link` and cookies, to the URL attributes of pages, and to the paths in an error. Only text
//! that shows a whole URL, such as a curl command, needs [`base_url`].
//!
//! Any client can send these headers, so they never grant anything. In particular, they do not make a connection count
//! as encrypted.

use axum::{
    body::{Body, to_bytes},
    extract::Request,
    http::{
        HeaderMap, HeaderValue,
        header::{CONTENT_TYPE, HOST, LINK, LOCATION, SET_COOKIE},
    },
    middleware::Next,
    response::Response,
};
use cookie::Cookie;

use crate::{host::Visitor, problem::Problem};

const PREFIX_BYTES_MAX: usize = 256;
/// The attributes whose value is a URL. Others, such as `value`, may hold a user's text.
const URL_ATTRIBUTES: [&str; 6] = ["href", "src", "action", "formaction", "data-copy", "data-follow"];

/// Returns the path below which a proxy serves the node, such as `/log`, or an empty string. Each proxy of a chain may
/// add a part. The result needs no escaping in HTML, JSON, headers or shells.
pub(crate) fn prefix(headers: &HeaderMap) -> Result<String, Problem> {
    let is_segment = |segment: &str| {
        let is_plain = segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~:@".contains(&byte));
        is_plain && !matches!(segment, "" | "." | "..")
    };
    let mut prefix = String::new();
    for value in headers.get_all("x-forwarded-prefix") {
        for part in String::from_utf8_lossy(value.as_bytes()).split(',').map(str::trim_ascii) {
            let part = part.strip_suffix('/').unwrap_or(part);
            let is_path = part.strip_prefix('/').map_or(part.is_empty(), |path| path.split('/').all(is_segment));
            if !is_path || prefix.len() + part.len() > PREFIX_BYTES_MAX {
                return Err(Problem::malformed(format!(
                    "X-Forwarded-Prefix is not a valid path: configure the proxy to send one such as /log, with at \
                     most {PREFIX_BYTES_MAX} letters, digits and characters of -._~:@/"
                )));
            }
            prefix.push_str(part);
        }
    }
    Ok(prefix)
}

/// Returns the first element of a list, which the proxy closest to the client has set.
fn first<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()?.split(',').next().map(str::trim).filter(|first| !first.is_empty())
}

/// Returns the host and port that the client has requested from a proxy.
pub(crate) fn forwarded_host(headers: &HeaderMap) -> Option<&str> {
    first(headers, "x-forwarded-host")
}

/// Returns true if a proxy has received the request over TLS.
pub(crate) fn is_https(headers: &HeaderMap) -> bool {
    let scheme = first(headers, "x-forwarded-proto").unwrap_or_default();
    scheme.eq_ignore_ascii_case("https") || scheme.eq_ignore_ascii_case("wss")
}

/// Returns the client's URL of the node without a final slash, such as `https://example.com/log`. It is safe to paste
/// into a shell between quotes.
pub(crate) fn base_url(headers: &HeaderMap, visitor: &Visitor) -> String {
    let is_direct = first(headers, "x-forwarded-proto").is_none();
    let scheme = if is_https(headers) || is_direct && visitor.is_encrypted { "https" } else { "http" };
    let is_plain = |host: &&str| host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._:-[]".contains(&byte));
    let host = forwarded_host(headers).or_else(|| first(headers, HOST.as_str())).filter(is_plain).unwrap_or("HOST");
    format!("{scheme}://{host}{}", prefix(headers).unwrap_or_default())
}

/// Adapts a response to the address at which the client reaches the node.
pub(crate) async fn relocate(request: Request, next: Next) -> Result<Response, Problem> {
    let prefix = prefix(request.headers())?;
    let is_https = is_https(request.headers());
    let mut response = next.run(request).await;
    for (name, value) in response.headers_mut().iter_mut().filter(|_| is_https || !prefix.is_empty()) {
        let Ok(text) = value.to_str() else { continue };
        let relocated = match *name {
            LOCATION if text.starts_with('/') => format!("{prefix}{text}"),
            LINK => text.replace("</", &format!("<{prefix}/")),
            SET_COOKIE => in_cookie(text, &prefix, is_https),
            _ => continue,
        };
        *value = HeaderValue::try_from(relocated).map_err(|error| Problem::internal(error.to_string()))?;
    }
    if prefix.is_empty() {
        return Ok(response);
    }
    if let Some(problem) = response.extensions_mut().get_mut::<Problem>() {
        problem.detail = in_message(&problem.detail, &prefix);
        if let Some(unreadable) = problem.unreadable.as_mut().filter(|unreadable| unreadable.link.starts_with('/')) {
            unreadable.link.insert_str(0, &prefix);
        }
        *response.body_mut() = problem.json().into();
    } else if response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html")) {
        // A page is already in memory as a whole.
        let page = to_bytes(std::mem::take(response.body_mut()), usize::MAX).await;
        let page = page.map_err(|error| Problem::internal(error.to_string()))?;
        *response.body_mut() = Body::from(in_page(&String::from_utf8_lossy(&page), &prefix));
    }
    Ok(response)
}

fn in_cookie(text: &str, prefix: &str, is_https: bool) -> String {
    let Ok(mut cookie) = Cookie::parse(text) else { return text.to_owned() };
    if !prefix.is_empty() {
        cookie.set_path(format!("{prefix}{}", cookie.path().unwrap_or_default().trim_end_matches('/')));
    }
    if is_https {
        cookie.set_secure(true);
    }
    cookie.to_string()
}

/// Maud escapes every `"` in text and in attribute values, so `="/` always begins the value of a real attribute.
fn in_page(page: &str, prefix: &str) -> String {
    let mut relocated = String::with_capacity(page.len());
    for part in page.split_inclusive("=\"/") {
        let name = part.strip_suffix("=\"/").and_then(|before| before.rsplit(' ').next());
        match name.is_some_and(|name| URL_ATTRIBUTES.contains(&name)) {
            true => relocated.extend([&part[..part.len() - 1], prefix, "/"]),
            false => relocated.push_str(part),
        }
    }
    relocated
}

/// Adds the prefix to the words that are paths of the node. A message quotes what it repeats from a request's body, so
/// the first quotation and everything up to the end of the last one stay unchanged.
fn in_message(message: &str, prefix: &str) -> String {
    let relocate = |text: &str| -> String {
        let is_path = |word: &str| word == "/ " || word.starts_with("/v1/") || word.starts_with("/console");
        text.split_inclusive(' ').flat_map(|word| [if is_path(word) { prefix } else { "" }, word]).collect()
    };
    match (message.find(['"', '`']), message.rfind(['"', '`'])) {
        (Some(start), Some(end)) => {
            format!("{}{}{}", relocate(&message[..start]), &message[start..end], relocate(&message[end..]))
        }
        _ => relocate(message),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    fn headers(headers: &[(&'static str, &str)]) -> HeaderMap {
        let value_of = |text: &str| HeaderValue::from_bytes(text.as_bytes()).unwrap();
        headers.iter().map(|(name, text)| (HeaderName::from_static(name), value_of(text))).collect()
    }

    #[test]
    fn a_prefix_is_a_plain_path() {
        let of = |text: &str| prefix(&headers(&[("x-forwarded-prefix", text)])).ok();
        for (text, expected) in [("", ""), ("/", ""), ("/log/", "/log"), ("/a/b-1.x", "/a/b-1.x"), ("/a, /b/", "/a/b")]
        {
            assert_eq!(of(text).as_deref(), Some(expected), "{text}");
        }
        let long = "/a".repeat(PREFIX_BYTES_MAX);
        for text in [
            "log",
            "//",
            "//other.example",
            "/\\other.example",
            "https://other.example",
            "/a//b",
            "/a/..",
            "/%2e%2e",
            "/a\"><b>",
            "/a'",
            "/a b",
            "/a\tb",
            "/a;Domain=example",
            "/a?b",
            "/a#b",
            "/$a",
            "/ü",
            &long,
        ] {
            assert_eq!(of(text), None, "{text}");
        }
    }

    #[test]
    fn the_base_url_is_what_the_client_requested() {
        let visitor = Visitor { from: ([127, 0, 0, 1], 1).into(), is_encrypted: false, certified: None };
        let url = |given: &[(&'static str, &str)]| base_url(&headers(given), &visitor);
        assert_eq!(url(&[("host", "[::1]:7301")]), "http://[::1]:7301");
        assert_eq!(url(&[("host", "a'; reboot #")]), "http://HOST");
        let forwarded = [
            ("host", "127.0.0.1:7301"),
            ("x-forwarded-host", "example.com, inner"),
            ("x-forwarded-proto", "HTTPS, http"),
            ("x-forwarded-prefix", "/log"),
        ];
        assert_eq!(url(&forwarded), "https://example.com/log");
    }

    #[test]
    fn quoted_text_in_a_message_is_unchanged() {
        assert_eq!(
            in_message(r#"see /v1/a: string "x\" /v1/b `", not `y /console`; GET /v1/c, or /v10"#, "/log"),
            r#"see /log/v1/a: string "x\" /v1/b `", not `y /console`; GET /log/v1/c, or /v10"#
        );
    }
}
