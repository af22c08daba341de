//! Members of a consumer group that join, commit, leave and crash.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use kafka_protocol::{
    ResponseError::{FencedInstanceId, IllegalGeneration, MemberIdRequired, RebalanceInProgress, UnknownMemberId},
    protocol::StrBytes,
};
use quorate_faulty_vfs::SplitMix64;
use tokio::time::{Instant, sleep};

use super::{super::GROUP, BACKOFF, error::Error, membership::Membership, reader::Reader, report};
use crate::{
    chaos::workload::Process,
    history::{Call, Outcome, PartitionKey},
};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest and longest life of a member, in milliseconds.
const LIFE_MS: Range<u64> = 5_000..30_000;
/// A member commits before one in this many heartbeats.
const COMMIT_ONCE_IN: u64 = 2;

/// Runs members one after the other, each with a new number.
pub(super) async fn run(mut process: Process, place: u32) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    while !process.is_stopped() {
        let life = Duration::from_millis(LIFE_MS.start + random.below(LIFE_MS.end - LIFE_MS.start));
        // A static member never leaves the group. The next one may come back in its place.
        let instance_id = random.chance(1, 3).then(|| format!("member-{place}"));
        let crashes = instance_id.is_some() || random.chance(1, 3);
        let mut member = Member::new(&process, instance_id);
        let ended = tokio::select! {
            biased;
            _ = process.stopped.changed() => None,
            () = sleep(life) => None,
            error = member.live(&mut random) => Some(error),
        };
        let result = match ended {
            // A delayed join of an earlier member with the same instance ID has replaced this one.
            Some(Error::Response(FencedInstanceId)) => Ok(()),
            Some(error) => Err(error),
            None if crashes => Ok(()),
            None => member.close().await,
        };
        process.recorder.give_up(process.number);
        if result.is_err() {
            return report(&process, "group member", result);
        }
        process.number += 1;
    }
}

enum State {
    Joining,
    /// The committed offsets of these partitions are still to be fetched.
    Assigned(Vec<PartitionKey>),
    Reading,
}

struct Member {
    process: Process,
    membership: Membership,
    reader: Reader,
    state: State,
    /// The next offset of each partition of which records were read since the last commit.
    uncommitted: BTreeMap<PartitionKey, u64>,
}

impl Member {
    fn new(process: &Process, instance_id: Option<String>) -> Self {
        let membership = Membership::new(process, instance_id);
        let reader = Reader::new(process);
        Self { process: process.clone(), membership, reader, state: State::Joining, uncommitted: BTreeMap::new() }
    }

    /// Reads as a member of the group until there is a fatal error.
    async fn live(&mut self, random: &mut SplitMix64) -> Error {
        loop {
            let Err(error) = self.step(random).await else { continue };
            if let Err(fatal) = self.recover(error) {
                return fatal;
            }
            sleep(BACKOFF).await;
        }
    }

    async fn step(&mut self, random: &mut SplitMix64) -> Result<(), Error> {
        if self.membership.coordinator.is_empty() {
            self.membership.find_coordinator(&self.reader.router.any_broker()).await?;
        }
        match &self.state {
            State::Joining => {
                let assigned = self.membership.join().await?;
                let Process { number, recorder, .. } = &self.process;
                for partition in &assigned {
                    recorder.record(*number, *partition, recorder.now_ns(), Call::Assigned { group: GROUP.number });
                }
                self.state = State::Assigned(assigned);
            }
            State::Assigned(partitions) => {
                self.reader.assign(self.membership.committed(partitions).await?);
                self.state = State::Reading;
            }
            State::Reading => {
                let heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
                while Instant::now() < heartbeat_at {
                    self.uncommitted.extend(self.reader.poll().await?);
                }
                if random.chance(1, COMMIT_ONCE_IN) {
                    self.commit().await?;
                }
                self.membership.heartbeat().await?;
            }
        }
        Ok(())
    }

    /// Prepares the next step after an error. Fails if the error is fatal.
    fn recover(&mut self, error: Error) -> Result<(), Error> {
        match error {
            Error::Response(RebalanceInProgress | IllegalGeneration | MemberIdRequired) => {}
            Error::Response(UnknownMemberId) => self.membership.member_id = StrBytes::new(),
            error => {
                self.membership.coordinator.clear();
                return error.retriable();
            }
        }
        self.state = State::Joining;
        self.uncommitted.clear();
        Ok(())
    }

    async fn commit(&mut self) -> Result<(), Error> {
        if self.uncommitted.is_empty() {
            return Ok(());
        }
        let Process { number, recorder, .. } = &self.process;
        let call = |offset, outcome| Call::Commit { group: GROUP.number, offset, outcome };
        let begin = |(partition, offset): (&PartitionKey, &u64)| {
            (recorder.begin(*number, *partition, call(*offset, Outcome::unseen())), *offset)
        };
        let begun: Vec<_> = self.uncommitted.iter().map(begin).collect();
        let result = self.membership.commit(&self.uncommitted).await;
        let outcome = match &result {
            Ok(()) => Outcome::Ok(()),
            Err(Error::Response(
                error @ (RebalanceInProgress | IllegalGeneration | UnknownMemberId | FencedInstanceId),
            )) => Outcome::Fail(error.to_string()),
            Err(error) => Outcome::Info(error.to_string()),
        };
        for (begun, offset) in begun {
            recorder.end(begun, call(offset, outcome.clone()));
        }
        result.map(|()| self.uncommitted.clear())
    }

    /// Tries once to commit and to leave the group.
    async fn close(&mut self) -> Result<(), Error> {
        if self.membership.coordinator.is_empty() || self.membership.member_id.is_empty() {
            return Ok(());
        }
        let closed = async {
            self.commit().await?;
            self.membership.leave().await
        };
        closed.await.or_else(|error| self.recover(error))
    }
}
