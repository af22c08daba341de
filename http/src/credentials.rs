//! Parsing of the `Authorization` header.

use axum::http::HeaderValue;
use base64::{Engine, prelude::BASE64_STANDARD};

/// Returns the name and secret from `Basic` credentials, or from a `Bearer` token of the form `NAME:SECRET`.
#[must_use]
pub fn credentials(header: &HeaderValue) -> Option<(String, String)> {
    let (scheme, value) = header.to_str().ok()?.split_once(' ')?;
    let text = match scheme.to_ascii_lowercase().as_str() {
        "basic" => String::from_utf8(BASE64_STANDARD.decode(value.trim()).ok()?).ok()?,
        "bearer" => value.trim().to_owned(),
        _ => return None,
    };
    let (name, secret) = text.split_once(':')?;
    Some((name.to_owned(), secret.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prometheus_and_curl_are_understood() {
        let read = |text: &'static str| credentials(&HeaderValue::from_static(text));
        let anna = Some(("anna/ci".to_owned(), "s:cr=t".to_owned()));
        for text in ["Basic YW5uYS9jaTpzOmNyPXQ=", "basic YW5uYS9jaTpzOmNyPXQ=", "Bearer anna/ci:s:cr=t"] {
            assert_eq!(read(text), anna, "{text}");
        }
        for text in ["", "Basic", "Basic !", "Basic YW5uYQ==", "Basic /w==", "Bearer qrt_secret", "Digest a:b"] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
