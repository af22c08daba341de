//! Tests of conditional requests.

use crate::records::{start, values};

const TOPIC: &str = "/v1/topics/orders";
const RECORDS: &str = "/v1/topics/orders/records";
const PARTITION: &str = "/v1/topics/orders/partitions/0";
const IF_ABSENT: (&str, &str) = ("if-none-match", "*");

#[tokio::test(flavor = "multi_thread")]
async fn a_change_is_never_made_with_an_unchecked_condition() {
    let api = start(1, 1).await;
    api.append("kept").await;
    for (method, path, body) in [
        ("DELETE", TOPIC, ""),
        ("PATCH", TOPIC, r#"{"partitions": 2}"#),
        ("POST", "/v1/topics/orders/partitions/0/trim", r#"{"before": 1}"#),
        ("POST", RECORDS, "more"),
        ("PUT", "/v1/groups/billing/offsets", r#"{"topic": "orders", "to": "first"}"#),
    ] {
        for condition in [("if-match", "\"999\""), IF_ABSENT, ("if-unmodified-since", "Sat, 01 Jan 2000 00:00:00 GMT")]
        {
            let answer = api.call(method, path, &[condition], body).await;
            assert_eq!(answer.status, 412, "{method} {path} {condition:?}: {}", answer.text());
        }
    }
    assert_eq!(values(&api.get(RECORDS).await), ["kept"]);
    assert_eq!(api.call("DELETE", TOPIC, &[("if-match", "*")], "").await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_can_be_created_on_condition_that_it_is_new() {
    let api = start(1, 1).await;
    for (condition, status) in [(("if-match", "*"), 412), (IF_ABSENT, 201), (IF_ABSENT, 412)] {
        let answer = api.call("PUT", "/v1/topics/new", &[condition], "").await;
        assert_eq!(answer.status, status, "{condition:?}: {}", answer.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_conditions_of_a_read_are_compared_with_its_etag() {
    let api = start(1, 1).await;
    api.append("one").await;
    for (path, condition, status) in [
        (PARTITION, ("if-match", "\"0\", \"1\""), 200),
        (PARTITION, ("if-match", "\"0\""), 412),
        (PARTITION, ("if-none-match", "\"0\""), 200),
        (PARTITION, ("if-none-match", "\"1\""), 304),
        (TOPIC, ("if-match", "*"), 200),
        (TOPIC, ("if-match", "\"1\""), 412),
        (TOPIC, IF_ABSENT, 304),
        ("/v1/topics/ordres", ("if-match", "\"1\""), 404),
    ] {
        assert_eq!(api.call("GET", path, &[condition], "").await.status, status, "{path} {condition:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_takes_lists_of_strong_and_weak_tags() {
    let api = start(1, 1).await;
    let mut end = 0;
    for (conditions, status) in [
        (vec![("if-match", r#""7", "0" ,,"3""#)], 200),
        (vec![("if-match", r#""0""#), ("if-match", r#""1""#)], 200),
        (vec![("if-match", r#"W/"9", "a,b", "2""#)], 200),
        (vec![("if-match", "3")], 200),
        (vec![("if-match", r#""3", "5""#)], 412),
        (vec![("if-match", r#"W/"4", "5""#)], 412),
        (vec![("if-match", r#"W/"4""#)], 412),
        (vec![("if-match", r#""04", "other""#)], 412),
        (vec![("if-none-match", r#""1", W/"4""#)], 412),
        (vec![("if-match", r#""4""#), ("if-none-match", r#""4""#)], 412),
        (vec![("if-match", r#""4"#)], 400),
        (vec![("if-match", r#""4" "5""#)], 400),
        (vec![("if-none-match", r#""1", "2""#)], 200),
        (vec![("if-none-match", r#""1", "99""#)], 200),
        (vec![("if-none-match", r#""other""#)], 200),
    ] {
        let answer = api.post(RECORDS, &conditions, "x").await;
        assert_eq!(answer.status, status, "{conditions:?}: {}", answer.text());
        end += u64::from(status == 200);
        assert_eq!(api.get(PARTITION).await.json()["end"], end, "{conditions:?}");
    }
    let stale = api.post(RECORDS, &[("if-match", r#""1", "2""#)], "x").await;
    assert_eq!(stale.header("etag"), format!("\"{end}\""));
    assert_eq!(api.call("GET", PARTITION, &[("if-none-match", &format!("\"1\", W/\"{end}\""))], "").await.status, 304);
    // A topic has no ETag that a tag could match.
    assert_eq!(api.call("PUT", TOPIC, &[("if-none-match", "\"1\"")], "").await.status, 200);
}
