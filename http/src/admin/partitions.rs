//! Partition endpoints: trimming, and recovery after the loss of a majority.

use std::time::SystemTime;

use axum::http::{StatusCode, Uri};
use quorate::{Isolation, OutlookInfo};
use quorate_views::{OutlookView, RecoverView, RecoveryPlanView, TrimmedView, Verdict, transactions_at_risk};
use serde::Deserialize;
use utoipa::ToSchema;

use super::{
    Line,
    fields::Fields,
    offsets::TextOrNumber,
    path_params::{OfPartition, OfTopic},
};
use crate::{
    caller::Caller,
    problem::Problem,
    query::{InPath, Query},
    records::{self, Position},
};

/// The position at which to trim.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Trim {
    /// The first record to keep: an offset, `-1000` for the last 1,000 records, or a time such as `@-7d` or
    /// `2026-01-31` (UTC unless it has an offset).
    #[schema(required, nullable = false)]
    before: Option<TextOrNumber>,
    /// The time to which `before` refers: `arrival` (default), when the leader received a record, or `timestamp`, the
    /// record's own.
    by: Option<String>,
}

/// Delete the oldest records of a partition
///
/// This cannot be undone. Disk space is freed in the background.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/partitions/{partition}/trim",
    tag = "topics",
    params(OfPartition),
    request_body = Trim,
    responses(
        (status = 200, description = "The records were deleted", body = TrimmedView),
        (status = 404, description = "The topic or partition does not exist"),
    ),
)]
pub(super) async fn trim(
    caller: Caller,
    InPath(of): InPath<OfPartition>,
    uri: Uri,
    given: Fields<Trim>,
) -> Result<Line<TrimmedView>, Problem> {
    Query::read(&uri, &[])?;
    let topic = of.name()?;
    let partition = of.partition;
    let client = &caller.client;
    let missing = || {
        Problem::malformed(
            "the field before is missing: specify the first record to keep, as in {\"before\": 5000} or {\"before\": \
             \"@-7d\"}",
        )
    };
    let Trim { before, by } = given.parsed()?;
    let position = before.ok_or_else(missing)?.position(SystemTime::now())?.by(by.as_deref())?;
    let info = client.topic(&topic).await?;
    if partition >= info.config.partitions {
        return Err(records::unknown_partition(&info, partition));
    }
    // A trim may pass open transactions, but -N counts the records that readers see.
    let isolation = if matches!(position, Position::Newest(_)) { Isolation::Committed } else { Isolation::Uncommitted };
    let found = records::resolve(&caller.read_bytes, client, &info, &[partition], position, isolation).await?;
    let ends =
        records::resolve(&caller.read_bytes, client, &info, &[partition], Position::Last, Isolation::Uncommitted)
            .await?;
    let before = found.get(partition).unwrap_or_default();
    let end = ends.get(partition).unwrap_or_default();
    if before > end {
        return Err(Problem::malformed(format!(
            "offset {before} is beyond the end of partition {partition} of topic {topic}: use an offset up to {end}"
        )));
    }
    let log_start_offset = client.trim(&topic, partition, before).await?;
    Ok(Line(TrimmedView { topic: topic.to_string(), partition, log_start_offset }))
}

/// Preview a recovery
///
/// Recovery is only for partitions that have permanently lost a majority of their replicas. If one of the missing nodes
/// can still be started, start it instead.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/outlook",
    tag = "topics",
    params(OfTopic),
    responses(
        (status = 200, description = "The surviving replicas of each partition", body = RecoveryPlanView),
        (status = 404, description = "The topic does not exist"),
    ),
)]
pub(super) async fn outlook(
    caller: Caller,
    InPath(topic): InPath<OfTopic>,
    uri: Uri,
) -> Result<Line<RecoveryPlanView>, Problem> {
    Query::read(&uri, &[])?;
    let topic = topic.name()?;
    let outlooks = caller.client.outlook(&topic).await?;
    let open_transactions = transactions_at_risk(&caller.client, &topic, &outlooks).await;
    Ok(Line(RecoveryPlanView { recovery: RecoverView::new(&topic, &outlooks), open_transactions }))
}

/// The options of a partition recovery.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Recovery {
    /// Must be true. Records that exist only on the missing replicas are lost, including acknowledged ones.
    #[schema(required)]
    accept_data_loss: bool,
    /// Recover from the replica on this node instead of the best one.
    from: Option<u64>,
}

/// Recover a partition from a single replica
///
/// *This can lose records.* Check `/v1/topics/{topic}/outlook` first. A partition that still has a majority is not
/// changed.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/partitions/{partition}/recover",
    tag = "topics",
    params(OfPartition),
    request_body = Recovery,
    responses(
        (status = 200, description = "The partition was recovered, or did not need recovery", body = RecoveryPlanView),
        (status = 404, description = "The topic or partition does not exist"),
        (status = 409, description = "No replica has survived"),
    ),
)]
pub(super) async fn recover(
    caller: Caller,
    InPath(of): InPath<OfPartition>,
    uri: Uri,
    given: Fields<Recovery>,
) -> Result<Line<RecoveryPlanView>, Problem> {
    Query::read(&uri, &[])?;
    let topic = of.name()?;
    let partition = of.partition;
    let client = &caller.client;
    let Recovery { accept_data_loss, from } = given.parsed()?;
    if !accept_data_loss {
        return Err(Problem::malformed(format!(
            "start the missing nodes if you can, because a recovery loses the records that exist only on them: see \
             /v1/topics/{}/outlook for details; only if they are permanently lost, send {{\"accept_data_loss\": \
             true}}",
            topic.to_string().replace('/', ":")
        )));
    }
    let mut outlooks = client.outlook(&topic).await?;
    outlooks.retain(|outlook| outlook.partition == partition);
    let unknown = || {
        Problem::new(StatusCode::NOT_FOUND, "unknown-partition", format!("topic {topic} has no partition {partition}"))
    };
    let outlook = outlooks.first_mut().ok_or_else(unknown)?;
    choose(outlook, from)?;
    let open_transactions = transactions_at_risk(client, &topic, std::slice::from_ref(outlook)).await;
    let mut view = OutlookView::new(outlook);
    match (&view.verdict, outlook.survivors.first()) {
        (Verdict::Recoverable { .. }, Some(survivor)) => {
            client.recover_partition(&topic, partition, survivor).await?;
            view.note_recovery();
        }
        (Verdict::Healthy, _) => {}
        (Verdict::Recoverable { .. } | Verdict::Lost, _) => {
            let why = format!(
                "partition {partition} of topic {topic} has no surviving replica: start a node that has one; only if \
                 all of them are permanently lost, delete the topic, which also deletes the records of its other \
                 partitions"
            );
            return Err(Problem::new(StatusCode::CONFLICT, "no-replica", why));
        }
    }
    let recovered = view.verdict != Verdict::Healthy;
    let recovery = RecoverView { topic: topic.to_string(), partitions: vec![view], recovered };
    Ok(Line(RecoveryPlanView { recovery, open_transactions }))
}

/// Puts the replica on this node first.
fn choose(outlook: &mut OutlookInfo, from: Option<u64>) -> Result<(), Problem> {
    let Some(node) = from else { return Ok(()) };
    outlook.survivors.sort_by_key(|survivor| survivor.node.0 != node);
    if outlook.has_majority || outlook.survivors.first().is_some_and(|first| first.node.0 == node) {
        return Ok(());
    }
    let why = format!(
        "node {node} has no replica of partition {} to recover from: omit `from`, or specify another node",
        outlook.partition
    );
    Err(Problem::malformed(why))
}
