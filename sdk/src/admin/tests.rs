#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::{Arc, Mutex};

use quorate_cluster_config::{TopicConfig, TopicId, limits};
use quorate_protocol::{QuorateApiRequest, QuorateApiResponse, VERSION_MAX};

use super::*;
use crate::{connector::Connector, test_node};

const TOPICS: [&str; 5] = ["a", "b", "c", "d", "e"];

fn named(names: &[&str]) -> TopicsResponse {
    let topic = |name: &&str| TopicInfo {
        id: TopicId(u64::from(name.as_bytes()[0])),
        name: TopicName::parse(name).unwrap(),
        config: TopicConfig::default(),
        created_at: 1,
        partitions: Vec::new(),
        recoveries: Vec::new(),
    };
    TopicsResponse { metadata_index: 7, nodes: Vec::new(), topics: names.iter().map(topic).collect() }
}

/// Responds like a node that sends two topics per page, or all topics to an unpaged request.
fn answer(request: QuorateApiRequest) -> QuorateApiResponse {
    match request {
        QuorateApiRequest::TopicsPage { request } => {
            let after = request.after.map_or(0, |after| {
                1 + TOPICS.iter().position(|name| after == TopicName::parse(name).unwrap()).unwrap()
            });
            let found = named(&TOPICS[after..TOPICS.len().min(after + 2)]);
            let next = (after + 2 < TOPICS.len()).then(|| found.topics[1].name.clone());
            QuorateApiResponse::TopicsPage(Ok(TopicsPage { found, next }))
        }
        QuorateApiRequest::Topics { .. } => QuorateApiResponse::Topics(Ok(named(&TOPICS))),
        request => panic!("{request:?}"),
    }
}

async fn asked(version: u16) -> (Vec<String>, Vec<&'static str>) {
    let calls = Arc::new(Mutex::new(Vec::new()));
    let noted = calls.clone();
    let address = test_node::start(version, limits::REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX, move |request| {
        noted.lock().unwrap().push(if matches!(request, QuorateApiRequest::Topics { .. }) { "all" } else { "page" });
        answer(request)
    });
    let client = Client::new(vec![address], Duration::from_secs(5), Connector::default());
    let names = client.topics().await.unwrap().iter().map(|topic| topic.name.to_string()).collect();
    let calls = calls.lock().unwrap().clone();
    (names, calls)
}

#[tokio::test]
async fn all_topics_come_page_by_page_and_from_an_older_node_at_once() {
    let all: Vec<String> = TOPICS.map(str::to_owned).into();
    assert_eq!(asked(VERSION_MAX).await, (all.clone(), vec!["page"; 3]));
    assert_eq!(asked(PAGES_SINCE - 1).await, (all, vec!["all"]));
}
