//! Connection limits on the HTTP port, and the release of connection slots.

use quorate::TopicName;

use crate::{
    exchange::{Exchange, ask, status},
    nodes::Nodes,
};

/// The limit for one address: three quarters of four connections.
const OF_ONE_ADDRESS: usize = 3;

async fn with_followers(count: usize) -> (Nodes, Vec<Exchange>) {
    let nodes = Nodes::built(1, |_| Default::default(), |config| config.limits.http_connections = 4).await;
    let orders = TopicName::parse("orders").unwrap();
    let config = quorate::TopicConfig { partitions: 1, replication_factor: 1, ..Default::default() };
    nodes.client().await.create_topic(&orders, config).await.unwrap();
    let mut followers = Vec::new();
    for _ in 0..count {
        let mut follower = Exchange::begin(&nodes.http[0], "GET /v1/topics/orders/records?follow", "", "").await;
        assert!(follower.until("\r\n\r\n").await);
        assert_eq!(status(&follower.read), 200, "{}", follower.read);
        followers.push(follower);
    }
    (nodes, followers)
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_are_answered_while_followers_have_all_places() {
    let (nodes, mut followers) = with_followers(OF_ONE_ADDRESS).await;
    let refused = ask(&nodes.http[0], "GET /v1/topics/orders/records", "", "").await;
    assert_eq!(status(&refused), 429, "{refused}");
    assert!(refused.contains("raise limits.http_connections") && refused.contains("retry-after: 1"), "{refused}");
    for path in ["/livez", "/readyz", "/metrics"] {
        assert_eq!(status(&ask(&nodes.http[0], &format!("GET {path}"), "", "").await), 200, "{path}");
    }
    // A slot is released immediately, even if the client disconnects abruptly.
    drop(followers.pop());
    let answered = ask(&nodes.http[0], "GET /v1/topics/orders/records", "", "").await;
    assert_eq!(status(&answered), 200, "{answered}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_node_is_understood_by_uploads_and_event_sources() {
    let (nodes, _followers) = with_followers(OF_ONE_ADDRESS).await;
    let upload = ask(&nodes.http[0], "POST /v1/topics/orders/records", "", &"x".repeat(16 << 20)).await;
    assert_eq!(status(&upload), 429, "{upload}");
    let events = ask(&nodes.http[0], "GET /v1/topics/orders/records", "Accept: text/event-stream\r\n", "").await;
    assert!(status(&events) == 200 && events.contains("retry: 1000\n: {\"problem\":{"), "{events}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_serves_probes_and_everything_else() {
    let nodes = Nodes::start(1).await;
    let mut browser = Exchange::begin(&nodes.http[0], "GET /v1/openapi.json", "", "").await;
    assert!(browser.until("\"openapi\"").await);
    browser.ask_again("GET /livez").await;
    assert!(browser.until("\r\n\r\nok\n").await, "{}", browser.read);
    let wrong = ask(&nodes.http[0], "POST /livez", "", "").await;
    assert_eq!(status(&wrong), 405, "{wrong}");
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_are_told_that_the_node_stops() {
    let (mut nodes, followers) = with_followers(2).await;
    let stopping = nodes.stop_one();
    let ends = futures::future::join_all(followers.into_iter().map(Exchange::end));
    let ((), ends) = tokio::join!(stopping, ends);
    for end in ends {
        // The final chunk is sent, so the response cannot be mistaken for a truncated one.
        assert!(end.ends_with("\r\n0\r\n\r\n"), "{end:?}");
    }
}
