//! Runs transactions with the SDK.

use std::time::Duration;

use quorate::{
    Client, GroupConsumer, Name, Position, TopicName, Transaction, TransactionError, TransactionalProducer, Written,
};
use tokio::time::{sleep, timeout};

use super::{GIVE_UP_AFTER, Range, STALL, Script, Step, Transactor, group_of, readers::read, transaction_timeout};
use crate::{
    chaos::{
        cluster::{ROUND_TRIP, connect},
        workload::{Process, TIMEOUT, consumers},
    },
    history::{ClientKind, Ending},
};

/// The shortest timeout that suits the distance between nodes. At the longest supported one, this is the default.
const TIMEOUT_ROUND_TRIPS: u32 = 33;
const SESSION_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_WAIT: Duration = Duration::from_millis(200);
/// The maximum number of polls in a transaction. Each returns records of one partition.
const POLLS_MAX: usize = 4;

pub(super) struct SdkClient {
    process: Process,
    client: Client,
    topic: TopicName,
    current: Option<(TransactionalProducer, GroupConsumer)>,
}

impl SdkClient {
    pub(super) async fn new(process: Process, topic: TopicName) -> Result<Self, String> {
        let timeout = TIMEOUT.max(ROUND_TRIP.get().copied().unwrap_or_default() * TIMEOUT_ROUND_TRIPS);
        Ok(Self { client: connect(&process.servers, timeout).await?, process, topic, current: None })
    }
}

impl Transactor for SdkClient {
    async fn init(&mut self, id: String) -> Result<(), String> {
        // The new producer finds what the old one has left open.
        let producer = self.client.transactional(&id).timeout(transaction_timeout()).build().await;
        let producer = producer.map_err(|error| error.to_string())?;
        self.current = None;
        let group = Name::parse(group_of(ClientKind::Quorate)).map_err(|error| error.to_string())?;
        let builder = self.client.group_consumer(&group, [self.topic.clone()]).from(Position::First);
        let member = builder.session_timeout(SESSION_TIMEOUT).transactional(&producer).build().await;
        self.current = Some((producer, member.map_err(|error| error.to_string())?));
        Ok(())
    }

    async fn transact(&mut self, script: &mut Script) -> (Ending, bool) {
        let Self { process, topic, current, .. } = self;
        let Some((producer, member)) = current else { return (Ending::Aborted("no producer".to_owned()), false) };
        let mut transaction = producer.begin();
        if let Err(error) = steps(process, topic, script, &mut transaction, member).await {
            return (Ending::Aborted(error.to_string()), !matches!(error, TransactionError::Fenced(_)));
        }
        if script.is_abandoned {
            return (Ending::Aborted("dropped".to_owned()), true);
        }
        if !script.reach_end().await {
            return (Ending::Aborted("on purpose".to_owned()), transaction.abort().await.is_ok());
        }
        let commit = async {
            match transaction.commit().await {
                Err(TransactionError::Unknown(commit)) => commit.retry().await,
                result => result,
            }
        };
        let result = if script.gives_up() { timeout(GIVE_UP_AFTER, commit).await.ok() } else { Some(commit.await) };
        match result {
            Some(Ok(written)) => {
                note_offsets(script, &written);
                (Ending::Committed, true)
            }
            Some(Err(error)) if error.has_no_side_effects() => {
                (Ending::Rejected(error.to_string()), !matches!(error, TransactionError::Fenced(_)))
            }
            // The member has to cope with a transaction that may still commit.
            Some(Err(error)) => (Ending::Unknown(error.to_string()), !matches!(error, TransactionError::Fenced(_))),
            None => (Ending::Unknown("given up".to_owned()), false),
        }
    }
}

/// Takes all steps before the end.
async fn steps(
    process: &Process,
    topic: &TopicName,
    script: &mut Script,
    transaction: &mut Transaction<'_>,
    member: &mut GroupConsumer,
) -> Result<(), TransactionError> {
    for step in script.steps.clone() {
        match step {
            Step::Send(index) => transaction.send_to(topic, index, script.record(index)).await?,
            Step::Poll => poll(process, script, member).await,
            Step::CommitPositions => transaction.commit_positions(member).await?,
            Step::Stall => sleep(STALL).await,
            Step::Wait(time) => sleep(time).await,
        }
    }
    Ok(())
}

async fn poll(process: &Process, script: &mut Script, member: &mut GroupConsumer) {
    for at in 0..POLLS_MAX {
        let polled = member.poll(if at == 0 { POLL_WAIT } else { Duration::ZERO }).await;
        let records = polled.inspect_err(|error| consumers::note_of_member(process, error)).unwrap_or_default();
        for records in records.chunk_by(|one, other| one.id() == other.id()) {
            let mut range = Range::new(process, records[0].id().index, true, records[0].offset);
            range.reads.extend(records.iter().map(read));
            range.position = records[records.len() - 1].offset + 1;
            script.process(range);
        }
    }
}

/// The SDK reports the first and the last offset in each partition.
fn note_offsets(script: &mut Script, written: &[Written]) {
    for written in written {
        let mut writes = script.writes.iter_mut().filter(|write| write.index == written.partition);
        writes.next().into_iter().for_each(|write| write.offset = Some(written.first_offset));
        writes.next_back().into_iter().for_each(|write| write.offset = Some(written.last_offset));
    }
}
