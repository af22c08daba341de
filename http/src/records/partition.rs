//! Endpoints for the offsets of a partition and the value of a single record.

use axum::{
    http::{StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use quorate::{OffsetQuery, PartitionIndex};
use serde::Serialize;

use super::{json, position::unknown_partition, read};
use crate::{
    caller::Caller,
    problem::Problem,
    query::{self, InPath, Query},
};

/// The offset range of a partition.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct Offsets {
    partition: u32,
    /// The first offset that can be read. In a compacted topic, this offset and later ones may have no record.
    start: u64,
    /// The offset that the next record will get.
    end: u64,
    /// The offset at which readers of committed records stop. Present only while a transaction is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_stable_offset: Option<u64>,
}

/// Get the offsets of a partition
///
/// The end offset is also returned as the `ETag`. Pass it in `If-Match` to append only if no other records were
/// appended in the meantime.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/partitions/{partition}",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("partition" = u32, Path, description = "The partition number, starting at 0"),
    ),
    responses(
        (status = 200, description = "The start and end offsets", body = Offsets),
        (status = "default", description = "An error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn offsets(
    caller: Caller,
    InPath((topic, partition)): InPath<(String, String)>,
) -> Result<Response, Problem> {
    let topic = query::topic(&topic)?;
    let partition = number::<PartitionIndex>(&partition, "partition")?;
    let start = caller.client.offset(&topic, partition, OffsetQuery::First).await?;
    let tags =
        super::tags::Tags::of_partition(&caller.client, &caller.client.topic(&topic).await?, Some(partition)).await?;
    let ends = caller.client.partition_transactions(&topic, partition).await?;
    let end = ends.end_offset;
    let last_stable_offset = Some(ends.last_stable_offset).filter(|stable| *stable < end);
    let headers = [(header::ETAG, format!("\"{end}\"")), (header::CACHE_CONTROL, "no-store".to_owned())];
    Ok(tags.issue((headers, json(&Offsets { partition, start, end, last_stable_offset })?)))
}

/// Get the value of a record
///
/// Returns the raw bytes as an attachment, so that browsers neither render nor execute them.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/partitions/{partition}/records/{offset}",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("partition" = u32, Path, description = "The partition number, starting at 0"),
        ("offset" = u64, Path, description = "The offset of the record"),
        ("uncommitted" = Option<bool>, Query, description = "Also return the records of open and aborted transactions"),
    ),
    responses(
        (status = 200, description = "The value", content_type = "application/octet-stream"),
        (status = 204, description = "The value is null, as in a tombstone"),
        (status = 404, description = "The topic, partition or record does not exist, or the record was removed by \
             compaction or is not committed", body = Problem, content_type = "application/problem+json"),
        (status = 410, description = "The record was deleted", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "The record cannot be decoded; the error gives the cause and the next offset", body = Problem, content_type = "application/problem+json"),
        (status = "default", description = "Any other error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn value(
    caller: Caller,
    InPath((topic, partition, offset)): InPath<(String, String, String)>,
    uri: Uri,
) -> Result<Response, Problem> {
    let isolation = Query::only(&uri, "uncommitted").isolation()?;
    let topic = query::topic(&topic)?;
    let partition = number::<PartitionIndex>(&partition, "partition")?;
    let offset = number::<u64>(&offset, "offset")?;
    let topic = caller.client.topic(&topic).await?;
    if partition >= topic.config.partitions {
        return Err(unknown_partition(&topic, partition));
    }
    let Some(value) = read::value(&caller, &topic, partition, offset, isolation).await? else {
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    let file = format!("attachment; filename=\"{}-{partition}-{offset}\"", topic.name.topic);
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, file),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        // The topic may be re-created under the same name.
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    Ok((headers, value).into_response())
}

/// A number in a path.
fn number<T: std::str::FromStr>(text: &str, what: &str) -> Result<T, Problem> {
    text.parse().map_err(|_| {
        let text = quorate_cluster_config::visible(text, "");
        Problem::malformed(format!("{text} is not a valid {what}: use a non-negative integer"))
    })
}
