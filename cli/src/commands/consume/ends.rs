//! The offsets at which `consume` stops: the ends of the partitions at startup, or the position of `--until`.

use std::time::SystemTime;

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, ConsumedRecord, Isolation, OffsetQuery, Position, TimeKind, TopicInfo};

use super::range::{From, PARTITIONS_ASKED_MAX, Range};
use crate::context::Context;
use crate::error::Failure;
use crate::moment;

/// The end of the read in each partition.
pub(super) struct Ends<'a> {
    client: &'a Client,
    topic: &'a TopicInfo,
    by: TimeKind,
    pub(super) isolation: Isolation,
    /// The `end` of each range is the first offset that is not printed.
    pub(super) ranges: Vec<Range>,
    /// If present, all records with these timestamps are printed, wherever they are, and no others.
    pub(super) window: Option<std::ops::Range<i64>>,
    /// A time in the future. Its offsets can be looked up only once it has passed.
    awaited_ms: Option<i64>,
}

impl<'a> Ends<'a> {
    /// Starts with the ends of `ranges`.
    pub(super) fn new(
        client: &'a Client,
        topic: &'a TopicInfo,
        by: TimeKind,
        isolation: Isolation,
        ranges: Vec<Range>,
    ) -> Self {
        Self { client, topic, by, isolation, ranges, window: None, awaited_ms: None }
    }

    /// Moves the ends to a position. Only with `follow` can they lie beyond the existing records.
    pub(super) async fn move_to(&mut self, until: From, follow: bool) -> Result<(), Failure> {
        if follow && matches!(until, From::Offset(_) | From::AtTime(_)) {
            self.ranges.iter_mut().for_each(|range| range.end = u64::MAX);
        }
        match until {
            From::AtTime(ms) if follow && moment::ahead(ms, SystemTime::now()).is_some() => self.awaited_ms = Some(ms),
            _ => self.lower_to(until).await?,
        }
        Ok(())
    }

    /// Lowers the ends if the awaited time has come. Call it before printing the polled records.
    pub(super) async fn update(&mut self, context: &Context, polled: &[ConsumedRecord]) -> Result<(), Failure> {
        let Some(ms) = self.awaited_ms else { return Ok(()) };
        let is_late = |consumed: &&ConsumedRecord| self.by == TimeKind::Timestamp && consumed.record.timestamp_ms >= ms;
        if let Some(late) = polled.iter().find(is_late).filter(|_| self.window.is_none()) {
            let of_partition = self.ranges.iter_mut().filter(|range| range.partition == late.partition);
            of_partition.for_each(|range| range.end = range.end.min(late.offset));
        }
        if moment::ahead(ms, SystemTime::now()).is_none() {
            self.awaited_ms = None;
            context.renewed().within("fetching the offsets", self.lower_to(From::AtTime(ms))).await?;
        }
        Ok(())
    }

    /// Returns the end in a partition. Partitions that were added after the start are not read.
    pub(super) fn of(&self, partition: u32) -> u64 {
        self.ranges.iter().find(|range| range.partition == partition).map_or(0, |range| range.end)
    }

    /// Returns true if a record is to be printed.
    pub(super) fn include(&self, consumed: &ConsumedRecord) -> bool {
        consumed.offset < self.of(consumed.partition)
            && self.window.as_ref().is_none_or(|window| window.contains(&consumed.record.timestamp_ms))
    }

    async fn lower_to(&mut self, until: From) -> Result<(), Failure> {
        let Self { client, topic, by, isolation, .. } = *self;
        let partitions: Vec<u32> = self.ranges.iter().map(|range| range.partition).collect();
        let positions = until.positions(client, topic, &partitions, isolation).await?;
        let has_window = self.window.is_some();
        let offsets = stream::iter(positions).map(|(partition, position)| async move {
            match position {
                Position::First => Ok(0),
                Position::Offset(offset) => Ok(offset),
                Position::AtTime { .. } if has_window => client.offset(&topic.name, partition, OffsetQuery::Last).await,
                Position::AtTime { ms } => {
                    client.offset_by(&topic.name, partition, OffsetQuery::AtTime { ms }, by).await
                }
                Position::Last | Position::Ago(_) => Ok(u64::MAX),
            }
        });
        let offsets: Vec<u64> = offsets.buffered(PARTITIONS_ASKED_MAX).try_collect().await?;
        for (range, offset) in self.ranges.iter_mut().zip(offsets) {
            range.end = range.end.min(offset);
        }
        Ok(())
    }
}
