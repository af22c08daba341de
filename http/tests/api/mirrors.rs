//! Mirrors in the API and the console.

use quorate::{
    TopicConfig, TopicInfo, TopicOptionChanges,
    mirror::{MirrorProblem, MirrorProgress, Mirrors, Severity},
};
use serde_json::json;

use super::{
    console::post,
    support::{Api, until},
};

async fn create_mirror(api: &Api) -> TopicInfo {
    let mirrors = Mirrors::of(&api.client);
    until("the cluster supports mirrors", async || mirrors.list().await.map_err(|error| error.to_string())).await;
    let config = TopicConfig { partitions: 2, replication_factor: 1, ..TopicConfig::default() };
    let options = TopicOptionChanges::new().set("mirror.source", "cluster/topic").set("segment.ms", 60_000);
    api.client.create_topic_with_options(&"orders".parse().unwrap(), config, options).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_and_the_console_show_the_state_of_a_mirror() {
    let api = Api::start(1).await;
    let topic = create_mirror(&api).await;
    let problem = Some(MirrorProblem { severity: Severity::Stopped, message: "<b>gone\x1b".to_owned() });
    let report = MirrorProgress { end_offset: 2, source_end_offset: 9, problem, ..MirrorProgress::default() };
    Mirrors::of(&api.client).progress(topic.id, vec![(1, report)]).await.unwrap();

    let listed = api.get("/v1/mirrors").await.json();
    let mirror = &listed[0];
    let found = json!([mirror["topic"], mirror["state"], mirror["lag"], mirror["partitions"][0]["state"]]);
    assert_eq!(found, json!(["orders", "stopped", 7, "stale"]));
    for tab in ["", "/partitions", "/settings"] {
        let page = api.get(&format!("/console/topics/orders{tab}")).await;
        for part in ["read-only mirror", "retention follows the source", ">stopped<", "7 offsets", r"&lt;b&gt;gone\x1b"]
        {
            assert!(page.text().contains(part), "{part} in {}", page.text());
        }
        assert!(!page.text().contains("/trim") && !page.text().contains("orders/write"), "{}", page.text());
    }
    let list = api.get("/console/topics").await;
    assert!(list.text().contains(">mirror<") && list.text().contains("follows the source"), "{}", list.text());
    for page in [list, api.get("/console").await] {
        assert!(page.text().contains("orders</bdi></a> is stopped."), "{}", page.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_form_overrides_only_what_has_changed_and_asks_before_retention_applies() {
    const SETTINGS: &str = "/console/topics/orders/settings";
    const UNCHANGED: &str = "partitions=2&was_partitions=2&cleanup_policy=delete&was_cleanup_policy=delete&\
        was_retention_time=7d&was_options=segment.ms%3D60000&options=segment.ms%3D60000";
    let api = Api::start(1).await;
    let topic = create_mirror(&api).await;
    let overrides = async || api.client.topic_options(&topic).await.unwrap().mirror_overrides().collect::<String>();
    post(&api, SETTINGS, &format!("{UNCHANGED}&retention_time=7d")).await;
    assert_eq!(overrides().await, "");
    post(&api, SETTINGS, &format!("{UNCHANGED}%0Aflush.ms%3D1&retention_time=7d")).await;
    assert_eq!(overrides().await, "flush.ms");
    let longer = post(&api, SETTINGS, &format!("{UNCHANGED}&retention_time=30d")).await;
    assert!(longer.text().contains("Reduce retention of"), "{}", longer.text());
}
