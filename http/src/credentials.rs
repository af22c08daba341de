//! Parsing of the `Authorization` header.

use std::iter::once;

use axum::http::HeaderValue;
use headers::{
    Authorization, Header,
    authorization::{Basic, Bearer},
};

/// Returns the name and secret from `Basic` credentials, or from a `Bearer` token of the form `NAME:SECRET`.
#[must_use]
pub fn credentials(header: &HeaderValue) -> Option<(String, String)> {
    if let Ok(basic) = Authorization::<Basic>::decode(&mut once(header)) {
        return Some((basic.username().to_owned(), basic.password().to_owned()));
    }
    let bearer = Authorization::<Bearer>::decode(&mut once(header)).ok()?;
    let (name, secret) = bearer.token().split_once(':')?;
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
