//! Tests of the console's pages, without a browser.

use std::time::Duration;

use axum::http::StatusCode;
use quorate::{Client, Grant, Name, NodeId, Record, TopicConfig, TopicName};

use super::support::{Answer, Api, until};

/// Pages that every user can open.
const PAGES: [&str; 10] = [
    "/console",
    "/console/topics",
    "/console/topics?own&q=o&sort=size",
    "/console/new-topic",
    "/console/topics/shop:orders/partitions",
    "/console/topics/shop:orders/settings",
    "/console/nodes",
    "/console/nodes/2/remove",
    "/console/moves",
    "/console/damage",
];

fn orders() -> TopicName {
    TopicName::parse("shop/orders").unwrap()
}

async fn create_orders(client: &Client, partitions: u32, replication_factor: u32) {
    let config = TopicConfig { partitions, replication_factor, ..TopicConfig::default() };
    client.create_topic(&orders(), config).await.unwrap();
}

/// Submits a form as a browser does.
pub(crate) async fn post(api: &Api, path: &str, fields: &str) -> Answer {
    let headers = [("content-type", "application/x-www-form-urlencoded"), ("origin", "http://localhost:7301")];
    api.call("POST", path, &headers, fields.to_owned()).await
}

/// Types a name into the form that asks for it.
async fn confirm(api: &Api, path: &str, name: &str) -> Answer {
    let page = api.get(path).await;
    let (_, seen) = page.text().split_once(r#"name="confirm_seen" value=""#).expect("it asks for nothing");
    let seen = seen.split('"').next().unwrap();
    post(api, path, &format!("confirm_name={name}&confirm_seen={seen}")).await
}

/// Reloads a page until it contains this text.
pub(crate) async fn wait_for_page(api: &Api, path: &str, part: &str) -> String {
    until(&format!("{path} contains {part:?}"), async || {
        let page = api.get(path).await.text().to_owned();
        if page.contains(part) { Ok(page) } else { Err(page) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn all_pages_are_there_and_nothing_in_them_can_run() {
    let mut api = Api::start(3).await;
    create_orders(&api.client, 2, 3).await;
    for path in PAGES {
        let page = api.get(path).await;
        assert_eq!(page.status, StatusCode::OK, "{path}: {}", page.text());
        let policy = page.header("content-security-policy");
        assert!(policy.contains("default-src 'none'") && !policy.contains("unsafe"), "{path}: {policy}");
        assert_eq!(page.header("referrer-policy"), "same-origin", "with less, browsers hide the origin of forms");
        let text = page.text();
        assert!(!text.contains(" style=") && !text.contains("<style") && !text.contains(" onclick="), "{path}");
        assert_eq!(
            text.matches("<script").count(),
            text.matches("<script type=\"module\" src=\"/console/assets/").count()
        );
        assert_eq!(text.matches("<h1").count(), 1, "{path}");
        for asset in text.split('"').filter(|part| part.starts_with("/console/assets/")) {
            assert_eq!(api.get(asset).await.status, StatusCode::OK, "{asset}");
        }
    }
    let hostile = api.get("/console/topics?q=%22%3E%3Cimg%20src=x%20onerror=alert(1)%3E").await;
    assert!(hostile.text().contains("No topic name matches") && !hostile.text().contains("<img"));
    wait_for_page(&api, "/console", "The cluster is healthy").await;
    api.cluster.kill(2).unwrap();
    let page = wait_for_page(&api, "/console", "Node 2 ").await;
    let advice = ["is down, but", "start it again", "permanently lost", "are lost", "quorate node remove 2 --dead"];
    assert!(advice.map(|part| page.find(part).expect(part)).is_sorted(), "{page}");
    wait_for_page(&api, "/console", "First seen").await;
    wait_for_page(&api, "/console/topics", "2 replicas missing").await;
    api.cluster.restart(2).await.unwrap();
    wait_for_page(&api, "/console", "The cluster is healthy").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_is_created_and_changed_by_forms() {
    let api = Api::start(1).await;
    let wrong = post(&api, "/console/new-topic", "name=a%3Cb%3E&partitions=1&retention_time=7d").await;
    assert!(wrong.text().contains("role=\"alert\"") && wrong.text().contains("a&lt;b&gt;"), "{}", wrong.text());
    let wrong = post(&api, "/console/new-topic", "name=orders&partitions=1&retention_time=7").await;
    assert!(wrong.text().contains("Retention time: invalid value"), "{}", wrong.text());
    assert!(wrong.text().contains("value=\"orders\""), "what was written is lost");
    for too_large in ["x".repeat((256 << 10) + 1), "x&".repeat(10_000)] {
        assert_eq!(post(&api, "/console/new-topic", &too_large).await.status, StatusCode::PAYLOAD_TOO_LARGE);
    }

    let created = post(&api, "/console/new-topic", "name=shop/orders&partitions=2&retention_time=7d").await;
    assert_eq!((created.status, created.header("location")), (StatusCode::SEE_OTHER, "/console/topics/shop:orders"));
    let topic = api.client.topic(&orders()).await.unwrap();
    assert_eq!((topic.config.partitions, topic.config.replication_factor), (2, 1), "one node has room for one replica");

    let settings = "/console/topics/shop:orders/settings";
    let more = post(&api, settings, "partitions=3&retention_time=30d").await;
    assert_eq!(more.status, StatusCode::SEE_OTHER, "{}", more.text());
    let less = post(&api, settings, "retention_time=1h").await;
    assert!(
        less.text().contains("To confirm, type") && !less.text().contains("No changes were made"),
        "{}",
        less.text()
    );
    let config = api.client.topic(&orders()).await.unwrap().config;
    assert_eq!((config.partitions, config.retention_time), (3, Some(Duration::from_secs(30 * 86_400))));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_taken_back_wants_the_name() {
    let api = Api::start(1).await;
    create_orders(&api.client, 1, 1).await;
    let producer = api.client.producer(&orders()).build().await.unwrap();
    for number in 0..10 {
        producer.send(Record::new(format!("{number}"), 0).into()).await.unwrap().await.unwrap();
    }
    let trim = "/console/topics/shop:orders/partitions/0/trim";
    assert!(api.get(&format!("{trim}?before=11")).await.text().contains("Enter an offset between 0 and 10"));
    let page = api.get(&format!("{trim}?before=4")).await;
    assert!(page.text().contains("4 records") && page.text().contains("To confirm, type"), "{}", page.text());
    let (_, seen) = page.text().split_once(r#"name="confirm_seen" value=""#).unwrap();
    let seen = seen.split('"').next().unwrap();
    let trimmed = post(&api, trim, &format!("before=4&confirm_name=shop/orders&confirm_seen={seen}")).await;
    assert_eq!(trimmed.status, StatusCode::SEE_OTHER, "{}", trimmed.text());
    assert_eq!(api.client.offset(&orders(), 0, quorate::OffsetQuery::First).await.unwrap(), 4);

    let delete = "/console/topics/shop:orders/delete";
    for fields in ["", "confirm_name=shop/orders", "confirm_seen=0&confirm_name=orders"] {
        assert!(post(&api, delete, fields).await.status.is_client_error(), "{fields}");
    }
    assert!(confirm(&api, delete, "orders").await.status.is_client_error());
    assert!(api.client.topic(&orders()).await.is_ok());
    assert_eq!(confirm(&api, delete, "shop/orders").await.status, StatusCode::SEE_OTHER);
    assert!(api.client.topic(&orders()).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_offsets_of_one_topic_are_deleted_and_the_others_stay() {
    let api = Api::start(1).await;
    let mut ids = Vec::new();
    for topic in ["a", "shop/b", "c"] {
        let config = quorate::TopicConfig { partitions: 1, replication_factor: 1, ..Default::default() };
        ids.push(api.client.create_topic(&topic.parse().unwrap(), config).await.unwrap().id);
        api.call("PUT", "/v1/groups/app/offsets", &[], format!(r#"{{"topic": "{topic}", "to": "first"}}"#)).await;
    }
    assert_eq!(api.call("DELETE", "/v1/groups/app/offsets", &[], "").await.status, StatusCode::BAD_REQUEST);
    assert_eq!(api.call("DELETE", "/v1/groups/app/offsets?topic=a", &[], "").await.json()["partitions"], 1);
    let link = "/console/groups/app/delete?topic=shop/b";
    assert!(api.get("/console/groups/app").await.text().contains(link));
    assert!(api.get(link).await.text().contains(r#"name="topic" value="shop/b""#));
    assert_eq!(confirm(&api, link, "app&topic=shop/b").await.status, StatusCode::SEE_OTHER);
    let committed = api.client.group(&"app".parse().unwrap()).await.unwrap().committed;
    assert_eq!(committed.iter().map(|(id, _)| id.topic).collect::<Vec<_>>(), ids[2..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn users_are_offered_only_permitted_actions() {
    let mut api = Api::start(1).await;
    create_orders(&api.client, 1, 1).await;
    let nodes = "/console/nodes";
    let settings = "/console/topics/shop:orders/settings";
    assert!(api.get(nodes).await.text().contains("/console/nodes/1/drain"));
    assert!(api.get(settings).await.text().contains("Delete this topic"));
    assert_eq!(post(&api, "/console/nodes/1/drain", "").await.status, StatusCode::SEE_OTHER);
    wait_for_page(&api, nodes, "drained").await;
    assert_eq!(post(&api, "/console/nodes/1/undrain", "").await.status, StatusCode::SEE_OTHER);

    let read = [Grant::parse("read shop/*").unwrap()];
    let reader = api.cluster.add_user(&Name::parse("bob").unwrap(), &read).await.unwrap();
    api.serve(Client::connect(&reader).await.unwrap());
    assert!(!api.get(nodes).await.text().contains("/drain"));
    assert!(!api.get("/console/topics").await.text().contains("Create a topic"));
    let page = api.get(settings).await;
    assert!(!page.text().contains("<form class=\"fields\"") && !page.text().contains("/delete"), "{}", page.text());
    assert_eq!(post(&api, "/console/nodes/1/drain", "").await.status, StatusCode::FORBIDDEN);
    assert_eq!(confirm(&api, "/console/topics/shop:orders/delete", "shop/orders").await.status, StatusCode::FORBIDDEN);
    let info = api.client.cluster_info().await.unwrap();
    assert!(info.nodes.iter().all(|node| node.id == NodeId(1) && !node.drained));
}
