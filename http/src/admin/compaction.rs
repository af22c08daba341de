//! Compaction endpoints: the state of each partition, and requested passes.

use std::time::Duration;

use axum::{extract::State, http::Uri};
use quorate_views::{CompactionView, ErasureView};
use serde::Serialize;
use utoipa::ToSchema;

use super::{Line, path_params::OfTopic};
use crate::{
    Shared,
    caller::Caller,
    problem::Problem,
    query::{InPath, Query},
};

/// The maximum time that a request may wait for its passes.
const WAIT_MAX: Duration = Duration::from_secs(3_600);

/// The state of compaction in a topic.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct TopicCompaction {
    /// The topic.
    topic: String,
    /// The partitions whose leaders have responded.
    partitions: Vec<CompactionView>,
    /// The other partitions.
    unavailable: Vec<UnavailablePartition>,
}

/// A partition whose state of compaction is unknown.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct UnavailablePartition {
    /// The partition.
    partition: u32,
    /// The reason.
    detail: String,
}

/// The progress of the requested passes.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct RequestedPasses {
    /// The topic.
    topic: String,
    /// True if all passes are complete and the removed records are in no file of any node.
    done: bool,
    /// The progress of each partition.
    partitions: Vec<ErasureView>,
}

/// Get the state of compaction
///
/// Returns the dirty ratio, the progress of the running pass and the last failure of each partition.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/compaction",
    tag = "topics",
    params(OfTopic),
    responses(
        (status = 200, description = "The state of each partition", body = TopicCompaction),
        (status = 404, description = "The topic does not exist"),
    ),
)]
pub(super) async fn compaction(
    caller: Caller,
    InPath(topic): InPath<OfTopic>,
    uri: Uri,
) -> Result<Line<TopicCompaction>, Problem> {
    Query::read(&uri, &[])?;
    let topic = topic.name()?;
    let mut partitions = Vec::new();
    let mut unavailable = Vec::new();
    for (partition, info) in caller.client.compaction(&topic).await? {
        match info {
            Ok(info) => partitions.push(CompactionView::new(partition, &info)),
            Err(error) if error.is_retryable() => {
                unavailable.push(UnavailablePartition { partition, detail: error.to_string() });
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(Line(TopicCompaction { topic: topic.to_string(), partitions, unavailable }))
}

/// Compact a topic now
///
/// Requests a pass over all records of each partition, except those younger than `min.compaction.lag.ms`. The passes
/// continue after the response. `done` indicates whether the removed records are gone from the files of all nodes.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/compact",
    tag = "topics",
    params(
        OfTopic,
        ("wait" = Option<String>, Query, description = "The maximum time to wait until `done` is true, at most `1h`. \
             Default: no waiting", example = "10s"),
    ),
    responses(
        (status = 200, description = "The request was committed in all partitions", body = RequestedPasses),
        (status = 400, description = "The request is invalid, or the topic is not compacted"),
        (status = 404, description = "The topic does not exist"),
    ),
)]
pub(super) async fn compact(
    State(shared): State<Shared>,
    caller: Caller,
    InPath(topic): InPath<OfTopic>,
    uri: Uri,
) -> Result<Line<RequestedPasses>, Problem> {
    let wait = Query::read(&uri, &["wait"])?.wait(WAIT_MAX)?;
    let topic = topic.name()?;
    let job = caller.client.compact(&topic).await?;
    if !wait.is_zero() {
        tokio::select! {
            // The status has the cause of a delay, and repeats any other error.
            _ = job.wait(wait) => {}
            () = shared.host.stopping() => {}
        }
    }
    let status = job.status().await?;
    let partitions: Vec<_> = status.iter().map(|(partition, info)| ErasureView::new(*partition, info)).collect();
    let done = partitions.iter().all(|partition| partition.is_erased);
    Ok(Line(RequestedPasses { topic: topic.to_string(), done, partitions }))
}
