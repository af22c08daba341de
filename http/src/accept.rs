//! Content negotiation with the `Accept` header (RFC 9110, section 12.5.1).

use axum::http::{HeaderMap, header::ACCEPT};

/// Returns true if the client names the media type `wanted`, and rates it at least as high as `default`. A wildcard
/// alone, like a missing header, selects the default.
#[must_use]
pub fn prefers(headers: &HeaderMap, wanted: &str, default: &str) -> bool {
    let Some(wanted) = quality(headers, wanted).filter(|quality| *quality > 0.0) else { return false };
    let of_its_kind = format!("{}/*", default.split('/').next().unwrap_or_default());
    // The most specific range applies.
    [default, &of_its_kind, "*/*"].into_iter().find_map(|range| quality(headers, range)).is_none_or(|of| wanted >= of)
}

/// Returns the highest weight with which exactly this range is listed, with any parameters.
fn quality(headers: &HeaderMap, range: &str) -> Option<f32> {
    let elements = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let weights = elements.flat_map(|list| list.split(',')).filter_map(|element| {
        let mut parts = element.split(';').map(str::trim);
        parts.next().filter(|listed| listed.eq_ignore_ascii_case(range))?;
        let weight = parts.find_map(|parameter| parameter.strip_prefix(['q', 'Q'])?.strip_prefix('='));
        weight.map_or(Some(1.0), |weight| weight.parse().ok())
    });
    weights.reduce(f32::max)
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn weights_and_wildcards_decide() {
        for (accept, expected) in [
            ("text/html", true),
            ("TEXT/Html; charset=utf-8", true),
            ("text/html,application/xml;q=0.9,*/*;q=0.8", true),
            ("text/plain;q=0.2, text/html;level=1;q=0.3, */*", true),
            ("", false),
            ("*/*", false),
            ("text/htmlx", false),
            ("text/html;q=0", false),
            ("text/html; Q=0.000", false),
            ("text/html;q=0.5, text/*", false),
            ("text/html;q=0.5, text/plain", false),
        ] {
            let headers = [(ACCEPT, HeaderValue::from_static(accept))].into_iter().collect();
            assert_eq!(prefers(&headers, "text/html", "text/plain"), expected, "{accept}");
        }
    }
}
