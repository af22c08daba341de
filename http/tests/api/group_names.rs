//! Tests of groups whose names are any text, in the API and the console.

use quorate::{Name, TopicConfig, TopicName};
use serde_json::json;

use crate::support::Api;

/// Names, and their path segments.
const NAMES: [(&str, &str); 6] = [
    ("a/b c?#%", "a%2Fb%20c%3F%23%25"),
    ("<i>\"é", "%3Ci%3E%22%C3%A9"),
    ("\0\x1b\n", "%00%1B%0A"),
    (".", "~."),
    ("..", "~.."),
    ("~..", "~%7E.."),
];

#[tokio::test(flavor = "multi_thread")]
async fn any_group_can_be_reset_listed_shown_and_deleted() {
    let api = Api::start(1).await;
    let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
    api.client.create_topic(&TopicName::parse("orders").unwrap(), config).await.unwrap();
    for (name, segment) in NAMES {
        let path = format!("/v1/groups/{segment}");
        let reset = api.call("PUT", &format!("{path}/offsets"), &[], r#"{"topic": "orders", "to": "first"}"#).await;
        assert_eq!(reset.json()["group"], name, "{}", reset.text());
        api.client.group(&Name::parse_group(name).unwrap()).await.unwrap();
        assert_eq!(api.get(&path).await.json()["name"], name);
        assert_eq!(api.get("/v1/groups").await.json()[0]["name"], name);
        assert_eq!(api.get("/v1/groups?after=%C3%A9%20").await.json(), json!([]));
        for page in ["", "/reset", "/delete"] {
            let page = api.get(&format!("/console/groups/{segment}{page}")).await;
            let text = page.text();
            assert!(page.status == 200 && text.contains(&format!("groups/{segment}")), "{text}");
            assert!(!text.contains("<i>") && !text.contains(['\0', '\x1b']), "{text}");
        }
        assert_eq!(api.call("DELETE", &path, &[], "").await.json(), json!({"group": name}));
    }
}
