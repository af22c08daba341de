//! Members of a consumer group that join, leave and crash, and a reader of the group's committed offsets.

use std::{collections::HashMap, ops::Range, sync::Arc, time::Duration};

use quorate::{
    Client, CommitMode, ConsumedRecord, ErrorCode, GroupConsumer, Name, PartitionId, Position, RebalanceEvent, TopicId,
};
use quorate_faulty_vfs::SplitMix64;
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{MissedTickBehavior, interval, timeout},
};

use super::{
    Process, TIMEOUT,
    consumers::{self, Overtaken},
    crashable::CrashableClient,
};
use crate::{
    chaos::{
        cluster::{connect, partitions, topic_name},
        options::TOPICS,
    },
    history::{Call, Outcome, PartitionKey, Read},
};

/// A group of the run.
#[derive(Clone, Copy, Debug)]
pub(in crate::chaos) struct Group {
    pub(super) name: &'static str,
    /// Its number in the history.
    pub(super) number: u32,
}

/// The group of Quorate's own clients.
pub(in crate::chaos) const GROUP: Group = Group { name: "auditors", number: 0 };
const SESSION_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_WAIT: Duration = Duration::from_millis(200);
const ERROR_PAUSE: Duration = Duration::from_millis(50);
/// The shortest and longest life of a member, in milliseconds.
const LIFE_MS: Range<u64> = 2_000..10_000;
/// The time limit for leaving, which includes a last commit.
const LEAVE_MAX: Duration = Duration::from_secs(5);
/// A member with manual commits commits after one in this many polls.
const COMMIT_ONCE_IN: u64 = 4;
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The numbers of the run's topics, by id.
type Topics = Arc<HashMap<TopicId, u32>>;

async fn topics(client: &Client) -> Result<Topics, String> {
    let mut topics = HashMap::new();
    for number in 0..TOPICS.len() as u32 {
        let info = client.topic(&topic_name(number)?).await.map_err(|error| error.to_string())?;
        topics.insert(info.id, number);
    }
    Ok(Arc::new(topics))
}

impl Group {
    fn parse(self) -> Result<Name, String> {
        Name::parse(self.name).map_err(|error| error.to_string())
    }
}

fn key(topics: &Topics, partition: PartitionId) -> Option<PartitionKey> {
    Some(PartitionKey { topic: *topics.get(&partition.topic)?, index: partition.index })
}

/// Returns true if the group has read and committed everything.
///
/// # Errors
/// How far the group is behind, or that its lag is unknown.
pub(in crate::chaos) async fn is_at_end(client: &Client, group: Group) -> Result<(), String> {
    let info = client.group(&group.parse()?).await.map_err(|error| error.to_string())?;
    let lag = client.group_lag(&info, TIMEOUT).await;
    let topics = topics(client).await?;
    let of_run: HashMap<PartitionKey, u64> =
        lag.iter().filter_map(|(id, lag)| Some((key(&topics, *id)?, lag.records))).collect();
    for partition in partitions() {
        match of_run.get(&partition) {
            Some(0) => {}
            Some(behind) => return Err(format!("{partition}: {behind} records are not committed by {}", group.name)),
            None => return Err(format!("the committed offset of {} for {partition} is unknown", group.name)),
        }
    }
    Ok(())
}

/// Runs members one after the other, each with a new number. Each leaves or crashes after some time.
pub(super) async fn start(process: Process) -> Result<JoinHandle<()>, String> {
    let topics = topics(&connect(&process.servers, TIMEOUT).await?).await?;
    Ok(tokio::spawn(async move {
        let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
        let mut stopped = process.stopped.clone();
        for number in process.number.. {
            let process = Process { number, ..process.clone() };
            let mode = match random.below(3) {
                0 => CommitMode::AfterProcessing,
                1 => CommitMode::Interval(Duration::from_millis(300)),
                _ => CommitMode::Manual,
            };
            let life = Duration::from_millis(LIFE_MS.start + random.below(LIFE_MS.end - LIFE_MS.start));
            let leaves = random.chance(1, 2);
            let (leave, leaving) = watch::channel(false);
            let (done, mut left) = watch::channel(());
            let running = {
                let process = process.clone();
                let topics = Arc::clone(&topics);
                CrashableClient::run(async move {
                    member(&process, &topics, mode, leaving).await;
                    drop(done);
                })
            };
            let ended = timeout(life, stopped.changed()).await;
            if leaves || ended.is_ok() {
                leave.send_replace(true);
                let _ = timeout(LEAVE_MAX, async { while left.changed().await.is_ok() {} }).await;
            }
            match running {
                Ok(running) => running.kill().await,
                Err(error) => process.defects.add(format!("a client cannot be started: {error}")),
            }
            if ended.is_ok() {
                return;
            }
        }
    }))
}

async fn member(process: &Process, topics: &Topics, mode: CommitMode, mut leaving: watch::Receiver<bool>) {
    let joining = async {
        loop {
            match join(process, topics, mode).await {
                Ok(consumer) => return consumer,
                Err(error) => {
                    tracing::debug!(error, "a member cannot join");
                    tokio::time::sleep(super::relaxed(ERROR_PAUSE)).await;
                }
            }
        }
    };
    let mut consumer = tokio::select! {
        consumer = joining => consumer,
        _ = leaving.changed() => return,
    };
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    // The partition, end and epoch of the records returned by the last poll.
    let mut handed_out: Option<(PartitionId, u64, Option<u64>)> = None;
    while !*leaving.borrow() {
        let invoked_ns = process.recorder.now_ns();
        match consumer.poll(super::relaxed(POLL_WAIT)).await {
            Ok(records) => {
                record(process, topics, invoked_ns, &records);
                if let Some(last) = records.last() {
                    let now = (last.id(), last.offset + 1, consumer.epoch());
                    let before = handed_out.replace(now).filter(|_| mode == CommitMode::AfterProcessing);
                    // In this mode a poll commits the previous records before it returns more, unless a rebalance came
                    // between.
                    if let Some((id, offset, _)) = before.filter(|(.., epoch)| epoch.is_some() && *epoch == now.2)
                        && let Some(partition) = key(topics, id)
                    {
                        let call = Call::Commit { group: GROUP.number, offset, outcome: Outcome::Ok(()) };
                        process.recorder.record(process.number, partition, invoked_ns, call);
                    }
                }
            }
            Err(error) => match consumers::as_overtaken(&error) {
                Some((overtaken, offset)) => {
                    go_on(process, topics, &mut consumer, invoked_ns, &overtaken, offset).await
                }
                None => {
                    consumers::note_of_member(process, &error);
                    tokio::time::sleep(super::relaxed(ERROR_PAUSE)).await;
                }
            },
        }
        if mode == CommitMode::Manual && random.chance(1, COMMIT_ONCE_IN) {
            commit(process, topics, &mut consumer).await;
        }
    }
    if let Err(error) = consumer.close().await {
        tracing::debug!(%error, "a member did not leave cleanly");
    }
}

/// Continues at the first record that was not deleted, if the member still has the partition.
async fn go_on(
    process: &Process,
    topics: &Topics,
    consumer: &mut GroupConsumer,
    invoked_ns: u64,
    overtaken: &Overtaken<'_>,
    offset: u64,
) {
    let is_it = |id: &PartitionId| {
        id.index == overtaken.index && overtaken.topic.is_none_or(|topic| consumer.topic(*id) == Some(topic))
    };
    let Some(id) = consumer.assignment().into_iter().find(is_it) else { return };
    let Some(partition) = key(topics, id) else { return };
    let call = Call::Deleted { offset, log_start: overtaken.log_start };
    process.recorder.record(process.number, partition, invoked_ns, call);
    let invoked_ns = process.recorder.now_ns();
    if consumer.seek(id, Position::Offset(overtaken.log_start)).await.is_ok() {
        let call = Call::Seek { offset: overtaken.log_start };
        process.recorder.record(process.number, partition, invoked_ns, call);
    }
}

async fn join(process: &Process, topics: &Topics, mode: CommitMode) -> Result<GroupConsumer, String> {
    let client = connect(&process.servers, TIMEOUT).await?;
    let names = (0..TOPICS.len() as u32).map(topic_name).collect::<Result<Vec<_>, _>>()?;
    let of = process.clone();
    let known = Arc::clone(topics);
    let told = move |event: &RebalanceEvent| {
        let RebalanceEvent::Assigned(partitions) = event else { return };
        for partition in partitions.iter().filter_map(|partition| key(&known, *partition)) {
            of.recorder.record(of.number, partition, of.recorder.now_ns(), Call::Assigned { group: GROUP.number });
        }
    };
    let builder = client.group_consumer(&GROUP.parse()?, names).session_timeout(SESSION_TIMEOUT).commit_mode(mode);
    builder.max_wait(super::relaxed(POLL_WAIT)).on_rebalance(told).build().await.map_err(|error| error.to_string())
}

fn record(process: &Process, topics: &Topics, invoked_ns: u64, records: &[ConsumedRecord]) {
    for of_partition in records.chunk_by(|one, other| one.id() == other.id()) {
        let Some(partition) = key(topics, of_partition[0].id()) else { continue };
        let reads: Vec<Read> = of_partition.iter().map(consumers::read).collect();
        process.recorder.record(process.number, partition, invoked_ns, Call::Poll { outcome: Outcome::Ok(reads) });
    }
}

/// Commits the member's position in each of its partitions.
async fn commit(process: &Process, topics: &Topics, consumer: &mut GroupConsumer) {
    let positions: Vec<(PartitionId, u64)> =
        consumer.assignment().into_iter().filter_map(|id| Some((id, consumer.position(id)?))).collect();
    let invoked_ns = process.recorder.now_ns();
    let committed = consumer.commit_offsets(&positions).await;
    for (id, offset) in positions {
        let Some(partition) = key(topics, id) else { continue };
        let outcome = match &committed {
            Ok(()) => Outcome::Ok(()),
            Err(error) if error.has_no_side_effects() => Outcome::Fail(error.to_string()),
            Err(error) => Outcome::Info(error.to_string()),
        };
        let call = Call::Commit { group: GROUP.number, offset, outcome };
        process.recorder.record(process.number, partition, invoked_ns, call);
    }
}

/// Reads the committed offsets of a group repeatedly.
pub(super) async fn start_reader(mut process: Process, group: Group) -> Result<JoinHandle<()>, String> {
    let client = connect(&process.servers, TIMEOUT).await?;
    let topics = topics(&client).await?;
    let name = group.parse()?;
    Ok(tokio::spawn(async move {
        let mut pace = interval(super::relaxed(LOOK_EVERY));
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = pace.tick() => {}
                _ = process.stopped.changed() => return,
            }
            let invoked_ns = process.recorder.now_ns();
            let committed = match client.group(&name).await {
                Ok(group) => group.committed,
                // The group does not exist before its first member. If it were lost, this records that nothing is
                // committed.
                Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => Vec::new(),
                Err(error) => {
                    tracing::debug!(%error, "cannot read the committed offsets of the group");
                    continue;
                }
            };
            let committed: HashMap<PartitionKey, u64> =
                committed.iter().filter_map(|(id, committed)| Some((key(&topics, *id)?, committed.offset))).collect();
            for partition in partitions() {
                let outcome = Outcome::Ok(committed.get(&partition).copied());
                let call = Call::Committed { group: group.number, outcome };
                process.recorder.record(process.number, partition, invoked_ns, call);
            }
        }
    }))
}
