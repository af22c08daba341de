//! `quorate consume --group`: reads as a member of a consumer group, and commits the records it has printed.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::{Client, CommitMode, ErrorCode, GroupConsumer, Name, PartitionId, ServeFrom, TimeKind, TopicInfo};

use super::commits;
use super::ends::Ends;
use super::range::From;
use super::writer::RecordWriter;
use crate::closed_pipe;
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::interrupt::interrupted;

/// The timeout of a single poll, and the interval for checking the offsets committed by other members.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The parameters of a group read.
pub(super) struct GroupRead<'a> {
    pub(super) group: &'a Name,
    pub(super) topic: &'a TopicInfo,
    pub(super) from: From,
    pub(super) by: TimeKind,
    pub(super) serve_from: ServeFrom,
    /// Wait for more records at the end.
    pub(super) follow: bool,
    /// True if `ends` do not apply.
    pub(super) is_endless: bool,
    pub(super) ends: Ends<'a>,
}

impl GroupRead<'_> {
    /// Prints the records that this member receives. Returns after `--count` records, or once the group has read all
    /// records before the ends.
    pub(super) async fn run(
        mut self,
        context: &Context,
        client: &Client,
        writer: &mut RecordWriter,
    ) -> Result<(), Failure> {
        context.within("fetching the offsets", commits::check(client, self.group, self.topic)).await?;
        let builder = client.group_consumer(self.group, [self.topic.name.clone()]).isolation(self.ends.isolation);
        let builder =
            builder.from(self.from.into()).seek_by(self.by).serve_from(self.serve_from).commit_mode(CommitMode::Manual);
        let mut member = context.within("joining the group", builder.build()).await?;
        let read = tokio::select! {
            biased;
            interrupted = interrupted() => interrupted,
            closed = closed_pipe::wait() => Err(closed),
            read = self.read(context, client, &mut member, writer) => read,
        };
        // Records printed just before Ctrl-C may not be committed yet. The group then reads them again.
        let flushed = writer.flush();
        let closed = member.close().await;
        read.and(flushed)?;
        Ok(closed?)
    }

    async fn read(
        &mut self,
        context: &Context,
        client: &Client,
        member: &mut GroupConsumer,
        writer: &mut RecordWriter,
    ) -> Result<(), Failure> {
        let is_endless = self.is_endless;
        let mut idle = Duration::ZERO;
        while !writer.is_full() {
            let mut before = positions(member);
            let epoch = member.epoch();
            let records = match member.poll(POLL_INTERVAL).await {
                Ok(records) => records,
                Err(error) => {
                    self.skip_unreadable(error, member, writer).await?;
                    idle = Duration::ZERO;
                    continue;
                }
            };
            self.ends.update(context, &records).await?;
            let end = |id: PartitionId| if is_endless { u64::MAX } else { self.ends.of(id.index) };
            writer.look_up(client, &records).await?;
            let mut unwritten = None;
            for record in &records {
                if writer.is_full() || record.offset >= end(record.id()) {
                    unwritten = Some(record);
                    break;
                }
                writer.write(record)?;
            }
            // Positions also advance across gaps. Unless that is committed, the group never reaches the end.
            if member.epoch() != epoch {
                // Another member may have advanced a partition meanwhile.
                before.clear();
            }
            if let Some(first) = records.first() {
                let start = before.entry(first.id()).or_insert(first.offset);
                *start = first.offset.min(*start);
            }
            let advanced = before.into_iter().filter_map(|(id, before)| {
                let stop = unwritten.filter(|record| record.id() == id).map(|record| record.offset);
                let offset = stop.or(member.position(id)).filter(|offset| *offset > before)?.min(end(id));
                (offset > before).then_some((id, offset))
            });
            let reached: Vec<_> = advanced.collect();
            // Later records are left to the next member. Otherwise the command would never exit while producers write.
            if let Some(last) =
                records.last().filter(|last| !is_endless && last.offset + 1 >= self.ends.of(last.partition))
            {
                member.pause(last.id())?;
            }
            // Print, then commit, and only then poll again: a poll may hand the partition over to another member.
            writer.flush()?;
            if !reached.is_empty() {
                commit(member, &reached).await?;
                idle = Duration::ZERO;
                continue;
            }
            if !is_endless && self.is_read(client, member).await? {
                return Ok(());
            }
            if self.follow {
                continue;
            }
            // Counts polling time, not wall-clock time, so that time spent suspended is excluded. A poll that returned
            // only records past the end did not wait.
            if records.is_empty() {
                idle += POLL_INTERVAL;
            }
            if idle >= context.timeout() {
                let why = if is_endless {
                    "the topic has fewer records than --count requests"
                } else {
                    "other members may be slow"
                };
                return Err(Failure::message(format!(
                    "no records received for {}, {why}, check `quorate group describe {}` or add --follow to wait",
                    humantime::format_duration(context.timeout()),
                    crate::commands::group::last_argument(self.group)
                )));
            }
        }
        Ok(())
    }

    /// Handles the `error` of a poll. Succeeds if unreadable records caused it, and they are skipped or lie past the
    /// end.
    async fn skip_unreadable(
        &self,
        error: quorate::Error,
        member: &mut GroupConsumer,
        writer: &mut RecordWriter,
    ) -> Result<(), Failure> {
        let Some(found) = member.unreadable().cloned() else {
            return Err(commits::explain(error, member, self.group, &self.topic.name));
        };
        let end = if self.is_endless { u64::MAX } else { self.ends.of(found.partition.index) };
        if found.offsets.start < end {
            writer.report_skip(&found)?;
            member.skip_unreadable();
            commit(member, &[(found.partition, found.offsets.end)]).await?;
        }
        if found.offsets.end >= end {
            member.pause(found.partition)?;
        }
        Ok(())
    }

    /// Returns true if the group has read all records before the ends.
    async fn is_read(&self, client: &Client, member: &GroupConsumer) -> Result<bool, Failure> {
        let info = client.group(self.group).await?;
        let committed: BTreeMap<PartitionId, u64> =
            info.committed.iter().map(|(id, committed)| (*id, committed.offset)).collect();
        Ok(self.ends.ranges.iter().all(|range| {
            let id = PartitionId { topic: self.topic.id, index: range.partition };
            let position = member.position(id).max(committed.get(&id).copied());
            range.start >= range.end || position.is_some_and(|position| position >= range.end)
        }))
    }
}

/// Returns the position in each assigned partition.
fn positions(member: &GroupConsumer) -> BTreeMap<PartitionId, u64> {
    member.assignment().into_iter().filter_map(|id| Some((id, member.position(id)?))).collect()
}

/// Commits the printed records. If the group has evicted this member, for example after a long suspension, the member
/// rejoins.
async fn commit(member: &mut GroupConsumer, printed: &[(PartitionId, u64)]) -> Result<(), Failure> {
    match member.commit_offsets(printed).await {
        Err(error) if matches!(error.code(), Some(ErrorCode::UnknownMember | ErrorCode::MemberFenced)) => {
            warn(
                "this member was removed from the group because its session timed out; it is rejoining, and the most \
                 recently printed records may be printed again, here or by another member",
            );
            Ok(())
        }
        committed => Ok(committed?),
    }
}
