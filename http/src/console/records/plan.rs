//! The scan plan of a page: partitions, offset ranges and direction.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use futures::{StreamExt, stream};
use quorate::{Client, Isolation, OffsetQuery, PartitionIndex, PartitionInfo, ReplicaRole, TimeKind, TopicInfo};
use quorate_views::readable_offset;

use super::{
    cursor::Cursor,
    lane::{END_UNKNOWN, Lane, Walk},
    request::Request,
    scan::PAGE,
    search::Search,
};
use crate::{
    caller::Caller,
    problem::Problem,
    records::{Position, resolve},
};

/// The number of partitions whose offsets are queried concurrently.
const ASKED_AT_ONCE: usize = 32;
/// The timeout of an offset query, which would otherwise wait indefinitely for a leader.
const ANSWER_TIME: Duration = Duration::from_secs(3);

/// The starting point of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Begin {
    /// The start that the search implies.
    Search,
    Older(Cursor),
    Newer(Cursor),
    /// The ends of the partitions, from which a search is followed.
    Ends,
    /// The positions that the previous page of a followed search has reached.
    Followed(Cursor),
}

/// The ranges that a page scans.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) walk: Walk,
    pub(super) lanes: Vec<Lane>,
    /// The progress of earlier pages.
    pub(super) before: Cursor,
}

impl Plan {
    pub(super) async fn new(
        caller: &Caller,
        topic: &TopicInfo,
        request: &Request<'_>,
        begin: Begin,
    ) -> Result<Self, Problem> {
        // Resolved again, a relative position such as -100 would skip new records.
        let from = request.from.clone().filter(|_| !matches!(begin, Begin::Ends | Begin::Followed(_)));
        let mut plan = Self::unbounded(&caller.client, topic, request, begin).await?;
        let partitions: Vec<_> = plan.lanes.iter().map(|lane| lane.partition).collect();
        let offsets =
            |position| resolve(&caller.read_bytes, &caller.client, topic, &partitions, position, Isolation::Committed);
        if let Some(from) = from {
            let starts = offsets(from).await?;
            for Lane { partition, left, .. } in &mut plan.lanes {
                left.start = starts.get(*partition).unwrap_or(0).clamp(left.start, left.end);
            }
        }
        // A record with an earlier timestamp may follow at any offset.
        if let Some(until) =
            request.until.clone().filter(|until| !matches!(until, Position::AtTime(_, TimeKind::Timestamp)))
        {
            let ends = offsets(until).await?;
            for Lane { partition, left, .. } in &mut plan.lanes {
                left.end = ends.get(*partition).unwrap_or(u64::MAX).clamp(left.start, left.end);
            }
        }
        Ok(plan)
    }

    /// Plans the scan without regard to From and Until.
    async fn unbounded(
        client: &Client,
        topic: &TopicInfo,
        request: &Request<'_>,
        begin: Begin,
    ) -> Result<Self, Problem> {
        let Request { search, by, .. } = request;
        let partitions: Vec<PartitionIndex> = match request.partition {
            Some(partition) => vec![known(topic, partition)?],
            None => (0..topic.config.partitions).collect(),
        };
        let ends = |partitions| offsets(client, topic, partitions, OffsetQuery::Last);
        let (walk, lanes, before) = match (begin, search) {
            (Begin::Older(cursor), _) => {
                let before = |&(partition, offset)| Some(lane(partition, start(topic, partition)?..offset));
                let (silent, placed): (Vec<_>, Vec<_>) =
                    cursor.places.iter().copied().partition(|(_, place)| *place == END_UNKNOWN);
                let starts: Offsets = silent
                    .iter()
                    .filter_map(|&(partition, _)| Some((partition, Ok(start(topic, partition)?))))
                    .collect();
                let ends = ends(starts.iter().map(|(partition, _)| *partition).collect()).await;
                let mut lanes = between(topic, starts, ends);
                lanes.extend(placed.iter().filter_map(before));
                (Walk::Back, lanes, cursor)
            }
            (Begin::Newer(cursor), _) => {
                let starts = cursor.places.iter().map(|&(partition, offset)| (partition, Ok(offset))).collect();
                let partitions = cursor.places.iter().map(|&(partition, _)| partition).collect();
                (Walk::Forward, between(topic, starts, ends(partitions).await), cursor)
            }
            (Begin::Followed(cursor), _) => {
                // A partition that was added since is read from its start.
                let reached: BTreeMap<PartitionIndex, u64> = cursor.places.iter().copied().collect();
                let next = |partition| reached.get(&partition).copied().or(start(topic, partition)).unwrap_or(0);
                let starts = partitions.iter().map(|&partition| (partition, Ok(next(partition)))).collect();
                (Walk::Forward, between(topic, starts, ends(partitions).await), cursor)
            }
            (Begin::Ends, _) => {
                let at_end = |(partition, end): (_, Result<u64, String>)| end.map(|end| lane(partition, end..end));
                let lanes = ends(partitions).await.into_iter().map(at_end).collect::<Result<_, _>>();
                (Walk::Forward, lanes.map_err(Problem::not_ready)?, Cursor::default())
            }
            (Begin::Search, Search::Offset { offset, .. }) if request.is_one_offset(topic) => {
                (Walk::Forward, having(topic, *offset, ends(partitions).await), Cursor::default())
            }
            (Begin::Search, Search::Offset { offset, .. }) => {
                let ends = ends(partitions).await;
                for (partition, end) in &ends {
                    require_offset(topic, *partition, *offset, end.as_ref().copied().unwrap_or(u64::MAX))?;
                }
                let starts = ends.iter().map(|(partition, _)| (*partition, Ok(*offset))).collect();
                (Walk::Forward, between(topic, starts, ends), Cursor::default())
            }
            (Begin::Search, Search::Time { ms }) => {
                let at_time = offsets_by(client, topic, partitions.clone(), OffsetQuery::AtTime { ms: *ms }, *by);
                let (starts, ends) = tokio::join!(at_time, ends(partitions));
                (Walk::Forward, between(topic, starts, ends), Cursor::default())
            }
            (Begin::Search, Search::Newest | Search::Key(_) | Search::Condition(_) | Search::Text(_)) => {
                let starts = partitions.iter().map(|&partition| (partition, Ok(start(topic, partition).unwrap_or(0))));
                (Walk::Back, between(topic, starts.collect(), ends(partitions).await), Cursor::default())
            }
        };
        Ok(Self { walk, lanes, before })
    }

    /// Returns the cursor for the records before this page, or `None` if there are none.
    pub(super) fn older(&self, topic: &TopicInfo) -> Option<Cursor> {
        let begins = self.lanes.iter().map(|lane| (lane.partition, lane.left.start));
        let places: Vec<_> =
            begins.filter(|&(partition, offset)| start(topic, partition).is_some_and(|start| start < offset)).collect();
        (!places.is_empty()).then(|| Cursor { places, ..Cursor::default() })
    }
}

/// An offset or an error message for each partition.
type Offsets = Vec<(PartitionIndex, Result<u64, String>)>;

fn lane(partition: PartitionIndex, range: Range<u64>) -> Lane {
    Lane::new(partition, range.start.min(range.end)..range.end, PAGE as u64)
}

/// The partitions from their starts to their ends. Both lists are in the same order.
fn between(topic: &TopicInfo, starts: Offsets, ends: Offsets) -> Vec<Lane> {
    let both = starts.into_iter().zip(ends);
    both.map(|((partition, from), (_, end))| match (from, end) {
        (Ok(from), Ok(end)) => lane(partition, from..end),
        (Ok(from), Err(why)) => Lane::silent(partition, from, why),
        (Err(why), _) => Lane::silent(partition, start(topic, partition).unwrap_or(0), why),
    })
    .collect()
}

/// The partitions that hold this offset, and nothing else of them.
fn having(topic: &TopicInfo, offset: u64, ends: Offsets) -> Vec<Lane> {
    let all = between(topic, ends.iter().map(|(partition, _)| (*partition, Ok(offset))).collect(), ends);
    let holds = |lane: &Lane| {
        lane.trouble.is_some()
            || lane.left.contains(&offset) && start(topic, lane.partition).is_some_and(|start| start <= offset)
    };
    let mut lanes: Vec<Lane> = all.into_iter().filter(holds).collect();
    for lane in &mut lanes {
        lane.left = offset..offset.saturating_add(1);
    }
    lanes
}

fn known(topic: &TopicInfo, partition: PartitionIndex) -> Result<PartitionIndex, Problem> {
    let count = topic.config.partitions;
    if partition < count {
        return Ok(partition);
    }
    Err(Problem::malformed(format!(
        "partition {partition} does not exist: topic {} has partitions 0 to {}",
        topic.name,
        count - 1
    )))
}

fn require_offset(topic: &TopicInfo, partition: PartitionIndex, offset: u64, end: u64) -> Result<(), Problem> {
    let start = start(topic, partition).unwrap_or(0);
    if (start..end).contains(&offset) {
        return Ok(());
    }
    let is_deleted = if offset < start { ": it was deleted" } else { "" };
    let holds = if start < end { format!("offsets {start} to {}", end - 1) } else { "no records".to_owned() };
    Err(Problem::malformed(format!(
        "record {partition}@{offset} does not exist{is_deleted}; partition {partition} contains {holds}"
    )))
}

/// Returns the last reported start offset of a partition.
fn start(topic: &TopicInfo, partition: PartitionIndex) -> Option<u64> {
    topic.partitions.get(partition as usize).map(first_offset)
}

fn first_offset(partition: &PartitionInfo) -> u64 {
    let leader = partition.replicas.iter().find(|replica| replica.role == ReplicaRole::Leader);
    leader.map_or(0, |replica| replica.log_start_offset)
}

/// Queries the partition leaders concurrently.
pub(in crate::console) async fn offsets(
    client: &Client,
    topic: &TopicInfo,
    partitions: Vec<PartitionIndex>,
    query: OffsetQuery,
) -> Offsets {
    offsets_by(client, topic, partitions, query, TimeKind::Arrival).await
}

async fn offsets_by(
    client: &Client,
    topic: &TopicInfo,
    partitions: Vec<PartitionIndex>,
    query: OffsetQuery,
    by: TimeKind,
) -> Offsets {
    stream::iter(partitions)
        .map(|partition| async move {
            let answer = offset_in_time(client, topic, partition, query, by).await;
            (partition, answer)
        })
        .buffered(ASKED_AT_ONCE)
        .collect()
        .await
}

/// Looks up an offset with a timeout, and converts errors to messages. The end is the last stable offset.
pub(in crate::console) async fn offset_in_time(
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    query: OffsetQuery,
    by: TimeKind,
) -> Result<u64, String> {
    let lookup = readable_offset(client, topic, partition, (query, by), Isolation::Committed);
    match tokio::time::timeout(ANSWER_TIME, lookup).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) if matches!((query, by), (OffsetQuery::AtTime { .. }, TimeKind::Timestamp)) => Err(format!(
            "no leader finished the lookup by timestamp within {ANSWER_TIME:?}: reload the page to continue it, or \
             select the arrival time"
        )),
        Err(_) => Err(format!("no leader responded within {ANSWER_TIME:?}")),
    }
}
