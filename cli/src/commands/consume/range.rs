//! The partitions to read, and their start and end offsets.

use std::str::FromStr;
use std::time::SystemTime;

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, Isolation, OffsetQuery, Position, TopicInfo};
use quorate_cluster_config::TopicName;

use super::newest;
use crate::error::Failure;
use crate::moment;
use crate::output::count;

/// The maximum number of concurrent offset requests.
pub(super) const PARTITIONS_ASKED_MAX: usize = 64;

/// A position in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum From {
    First,
    Last,
    Offset(u64),
    /// Milliseconds since 1970.
    AtTime(i64),
    /// This many records before the end, in all selected partitions together.
    Newest(u64),
}

impl FromStr for From {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(time) = moment::position(text, SystemTime::now()) {
            return time.map(Self::AtTime);
        }
        let read = match (text, text.strip_prefix('-')) {
            ("first", _) => Some(Self::First),
            ("last", _) => Some(Self::Last),
            (_, Some(count)) if !count.starts_with('+') => count.parse().ok().map(Self::Newest),
            _ => text.parse().ok().map(Self::Offset),
        };
        read.ok_or_else(|| {
            format!("expected first, last, an offset, -20 for the last 20 records, or {}", moment::EXAMPLES)
        })
    }
}

impl From {
    pub(crate) fn is_time(self) -> bool {
        matches!(self, Self::AtTime(_))
    }

    /// Returns the SDK's position for each partition. Only `-N` differs between partitions, and needs requests.
    pub(crate) async fn positions(
        self,
        client: &Client,
        topic: &TopicInfo,
        partitions: &[u32],
        isolation: Isolation,
    ) -> Result<Vec<(u32, Position)>, Failure> {
        let Self::Newest(count) = self else {
            return Ok(partitions.iter().map(|&partition| (partition, self.into())).collect());
        };
        let offsets = newest::find(client, topic, partitions, count, isolation).await?;
        Ok(offsets.into_iter().map(|(partition, offset)| (partition, Position::Offset(offset))).collect())
    }
}

/// `-N` becomes the end, from which the caller moves back to [`From::positions`].
impl std::convert::From<From> for Position {
    fn from(from: From) -> Self {
        match from {
            From::First => Self::First,
            From::Last | From::Newest(_) => Self::Last,
            From::Offset(offset) => Self::Offset(offset),
            From::AtTime(ms) => Self::AtTime { ms },
        }
    }
}

/// The offsets that a partition held when the command began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) partition: u32,
    /// The first retained offset.
    pub(crate) start: u64,
    /// The end for this reader: the last stable offset, unless it reads uncommitted records.
    pub(crate) end: u64,
    pub(super) high_watermark: u64,
}

/// The partitions in `asked`, sorted and without duplicates, or all partitions if it is empty.
pub(crate) fn partitions(info: &TopicInfo, asked: &[u32]) -> Result<Vec<u32>, Failure> {
    if asked.is_empty() {
        return Ok((0..info.config.partitions).collect());
    }
    if let Some(unknown) = asked.iter().find(|&&partition| partition >= info.config.partitions) {
        return Err(Failure::message(format!(
            "topic {} has no partition {unknown}, it has {} numbered from 0, correct --partition",
            info.name,
            count(info.config.partitions.into(), "partition")
        )));
    }
    let mut partitions = asked.to_vec();
    partitions.sort_unstable();
    partitions.dedup();
    Ok(partitions)
}

/// Asks the leaders for the first offset and the end of each partition.
pub(crate) async fn ranges(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[u32],
    isolation: Isolation,
) -> Result<Vec<Range>, Failure> {
    let ranges = partitions.iter().map(|&partition| async move {
        let start = client.offset(&topic.name, partition, OffsetQuery::First).await?;
        let ends = client.partition_transactions(&topic.name, partition).await?;
        let end = if isolation == Isolation::Committed { ends.last_stable_offset } else { ends.end_offset };
        Ok(Range { partition, start, end, high_watermark: ends.end_offset })
    });
    stream::iter(ranges).buffered(PARTITIONS_ASKED_MAX).try_collect().await
}

/// Checks that every partition holds the offset to begin at. The end of a partition is allowed: the next record goes
/// there.
pub(super) fn check(topic: &TopicName, ranges: &[Range], from: From) -> Result<(), Failure> {
    let From::Offset(offset) = from else { return Ok(()) };
    let Some(outside) = ranges.iter().find(|range| !(range.start..=range.high_watermark).contains(&offset)) else {
        return Ok(());
    };
    let Range { partition, start, high_watermark: end, .. } = outside;
    let why = if offset > *end {
        format!("beyond its end offset {end}")
    } else {
        format!("below its log start offset {start}")
    };
    Err(Failure::message(format!(
        "cannot read partition {partition} of topic {topic} from offset {offset}, which is {why}, use --from first, \
         --from last or an offset between {start} and {end}"
    )))
}

/// Returns a note about the records that open transactions hold back, if there are any.
pub(crate) fn held_back(topic: &TopicName, ranges: &[Range]) -> Option<String> {
    let mut held = ranges.iter().filter(|range| range.end < range.high_watermark);
    let Range { partition, end, .. } = held.next()?;
    let others = match held.count() {
        0 => String::new(),
        others => format!(" and {}", count(others as u64, "other partition")),
    };
    Some(format!(
        "an open transaction holds back partition {partition} from offset {end}{others}, see `quorate topic describe \
         {topic}` or add --uncommitted"
    ))
}

/// Removes and returns the ranges that have no records left after the consumer's position.
pub(super) fn take_read(ranges: &mut Vec<Range>, position: impl Fn(u32) -> Option<u64>) -> Vec<Range> {
    ranges.extract_if(.., |range| position(range.partition).is_none_or(|position| position >= range.end)).collect()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const RANGES: [Range; 2] = [
        Range { partition: 0, start: 10, end: 20, high_watermark: 20 },
        Range { partition: 1, start: 0, end: 15, high_watermark: 15 },
    ];

    fn checked(from: From) -> Result<(), String> {
        let topic = TopicName::parse("orders").unwrap();
        check(&topic, &RANGES, from).map_err(|failure| failure.to_string())
    }

    #[test]
    fn first_last_offsets_and_times_are_read() {
        let parsed = ["first", "last", "42", "@42"].map(|text| text.parse::<From>());
        assert_eq!(parsed, [Ok(From::First), Ok(From::Last), Ok(From::Offset(42)), Ok(From::AtTime(42))]);
        assert_eq!("-20".parse(), Ok(From::Newest(20)));
        assert_eq!("1970-01-02".parse(), Ok(From::AtTime(86_400_000)));
        for text in ["-1h", "--1", "-+1", "newest", "@", "@newest", "42@", ""] {
            assert!(text.parse::<From>().is_err_and(|error| error.contains("@-1h")), "{text:?}");
        }
    }

    #[test]
    fn an_offset_must_lie_in_every_partition() {
        assert_eq!(checked(From::Offset(10)), Ok(()));
        assert_eq!(checked(From::Offset(15)), Ok(()));
        assert_eq!(checked(From::First), Ok(()));
        assert_eq!(
            checked(From::Offset(16)).unwrap_err(),
            "cannot read partition 1 of topic orders from offset 16, which is beyond its end offset 15, use --from \
             first, --from last or an offset between 0 and 15"
        );
        assert!(checked(From::Offset(9)).unwrap_err().contains("below its log start offset 10"));
    }

    #[test]
    fn only_what_lies_before_the_end_is_waited_for() {
        let unread = |positions: [u64; 2]| {
            let position = |partition| positions.get(partition as usize).copied();
            let mut ranges = RANGES.to_vec();
            take_read(&mut ranges, position);
            ranges.iter().map(|range| range.partition).collect::<Vec<_>>()
        };
        assert_eq!(unread([10, 0]), [0, 1]);
        assert_eq!(unread([15, 15]), [0]);
        assert_eq!(unread([20, 15]), [0; 0]);
    }
}
