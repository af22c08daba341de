//! Tests of a node that a reverse proxy serves below a path.

use std::collections::BTreeSet;

use crate::{
    records::{start, values},
    support::{Answer, Api},
};

const RECORDS: &str = "/v1/topics/orders/records";
const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");
const PROXY: [(&str, &str); 3] =
    [("x-forwarded-prefix", "/log"), ("x-forwarded-host", "localhost:8443"), ("x-forwarded-proto", "https")];
/// The maximum number of pages that a test visits.
const PAGES_MAX: usize = 200;

async fn proxied(api: &Api, method: &str, path: &str, more: &[(&str, &str)], body: &'static str) -> Answer {
    api.call(method, path, &[&PROXY[..], more].concat(), body).await
}

/// Follows all links, so it also covers pages and attributes that are added later.
#[tokio::test(flavor = "multi_thread")]
async fn no_page_leads_out_of_the_path() {
    let api = start(1, 1).await;
    api.append(r#"{"a":1}"#).await;
    let reset = api.call("PUT", "/v1/groups/billing/offsets", &[], r#"{"topic": "orders", "to": "first"}"#).await;
    assert_eq!(reset.status, 200, "{}", reset.text());
    let mut waiting = vec!["/console".to_owned()];
    let mut seen = BTreeSet::new();
    while let Some(path) = waiting.pop() {
        // Pages that differ only in their parameters look alike.
        if !seen.insert(path.split('?').next().unwrap().to_owned()) {
            continue;
        }
        assert!(seen.len() < PAGES_MAX, "{seen:?}");
        let page = proxied(&api, "GET", &path, &[], "").await;
        for (at, _) in page.text().match_indices("=\"/").filter(|_| page.header("content-type").contains("html")) {
            let name = page.text()[..at].rsplit(' ').next().unwrap();
            let address = page.text()[at + 2..].split('"').next().unwrap();
            assert_eq!(address.starts_with("/log/"), name != "value", "{path}: {name}={address}");
            if name == "href" && address.starts_with("/log/console") {
                waiting.push(address["/log".len()..].replace("&amp;", "&"));
            }
        }
    }
    assert!(
        seen.contains("/console/topics/orders/records/0/0") && seen.contains("/console/groups/billing"),
        "{seen:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn headers_errors_and_commands_stay_below_the_path() {
    let api = start(1, 1).await;
    api.append("one").await;
    assert_eq!(proxied(&api, "GET", "/", &[("accept", "text/html")], "").await.header("location"), "/log/console");
    assert!(proxied(&api, "GET", RECORDS, &[], "").await.header("link").starts_with("</log/v1/topics/orders/records?"));
    for (path, part) in [
        ("/", "'https://localhost:8443/log/v1/topics/orders'"),
        ("/console/topics/orders/records/0/0", "'https://localhost:8443/log/v1/topics/orders/partitions/0/records/0'"),
        ("/v1/topics/ordres", "GET /log/v1/topics lists"),
        ("/v1/nonsense", ": /log/v1/openapi.json lists all endpoints, and /log/ shows"),
        ("/v1/openapi.json", "\"url\": \"/log\""),
    ] {
        let answer = proxied(&api, "GET", path, &[], "").await;
        assert!(answer.text().contains(part), "{path}: {}", answer.text());
    }
    let headers = [FORM, ("origin", "https://localhost:8443")];
    let login = proxied(&api, "POST", "/console/login", &headers, "name=anna&secret=hush&to=/console/nodes").await;
    assert_eq!(login.header("location"), "/log/console/nodes");
    for answer in [login, proxied(&api, "POST", "/console/logout", &headers, "").await] {
        let attributes: Vec<_> = answer.header("set-cookie").split("; ").collect();
        assert!(["Path=/log", "Secure", "HttpOnly"].iter().all(|of| attributes.contains(of)), "{attributes:?}");
    }
    let invalid = api.call("GET", "/", &[("accept", "text/html"), ("x-forwarded-prefix", "//other.example")], "").await;
    assert!(invalid.status == 400 && !invalid.text().contains("other.example"), "{invalid:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_text_of_records_is_unchanged() {
    let api = start(1, 1).await;
    let value = r#"<a href="/console"> see /v1/topics"#;
    api.append(value).await;
    assert_eq!(values(&proxied(&api, "GET", RECORDS, &[], "").await), [value]);
    assert_eq!(proxied(&api, "GET", "/v1/topics/orders/partitions/0/records/0", &[], "").await.text(), value);
    for path in ["/console/topics/orders", "/console/topics/orders/records/0/0"] {
        let page = proxied(&api, "GET", path, &[], "").await;
        assert!(page.text().contains("&lt;a href=&quot;/console&quot;&gt; see /v1/topics"), "{}", page.text());
    }
    let search = proxied(&api, "GET", "/console/topics/orders?q=/v1/topics", &[], "").await;
    assert!(search.text().contains("value=\"/v1/topics\""), "{}", search.text());
}
