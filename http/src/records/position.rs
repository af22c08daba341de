//! Parsing of start positions, and their resolution to offsets.

use std::{str::FromStr, time::SystemTime};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, Isolation, OffsetQuery, PartitionIndex, TimeKind, Timeline, TopicInfo, TopicName};
use quorate_cluster_config::{moment, visible};
use quorate_views::readable_offset;

use super::{
    cursor::{Cursor, PARTITIONS_MAX},
    newest,
};
use crate::{budget::ReadersBudget, problem::Problem};

/// The number of partitions whose offsets are queried concurrently.
const ASKED_AT_ONCE: usize = 64;

/// A start position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    First,
    Last,
    Offset(u64),
    /// Milliseconds since 1970.
    AtTime(i64, TimeKind),
    /// This many records before the end.
    Newest(u64),
    /// The cursor of an earlier response.
    After(Cursor),
}

impl FromStr for Position {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let now = SystemTime::now();
        if let Some(time) = moment::position(text, now) {
            // The `+` of an offset from UTC is decoded as a space if it was not escaped in a query parameter.
            let with_plus = || {
                let (local, offset) = text.rsplit_once(' ')?;
                moment::position(&format!("{local}+{offset}"), now)?.ok()
            };
            return time.or_else(|why| with_plus().ok_or(why)).map(|ms| Self::AtTime(ms, TimeKind::default()));
        }
        let number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten();
        let read = match (text, text.strip_prefix('-')) {
            ("first", _) => Some(Self::First),
            ("last", _) => Some(Self::Last),
            (_, Some(count)) => number(count).map(Self::Newest),
            _ => number(text).map(Self::Offset).or_else(|| text.parse().ok().map(Self::After)),
        };
        read.ok_or_else(|| {
            format!(
                "{} is not a valid position: use first, last, an offset, -20 for the last 20 records, the cursor of an \
                 earlier response, or {}",
                visible(text, ""),
                moment::EXAMPLES
            )
        })
    }
}

impl Position {
    /// Applies the parameter or field `by`, which selects the kind of time.
    pub(crate) fn by(self, by: Option<&str>) -> Result<Self, Problem> {
        let Some(by) = by else { return Ok(self) };
        let invalid = |error| Problem::malformed(format!("by={} is invalid: {error}", visible(by, "")));
        match (self, by.parse().map_err(invalid)?) {
            (Self::AtTime(ms, _), kind) => Ok(Self::AtTime(ms, kind)),
            // The request for the next page repeats the parameters of the first.
            (cursor @ Self::After(_), _) => Ok(cursor),
            _ => Err(Problem::malformed(
                "by applies only to a position that is a time, such as @-1h: specify one, or omit by",
            )),
        }
    }
}

/// The partitions to read: the one that is asked for, or all.
pub(super) fn partitions(topic: &TopicInfo, asked: Option<PartitionIndex>) -> Result<Vec<PartitionIndex>, Problem> {
    let count = topic.config.partitions;
    match asked {
        Some(partition) if partition < count => Ok(vec![partition]),
        Some(partition) => Err(unknown_partition(topic, partition)),
        None if count as usize <= PARTITIONS_MAX => Ok((0..count).collect()),
        None => Err(Problem::malformed(format!(
            "topic {} has {count} partitions, but a request can read at most {PARTITIONS_MAX}: specify one, as in \
             ?partition=0",
            topic.name
        ))),
    }
}

pub(crate) fn unknown_partition(topic: &TopicInfo, partition: PartitionIndex) -> Problem {
    let last = topic.config.partitions.saturating_sub(1);
    Problem::new(
        axum::http::StatusCode::NOT_FOUND,
        "unknown-partition",
        format!("topic {} has no partition {partition}: its partitions are 0 to {last}", topic.name),
    )
}

/// The offsets that a position means now.
pub(crate) async fn resolve(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionIndex],
    position: Position,
    isolation: Isolation,
) -> Result<Cursor, Problem> {
    let timeline = client.timeline(topic).await?;
    let mut cursor = match position {
        Position::Offset(offset) => partitions.iter().map(|partition| (*partition, offset)).collect(),
        Position::After(cursor) => resume(client, topic, &timeline, partitions, cursor).await?,
        Position::Newest(count) => newest::find(budget, client, topic, partitions, count, isolation).await?,
        Position::First => offsets(client, topic, partitions, OffsetQuery::First).await?,
        Position::Last => ends(client, topic, partitions, isolation).await?,
        Position::AtTime(ms, by) => {
            offsets_by(client, topic, partitions, (OffsetQuery::AtTime { ms }, by), isolation).await?
        }
    };
    cursor.topic = Some(topic.id);
    cursor.history = timeline.id();
    Ok(cursor)
}

/// Returns the error for a reader whose topic was deleted and re-created.
pub(super) fn replaced(topic: &TopicName) -> Problem {
    let detail = format!("topic {topic} was deleted and re-created: start over, for example with ?from=first");
    Problem::new(axum::http::StatusCode::NOT_FOUND, "topic-deleted", detail)
}

/// The offset of each partition that a query means.
pub(super) async fn offsets(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionIndex],
    query: OffsetQuery,
) -> Result<Cursor, Problem> {
    offsets_by(client, topic, partitions, (query, TimeKind::default()), Isolation::default()).await
}

/// The end of each partition for a reader with this isolation.
pub(super) async fn ends(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionIndex],
    isolation: Isolation,
) -> Result<Cursor, Problem> {
    offsets_by(client, topic, partitions, (OffsetQuery::Last, TimeKind::default()), isolation).await
}

async fn offsets_by(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionIndex],
    query: (OffsetQuery, TimeKind),
    isolation: Isolation,
) -> Result<Cursor, Problem> {
    let asked = partitions.iter().copied().map(|partition| async move {
        Ok::<_, Problem>((partition, readable_offset(client, topic, partition, query, isolation).await?))
    });
    let found: Vec<_> = stream::iter(asked).buffered(ASKED_AT_ONCE).try_collect().await?;
    Ok(found.into_iter().collect())
}

/// Resumes from a cursor. Partitions that it does not include were added later and are read from the start.
async fn resume(
    client: &Client,
    topic: &TopicInfo,
    timeline: &Timeline,
    partitions: &[PartitionIndex],
    cursor: Cursor,
) -> Result<Cursor, Problem> {
    if cursor.topic.is_some_and(|id| id != topic.id) {
        return Err(replaced(&topic.name));
    }
    let is_lost = |partition: &PartitionIndex| {
        !timeline.contains(cursor.history, *partition, cursor.get(*partition).unwrap_or(0))
    };
    if let Some(partition) = cursor.topic.and(cursor.partitions().find(is_lost)) {
        let detail = format!(
            "topic {} was restored or recovered, and partition {partition} has lost records that this cursor has read: \
             start over, for example with ?from=first",
            topic.name
        );
        return Err(Problem::new(axum::http::StatusCode::CONFLICT, "history-changed", detail));
    }
    if let Some(other) = cursor.partitions().find(|named| !partitions.contains(named)) {
        return Err(match other < topic.config.partitions {
            true => Problem::malformed(format!(
                "the cursor {cursor} includes partition {other}, which was not requested: omit ?partition or the cursor"
            )),
            false => unknown_partition(topic, other),
        });
    }
    let new: Vec<_> = partitions.iter().copied().filter(|partition| cursor.get(*partition).is_none()).collect();
    let first = offsets(client, topic, &new, OffsetQuery::First).await?;
    let position =
        |partition: &PartitionIndex| Some((*partition, cursor.get(*partition).or_else(|| first.get(*partition))?));
    Ok(partitions.iter().filter_map(position).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_those_of_the_command_line_and_two_more() {
        let read = |text: &str| text.parse::<Position>();
        assert_eq!(read("first"), Ok(Position::First));
        assert_eq!(read("last"), Ok(Position::Last));
        assert_eq!(read("42"), Ok(Position::Offset(42)));
        for time in
            ["@1700000000", "@2023-11-14T23:13:20 01:00", "2023-11-14 22:13:20.000 UTC", "2023-11-14 23:13:20  01"]
        {
            assert_eq!(read(time), Ok(Position::AtTime(1_700_000_000_000, TimeKind::Arrival)), "{time}");
        }
        assert_eq!(read("-20"), Ok(Position::Newest(20)));
        assert_eq!(read("0.42-1.17"), Ok(Position::After([(0, 42), (1, 17)].into_iter().collect())));
        for text in ["", "-", "newest", "-1h", "0x1", "+1", "@", "18446744073709551616"] {
            assert!(read(text).is_err_and(|error| error.contains("@-1h")), "{text:?}");
        }
    }
}
