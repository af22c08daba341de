//! Tests of methods and media types.

use crate::records::start;

const RECORDS: &str = "/v1/topics/orders/records";

#[tokio::test(flavor = "multi_thread")]
async fn head_is_like_get_and_other_methods_are_told_what_is_allowed() {
    let api = start(1, 1).await;
    for path in ["/", RECORDS, "/v1/topics", "/console/topics?q=o", "/console/topics/orders", "/console/login"] {
        let head = api.call("HEAD", path, &[], "").await;
        let get = api.get(path).await;
        assert_eq!((head.status, head.header("content-type")), (get.status, get.header("content-type")), "{path}");
        assert!(head.body.is_empty(), "{path}");
        let wrong = api.call("PATCH", path, &[], "").await;
        assert!(wrong.status == 405 && wrong.header("allow").contains("HEAD"), "{path}: {wrong:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn media_types_ignore_case_and_have_weights() {
    let api = start(1, 1).await;
    api.append("one").await;
    for (accept, expected) in [
        ("Text/Event-Stream; charset=utf-8", "text/event-stream"),
        ("text/event-stream;q=0, */*", "application/x-ndjson"),
        ("text/event-stream;q=0.5, application/x-ndjson", "application/x-ndjson"),
    ] {
        let answer = api.call("GET", &format!("{RECORDS}?limit=1"), &[("accept", accept)], "").await;
        assert_eq!(answer.header("content-type"), expected, "{accept}");
    }
    for (accept, status) in [("TEXT/HTML", 303), ("text/html;q=0, */*", 200)] {
        assert_eq!(api.call("GET", "/", &[("accept", accept)], "").await.status, status, "{accept}");
    }
    let form = [("content-type", "Application/X-WWW-Form-URLEncoded; Charset=UTF-8")];
    assert_eq!(api.post("/console/login", &form, "name=anna&secret=hush").await.status, 303);
    let wrong = api.post("/console/login", &form, "name=anna&secret=wrong").await;
    assert!(wrong.status == 401 && wrong.headers.contains_key("www-authenticate"), "{wrong:?}");
    assert_eq!(api.post(RECORDS, &[("content-encoding", "br")], "x").await.header("accept-encoding"), "gzip, zstd");
}
