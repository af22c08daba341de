//! Tests of what happens to the body of a rejected request.

use std::{io, time::Duration};

use axum::body::{Body, Bytes};
use futures::{StreamExt, stream};
use tokio::{sync::oneshot, time::timeout};

use crate::{records::start, support::Api};

const RECORDS: &str = "/v1/topics/orders/records";
const UNKNOWN: &str = "/v1/topics/ordres/records";
const EXPECT: (&str, &str) = ("expect", "100-continue");

/// Posts a body of this size. Returns the status, and true if the body was read to its end.
async fn post(api: &Api, path: &str, headers: &[(&str, &str)], size_mib: usize) -> (u16, bool) {
    let (end, ended) = oneshot::channel();
    let last = stream::once(async move {
        end.send(()).unwrap();
        Bytes::from_static(b"x")
    });
    let chunks = stream::repeat(Bytes::from(vec![b'x'; 1 << 20])).take(size_mib).chain(last);
    let answer = api.post(path, headers, Body::from_stream(chunks.map(Ok::<_, io::Error>))).await;
    (answer.status.as_u16(), timeout(Duration::from_secs(60), ended).await.unwrap().is_ok())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_body_is_drained_after_every_rejection() {
    let api = start(1, 1).await;
    for (path, headers, status) in [
        (UNKNOWN, vec![], 404),
        ("/v1/nonsense", vec![], 404),
        ("/v1/topics", vec![], 405),
        ("/v1/topics/orders/records?kye=a", vec![], 400),
        (RECORDS, vec![("authorization", "Bearer anna:wrong")], 401),
        (RECORDS, vec![("origin", "https://other.example")], 403),
        (RECORDS, vec![("content-encoding", "br")], 415),
        (RECORDS, vec![("content-encoding", "gzip")], 400),
        (RECORDS, vec![], 413),
        (RECORDS, vec![EXPECT], 413),
    ] {
        assert_eq!(post(&api, path, &headers, 7).await, (status, true), "{path} {headers:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn draining_is_bounded_and_does_not_ask_for_a_withheld_body() {
    let api = start(1, 1).await;
    assert_eq!(post(&api, UNKNOWN, &[], 100).await, (404, false));
    assert_eq!(post(&api, UNKNOWN, &[EXPECT], 1).await, (404, false));
}
