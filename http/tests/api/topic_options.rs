//! Tests of topic options and of the warning about the default size limit, in the API and in the console.

use serde_json::json;

use crate::{console::post, support::Api};

const TOPIC: &str = "/v1/topics/orders";

#[tokio::test(flavor = "multi_thread")]
async fn topic_options_are_set_compared_and_reset() {
    let api = Api::start(1).await;
    let body = r#"{"options": {"retention.ms": -1, "preallocate": true, "segment.ms": "60000"}}"#;
    let created = api.call("PUT", TOPIC, &[], body).await.json();
    assert_eq!(created["options"], json!({"retention.ms": "-1", "preallocate": "true", "segment.ms": "60000"}));
    assert!(created["warning"].as_str().unwrap().contains("beyond 10 GiB"));
    assert_eq!(api.get(TOPIC).await.json()["warning"], created["warning"]);
    assert_eq!(api.call("PUT", TOPIC, &[], body).await.status, 200);
    assert_eq!(api.call("PUT", TOPIC, &[], r#"{"options": {"segment.ms": 1}}"#).await.status, 409);

    for (body, part) in [
        (r#"{"options": {"cleanup.policy": "compress"}}"#, "a list of delete, compact"),
        (r#"{"options": {"min.insync.replicas": 2}}"#, "majority"),
        (r#"{"options": ["segment.ms"]}"#, "must be an object"),
        (r#"{"options": {"retention.ms": 1}, "retention_time": "1d"}"#, "the same setting"),
    ] {
        let answer = api.call("PATCH", TOPIC, &[], body).await;
        assert!(answer.status == 400 && answer.text().contains(part), "{}", answer.text());
    }
    let body = r#"{"retention_bytes": "unlimited", "segment_bytes": "1MiB", "options": {"segment.ms": null}}"#;
    let altered = api.call("PATCH", TOPIC, &[], body).await.json();
    let set = json!({"retention.ms": "-1", "retention.bytes": "-1", "preallocate": "true", "segment.bytes": "1048576"});
    assert_eq!((&altered["options"], altered.get("warning")), (&set, None));
    let described = api.get(&format!("{TOPIC}?all_options=true")).await.json();
    assert!(described["all_options"].as_array().unwrap().iter().any(|option| option["is_set"] == false));
}

#[tokio::test(flavor = "multi_thread")]
async fn split_is_not_recommended_for_a_topic_with_its_own_size_limit() {
    let api = Api::start(1).await;
    assert_eq!(api.call("PUT", TOPIC, &[], r#"{"options": {"max.message.bytes": 8000000}}"#).await.status, 201);
    let answer = api.post("/v1/topics/orders/records?split=lines", &[], "x".repeat(9 << 20)).await;
    assert_eq!(answer.status, 413);
    let text = answer.text();
    assert!(text.contains("max.message.bytes of 8000000") && !text.contains("split -C"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_edits_topic_options_and_asks_before_they_reduce_retention() {
    let api = Api::start(1).await;
    let settings = "/console/topics/orders/settings";
    let fields = "name=orders&retention_time=unlimited&options=segment.ms%3D1000%0D%0Aflush.ms%3D1";
    assert!(post(&api, "/console/new-topic", fields).await.header("location").ends_with("/settings"));
    let page = api.get(settings).await;
    assert!(page.text().contains("default size limit") && page.text().contains("flush.ms=1\nsegment.ms=1000"));

    post(&api, settings, "was_options=segment.ms%3D1000&options=preallocate%3Dtrue").await;
    let expected = json!({"flush.ms": "1", "preallocate": "true"});
    assert_eq!(api.get(TOPIC).await.json()["options"], expected);
    assert!(post(&api, settings, "options=%3Cb%3E%3D1").await.text().contains("&lt;b&gt;&quot; is not a topic option"));
    assert!(post(&api, settings, "options=retention.ms%3D1000").await.text().contains("Reduce retention of"));
    assert_eq!(api.get(TOPIC).await.json()["options"], expected);
}
