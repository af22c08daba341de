//! `quorate consume --group`: reads as a member of a consumer group, and commits the records it has printed.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::{Client, CommitMode, ErrorCode, GroupConsumer, Name, PartitionId, ServeFrom, TopicInfo};

use super::range::{From, Range};
use super::writer::RecordWriter;
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::interrupt::interrupted;
use crate::closed_pipe;

/// How long one poll waits, and how often the offsets committed by other members are checked.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// What to read, and how.
pub(super) struct GroupRead<'a> {
    pub(super) group: &'a Name,
    pub(super) topic: &'a TopicInfo,
    pub(super) from: From,
    pub(super) serve_from: ServeFrom,
    /// Wait for more records at the end.
    pub(super) follow: bool,
    /// The offsets that each partition held when the command began.
    pub(super) ranges: Vec<Range>,
}

impl GroupRead<'_> {
    /// Prints the records that this member receives. Ends after `--count` records, or once the group has read everything that
    /// was there when the command began. With `follow` it never ends.
    pub(super) async fn run(
        self,
        context: &Context,
        client: &Client,
        writer: &mut RecordWriter,
    ) -> Result<(), Failure> {
        let builder = client.group_consumer(self.group, [self.topic.name.clone()]);
        let builder = builder.from(self.from.into()).serve_from(self.serve_from).commit_mode(CommitMode::Manual);
        let mut member = context.within("joining the group", builder.build()).await?;
        let read = tokio::select! {
            biased;
            interrupted = interrupted() => interrupted,
            closed = closed_pipe::gone() => Err(closed),
            read = self.read(context, client, &mut member, writer) => read,
        };
        // Records printed just before Ctrl-C may not be committed yet. The group then reads them again.
        let flushed = writer.flush();
        let closed = member.close().await;
        read.and(flushed)?;
        Ok(closed?)
    }

    async fn read(
        &self,
        context: &Context,
        client: &Client,
        member: &mut GroupConsumer,
        writer: &mut RecordWriter,
    ) -> Result<(), Failure> {
        let counts = writer.is_limited();
        let is_endless = counts || self.follow;
        let mut idle = Duration::ZERO;
        while !writer.is_full() {
            let records = member.poll(LOOK_INTERVAL).await?;
            let mut written = None;
            for record in &records {
                if !writer.is_full() && (is_endless || record.offset < self.end(record.partition)) {
                    writer.write(record)?;
                    written = Some((record.id(), record.offset + 1));
                }
            }
            // Later records are left to the next member. Otherwise the command would never end while producers write.
            if let Some(last) = records.last().filter(|last| !is_endless && last.offset + 1 >= self.end(last.partition))
            {
                member.pause(last.id())?;
            }
            // Print, then commit, and only then poll again: a poll may hand the partition over to another member.
            writer.flush()?;
            if let Some(written) = written {
                commit(member, written).await?;
                idle = Duration::ZERO;
                continue;
            }
            if self.follow {
                continue;
            }
            if !counts && self.is_read(client, member).await? {
                return Ok(());
            }
            // Counts the time of polls, not the clock: time in which the program was suspended does not count. A poll that returned
            // records that are too new has not waited.
            if records.is_empty() {
                idle += LOOK_INTERVAL;
            }
            if idle >= context.timeout() {
                let why =
                    if counts { "fewer records are there than --count asks for" } else { "other members may be slow" };
                return Err(Failure::message(format!(
                    "nothing came for {}, {why}, look at `quorate group describe {}` or add --follow to wait",
                    humantime::format_duration(context.timeout()),
                    self.group
                )));
            }
        }
        Ok(())
    }

    /// The end of the partition when the command began.
    fn end(&self, partition: u32) -> u64 {
        self.ranges.iter().find(|range| range.partition == partition).map_or(0, |range| range.end)
    }

    /// Whether the group has read everything that was there when the command began.
    async fn is_read(&self, client: &Client, member: &GroupConsumer) -> Result<bool, Failure> {
        let info = client.group(self.group).await?;
        let committed: BTreeMap<PartitionId, u64> =
            info.committed.iter().map(|(id, committed)| (*id, committed.offset)).collect();
        Ok(self.ranges.iter().all(|range| {
            let id = PartitionId { topic: self.topic.id, index: range.partition };
            let position = member.position(id).max(committed.get(&id).copied());
            range.start == range.end || position.is_some_and(|position| position >= range.end)
        }))
    }
}

/// Commits the printed records. If the group has removed this member, after a long suspension say, the member joins again.
async fn commit(member: &mut GroupConsumer, printed: (PartitionId, u64)) -> Result<(), Failure> {
    match member.commit_offsets(&[printed]).await {
        Err(error) if matches!(error.code(), Some(ErrorCode::UnknownMember | ErrorCode::MemberFenced)) => {
            warn(
                "the group has removed this member because it did not hear from it in time; the member joins again, and the records \
                 printed last may be printed again, here or by another member",
            );
            Ok(())
        }
        committed => Ok(committed?),
    }
}
