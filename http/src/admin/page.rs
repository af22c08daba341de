//! Pagination of lists: each response links to the next page.

use axum::http::{HeaderMap, Uri};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::{
    problem::{Problem, insert_next},
    query::Query,
};

/// Returns the requested page size. `most` is both the default and the maximum.
pub(super) fn limit(query: &Query, most: usize) -> Result<usize, Problem> {
    let wanted = format!("a number between 1 and {most}");
    match query.parsed::<usize>("limit", &wanted)? {
        None => Ok(most),
        Some(limit) if (1..=most).contains(&limit) => Ok(limit),
        Some(limit) => {
            Err(Problem::malformed(format!("limit={limit} is out of range: it must be between 1 and {most}")))
        }
    }
}

/// Returns the `Link` header for the page after `last`, keeping the other query parameters.
pub(super) fn next(uri: &Uri, last: Option<&str>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let Some(last) = last else { return headers };
    let others = uri.query().unwrap_or_default().split('&');
    let others = others.filter(|parameter| !parameter.is_empty() && !parameter.starts_with("after="));
    let after = format!("after={}", utf8_percent_encode(last, NON_ALPHANUMERIC));
    let query: Vec<&str> = others.chain([after.as_str()]).collect();
    insert_next(&mut headers, None, &format!("{}?{}", uri.path(), query.join("&")));
    headers
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use axum::http::header::LINK;

    use super::*;

    fn link(uri: &str, last: &str) -> String {
        next(&uri.parse().unwrap(), Some(last))[LINK].to_str().unwrap().to_owned()
    }

    #[test]
    fn the_next_page_is_asked_for_like_this_one() {
        assert_eq!(link("/v1/groups?topic=ü", "a"), "</v1/groups?topic=%C3%BC&after=a>; rel=\"next\"");
        assert_eq!(link("/v1/topics", "orders"), "</v1/topics?after=orders>; rel=\"next\"");
        assert_eq!(link("/v1/topics?after=a&limit=9&all", "b/c"), "</v1/topics?limit=9&all&after=b%2Fc>; rel=\"next\"");
        assert!(next(&"/v1/topics".parse().unwrap(), None).is_empty());
    }
}
