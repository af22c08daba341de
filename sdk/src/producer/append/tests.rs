//! Tests of appends against a scripted node.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use quorate_cluster_config::ProducerId;
use quorate_protocol::{QuorateApiRequest, QuorateApiResponse};

use super::*;
use crate::{connector::Connector, test_node};

#[tokio::test]
async fn a_node_of_an_older_build_would_take_a_key_for_a_producer_and_gets_none() {
    let address = Arc::new(OnceLock::new());
    let own = address.clone();
    let started = test_node::start(KEYS_SINCE - 1, 8, move |request| match request {
        QuorateApiRequest::Topics { .. } => QuorateApiResponse::Topics(Ok(test_node::topics(own.get().unwrap()))),
        request => panic!("{request:?}"),
    });
    address.set(started.clone()).unwrap();
    let client = Client::new(vec![started], Duration::from_secs(5), Connector::default());
    let append = client.append(&"orders".parse().unwrap()).records([Record::new("paid", 0)]);
    let error = append.idempotency_key("invoice-42").await.unwrap_err();
    assert_eq!((error.code(), error.has_no_side_effects()), (Some(ErrorCode::NotUpgraded), true), "{error}");
}

#[tokio::test]
async fn a_producer_that_is_ahead_of_its_partition_is_replaced() {
    let ids = Arc::new(AtomicU64::new(0));
    let batches = Arc::new(AtomicU64::new(0));
    let address = Arc::new(OnceLock::new());
    let own = address.clone();
    let given = ids.clone();
    let started = test_node::start(KEYS_SINCE, 8, move |request| match request {
        QuorateApiRequest::Topics { .. } => QuorateApiResponse::Topics(Ok(test_node::topics(own.get().unwrap()))),
        QuorateApiRequest::AllocateProducerId {} => {
            QuorateApiResponse::AllocateProducerId(Ok(ProducerId(given.fetch_add(1, Relaxed))))
        }
        // A recovery has lost the first batch.
        QuorateApiRequest::Produce { .. } => QuorateApiResponse::Produce(match batches.fetch_add(1, Relaxed) {
            1 => Err(ApiError::new(ErrorCode::OutOfOrderSequence, "expected 0")),
            _ => Ok(ProduceResponse { base_offset: 0, leader_epoch: 1, duplicate: false }),
        }),
        request => panic!("{request:?}"),
    });
    address.set(started.clone()).unwrap();
    let client = Client::new(vec![started], Duration::from_secs(5), Connector::default());
    for _ in 0..2 {
        client.append(&"orders".parse().unwrap()).records([Record::new("paid", 0)]).await.unwrap();
    }
    assert_eq!(ids.load(Relaxed), 2);
}

#[tokio::test]
async fn a_known_topic_is_not_looked_up_unless_it_has_another_name() {
    let lookups = Arc::new(AtomicU64::new(0));
    let address = Arc::new(OnceLock::new());
    let own = address.clone();
    let counted = lookups.clone();
    let started = test_node::start(KEYS_SINCE, 8, move |request| match request {
        QuorateApiRequest::Topics { .. } => {
            counted.fetch_add(1, Relaxed);
            QuorateApiResponse::Topics(Ok(test_node::topics(own.get().unwrap())))
        }
        QuorateApiRequest::Produce { .. } => {
            QuorateApiResponse::Produce(Ok(ProduceResponse { base_offset: 0, leader_epoch: 1, duplicate: false }))
        }
        request => panic!("{request:?}"),
    });
    address.set(started.clone()).unwrap();
    let client = Client::new(vec![started], Duration::from_secs(5), Connector::default());
    let known = client.topic(&"orders".parse().unwrap()).await.unwrap();
    let other = TopicInfo { name: "refunds".parse().unwrap(), ..known.clone() };
    let append = client.append(&known.name).records([Record::new("paid", 0)]).idempotency_key("invoice-42");
    append.clone().await.unwrap();
    for (topic, expected) in [(known, 0), (other, 1)] {
        lookups.store(0, Relaxed);
        append.clone().known_topic(Arc::new(topic)).await.unwrap();
        assert_eq!(lookups.load(Relaxed), expected);
    }
}
