//! What a page looks at: which partitions, from where, and which way.

use std::{ops::Range, time::Duration};

use futures::{StreamExt, stream};
use quorate::{Client, Error, OffsetQuery, PartitionIndex, PartitionInfo, ReplicaRole, TopicInfo, partition_of_key};

use super::{
    cursor::Cursor,
    lane::{END_UNKNOWN, Lane, Walk},
    line::Search,
    scan::PAGE,
    wanted::Wanted,
};
use crate::problem::Problem;

/// How many partitions are asked for their offsets at once.
const ASKED_AT_ONCE: usize = 32;
/// How long a partition may take to tell its offsets. Without a leader it takes for ever.
const ANSWER_TIME: Duration = Duration::from_secs(3);

/// Where a page goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Begin {
    /// Where the search itself says.
    Search,
    Older(Cursor),
    Newer(Cursor),
}

/// What a page looks at.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) walk: Walk,
    pub(super) wanted: Wanted,
    pub(super) lanes: Vec<Lane>,
    /// What earlier pages have done.
    pub(super) before: Cursor,
}

impl Plan {
    pub(super) async fn new(
        client: &Client,
        topic: &TopicInfo,
        search: &Search,
        in_all: bool,
        begin: Begin,
    ) -> Result<Self, Problem> {
        let partitions: Vec<PartitionIndex> = match search {
            Search::Key(key) if !in_all => vec![partition_of_key(key.as_bytes(), topic.config.partitions)],
            Search::Offset { partition: Some(partition), .. } => vec![known(topic, *partition)?],
            _ => (0..topic.config.partitions).collect(),
        };
        let wanted = match search {
            Search::Key(key) => Wanted::Key(key.clone().into_bytes()),
            Search::Text(text) => Wanted::Text(text.clone().into_bytes()),
            Search::Newest | Search::Offset { .. } | Search::Time { .. } => Wanted::All,
        };
        let ends = |partitions| offsets(client, topic, partitions, OffsetQuery::Last);
        let (walk, lanes, before) = match (begin, search) {
            (Begin::Older(cursor), _) => {
                let before = |&(partition, offset)| Some(lane(partition, start(topic, partition)?..offset));
                let (silent, placed): (Vec<_>, Vec<_>) =
                    cursor.places.iter().copied().partition(|place| place.1 == END_UNKNOWN);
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
                (Walk::Forth, between(topic, starts, ends(partitions).await), cursor)
            }
            (Begin::Search, Search::Offset { partition: None, offset }) if topic.config.partitions > 1 => {
                (Walk::Forth, having(topic, *offset, ends(partitions).await), Cursor::default())
            }
            (Begin::Search, Search::Offset { offset, .. }) => {
                let ends = ends(partitions).await;
                for (partition, end) in &ends {
                    require_offset(topic, *partition, *offset, end.as_ref().copied().unwrap_or(u64::MAX))?;
                }
                let starts = ends.iter().map(|(partition, _)| (*partition, Ok(*offset))).collect();
                (Walk::Forth, between(topic, starts, ends), Cursor::default())
            }
            (Begin::Search, Search::Time { ms }) => {
                let at_time = offsets(client, topic, partitions.clone(), OffsetQuery::AtTime { ms: *ms });
                let (starts, ends) = tokio::join!(at_time, ends(partitions));
                (Walk::Forth, between(topic, starts, ends), Cursor::default())
            }
            (Begin::Search, Search::Newest | Search::Key(_) | Search::Text(_)) => {
                let starts = partitions.iter().map(|&partition| (partition, Ok(start(topic, partition).unwrap_or(0))));
                (Walk::Back, between(topic, starts.collect(), ends(partitions).await), Cursor::default())
            }
        };
        Ok(Self { walk, wanted, lanes, before })
    }

    /// Where the records before those of this page are; `None` if there are none.
    pub(super) fn older(&self, topic: &TopicInfo) -> Option<Cursor> {
        let begins = self.lanes.iter().map(|lane| (lane.partition, lane.left.start));
        let places: Vec<_> =
            begins.filter(|&(partition, offset)| start(topic, partition).is_some_and(|start| start < offset)).collect();
        (!places.is_empty()).then(|| Cursor { places, ..Cursor::default() })
    }
}

/// Offsets of partitions, or why a partition tells none.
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
    Err(Problem::malformed(format!("there is no partition {partition}: topic {} has 0 to {}", topic.name, count - 1)))
}

fn require_offset(topic: &TopicInfo, partition: PartitionIndex, offset: u64, end: u64) -> Result<(), Problem> {
    let start = start(topic, partition).unwrap_or(0);
    if (start..end).contains(&offset) {
        return Ok(());
    }
    let is_deleted = if offset < start { ": it is deleted" } else { "" };
    let holds = if start < end { format!("offsets {start} to {}", end - 1) } else { "no record".to_owned() };
    Err(Problem::malformed(format!(
        "there is no record {partition}@{offset}{is_deleted}; partition {partition} holds {holds}"
    )))
}

/// The first offset of a partition, as last heard.
fn start(topic: &TopicInfo, partition: PartitionIndex) -> Option<u64> {
    topic.partitions.get(partition as usize).map(first_offset)
}

fn first_offset(partition: &PartitionInfo) -> u64 {
    let leader = partition.replicas.iter().find(|replica| replica.role == ReplicaRole::Leader);
    leader.map_or(0, |replica| replica.log_start_offset)
}

/// Asks the leaders, all at once.
pub(in crate::console) async fn offsets(
    client: &Client,
    topic: &TopicInfo,
    partitions: Vec<PartitionIndex>,
    query: OffsetQuery,
) -> Offsets {
    stream::iter(partitions)
        .map(|partition| async move {
            let answer = in_time(client.offset(&topic.name, partition, query)).await;
            (partition, answer)
        })
        .buffered(ASKED_AT_ONCE)
        .collect()
        .await
}

/// An answer, or why there is none.
pub(in crate::console) async fn in_time<T>(answer: impl Future<Output = Result<T, Error>>) -> Result<T, String> {
    match tokio::time::timeout(ANSWER_TIME, answer).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no leader answers within {ANSWER_TIME:?}")),
    }
}
