//! Examples and random histories of the transaction coordinator.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, time::Duration};

use proptest::prelude::*;
use quorate_cluster_config::{PartitionId, TopicId, TopicName, TransactionalId, limits};
use quorate_protocol::{ProducerEpoch, TransactionState};

use super::{TransactionRefusal::*, operations::EPOCH_LAST, *};
use crate::{Arrival, Recovered, Topics};

const TIMEOUT: Duration = Duration::from_secs(60);
const OWN: PartitionId = PartitionId { topic: TopicId(1), index: 3 };

fn partition(index: u32) -> PartitionId {
    PartitionId { topic: TopicId(2), index }
}

fn id() -> TransactionalId {
    TransactionalId::parse("billing").unwrap()
}

#[derive(Debug, Default)]
struct World {
    now_ms: i64,
    /// The position in this list is the metadata index.
    recovered: Vec<PartitionId>,
}

impl Topics for World {
    fn metadata_index(&self) -> u64 {
        self.recovered.len() as u64
    }

    fn find(&self, _: &TopicName) -> Option<(TopicId, u32)> {
        None
    }

    fn was_deleted(&self, _: TopicId) -> bool {
        false
    }

    fn recovered_since(&self, index: u64) -> Vec<Recovered> {
        let recovered = |partition: &PartitionId| Recovered { partition: *partition, kept_until: 0, decided_at_ms: 0 };
        self.recovered[index as usize..].iter().map(recovered).collect()
    }

    fn now_ms(&self) -> i64 {
        self.now_ms
    }
}

/// A coordinator with its rows, as the node runs it.
#[derive(Default)]
struct Node {
    state: TransactionCoordinator,
    world: World,
    rows: Vec<TransactionRow>,
    producer_ids: i64,
    arrival: Option<Arrival>,
}

impl Node {
    fn call(&mut self, operation: &Operation) -> Result<Reply, TransactionRefusal> {
        let mut at =
            Circumstances { coordinator: OWN, topics: &self.world, arrival: self.arrival, unused_producer_id: None };
        let mut reply = self.state.handle(&id(), operation, &at);
        if reply == Ok(Reply::NeedsProducerId) {
            self.producer_ids += 1;
            at.unused_producer_id = Some(self.producer_ids);
            reply = self.state.handle(&id(), operation, &at);
        }
        self.rows.extend(self.state.take_changes(false));
        reply
    }

    fn producer(&mut self, operation: &Operation) -> Result<ProducerEpoch, TransactionRefusal> {
        self.call(operation)
            .map(|reply| if let Reply::Producer(producer) = reply { producer } else { panic!("{reply:?}") })
    }

    fn init(&mut self, current: Option<ProducerEpoch>) -> Result<ProducerEpoch, TransactionRefusal> {
        self.producer(&Operation::Init { timeout: TIMEOUT, current, is_ordered: true })
    }

    fn enlist(&mut self, producer: ProducerEpoch, index: u32, adds: bool) -> Result<u64, TransactionRefusal> {
        let reply = self.call(&Operation::Enlist { producer, participant: partition(index), adds })?;
        if let Reply::Enlisted(enlistment) = reply { Ok(enlistment.number) } else { panic!("{reply:?}") }
    }

    fn add(&mut self, producer: ProducerEpoch, index: u32) -> Result<(), TransactionRefusal> {
        self.call(&Operation::Add { producer, participants: vec![partition(index)] }).map(drop)
    }

    fn end(
        &mut self,
        producer: ProducerEpoch,
        commit: bool,
        raises_epoch: bool,
    ) -> Result<ProducerEpoch, TransactionRefusal> {
        self.producer(&Operation::End { producer, commit, raises_epoch })
    }

    fn deliver(&mut self) -> Vec<Decided> {
        let decided = self.state.take_decided();
        decided.iter().for_each(|decided| self.state.finish(decided.number));
        decided
    }

    fn pass(&mut self, time: Duration) -> usize {
        self.world.now_ms += time.as_millis() as i64;
        let count = self.state.abort_overdue(&self.world).len();
        self.state.expire_ids(self.world.now_ms);
        self.rows.extend(self.state.take_changes(true));
        count
    }

    fn elect(&mut self) {
        self.state = TransactionCoordinator::default();
        self.rows.iter().for_each(|row| self.state.load(row.clone()));
    }

    fn rewrite(&mut self) {
        self.rows = self.state.snapshot();
    }
}

#[test]
fn a_commit_reaches_all_participants_and_its_retry_gets_the_same_response_after_fencing() {
    let mut node = Node::default();
    let first = node.init(None).unwrap();
    assert_eq!(first.epoch, 0);
    let number = node.enlist(first, 0, true).unwrap();
    assert_eq!((node.enlist(first, 1, true), coordinator_of_number(number)), (Ok(number), OWN.index));
    let next = node.end(first, true, true).unwrap();
    assert_eq!((node.enlist(next, 0, true), node.enlist(first, 2, true)), (Err(Busy), Err(Fenced)));

    node.elect();
    assert_eq!(node.state.describe(&id()).unwrap().state, TransactionState::Committing);
    assert_eq!(
        node.deliver(),
        [Decided { number, producer: next, commit: true, participants: vec![partition(0), partition(1)] }]
    );
    assert!(!node.state.is_unfinished(number));
    node.init(None).unwrap();
    assert_eq!(node.end(first, true, true), Ok(next));
    assert!(matches!(node.end(first, false, true), Err(InvalidState(_))));
    assert_eq!(node.enlist(next, 0, true), Err(Fenced));
}

#[test]
fn a_fenced_commit_is_not_mistaken_for_the_retry_of_the_previous_one() {
    let mut node = Node::default();
    let zombie = node.init(None).unwrap();
    node.add(zombie, 0).unwrap();
    assert!(matches!(node.enlist(zombie, 1, true), Err(InvalidState(_))), "no implicit adds in this epoch");
    node.end(zombie, true, false).unwrap();
    node.deliver();
    node.add(zombie, 0).unwrap();
    node.init(None).unwrap();
    assert_eq!(
        (node.end(zombie, true, false), node.end(zombie, false, true), node.init(Some(zombie))),
        (Err(Fenced), Err(Fenced), Err(Fenced))
    );
    assert!(!node.deliver()[0].commit);
}

#[test]
fn a_timeout_aborts_and_the_producer_can_continue() {
    let mut node = Node::default();
    let producer = node.init(None).unwrap();
    node.enlist(producer, 0, true).unwrap();
    node.elect();
    assert_eq!((node.pass(TIMEOUT - Duration::from_millis(1)), node.pass(Duration::from_millis(1))), (0, 1));
    assert!(!node.deliver()[0].commit);
    assert_eq!((node.end(producer, true, true), node.enlist(producer, 0, true)), (Err(Aborted), Err(Aborted)));
    let next = node.end(producer, false, true).unwrap();
    assert_eq!((node.init(Some(producer)), next.epoch), (Ok(next), 1));
    node.enlist(next, 0, true).unwrap();
}

#[test]
fn an_abort_before_the_first_batch_keeps_that_batch_from_beginning_a_transaction() {
    let mut node = Node::default();
    let producer = node.init(None).unwrap();
    assert!(matches!(node.end(producer, true, false), Err(InvalidState(_))));
    node.end(producer, false, true).unwrap();
    assert_eq!(node.enlist(producer, 0, true), Err(Aborted));
}

#[test]
fn the_last_epoch_is_followed_by_a_new_producer_id() {
    for times_out in [false, true] {
        let mut node = Node::default();
        let last = ProducerEpoch { epoch: EPOCH_LAST, ..node.init(None).unwrap() };
        node.state.ids.get_mut(&id()).unwrap().producer = last;
        node.enlist(last, 0, true).unwrap();
        node.pass(if times_out { TIMEOUT } else { Duration::ZERO });
        let next = node.end(last, !times_out, true).unwrap();
        assert_eq!((next, node.end(last, !times_out, true)), (ProducerEpoch { id: last.id + 1, epoch: 0 }, Ok(next)));
        assert_eq!(node.deliver()[0].producer, ProducerEpoch { epoch: i16::MAX, ..last });
        node.enlist(next, 0, true).unwrap();
    }
}

#[test]
fn a_request_on_an_abandoned_connection_does_not_end_the_next_transaction() {
    let at = |opened, arrived| Some(Arrival { opened, arrived });
    let mut node = Node { arrival: at(1, 2), ..Node::default() };
    let producer = node.init(None).unwrap();
    node.add(producer, 0).unwrap();
    node.arrival = at(3, 4);
    node.end(producer, true, false).unwrap();
    node.deliver();
    node.add(producer, 0).unwrap();
    node.arrival = at(1, 5);
    assert_eq!(node.end(producer, true, false), Err(StaleConnection));

    node.elect();
    node.state.connections.restart(6);
    node.arrival = at(3, 7);
    assert_eq!(node.end(producer, false, false), Err(StaleConnection));
    node.arrival = at(8, 9);
    assert_eq!(node.end(producer, false, false), Ok(producer));
}

#[test]
fn recoveries_abort_transactions_and_no_number_is_used_twice() {
    let mut node = Node::default();
    node.world.recovered.push(partition(0));
    let producer = node.init(None).unwrap();
    node.enlist(producer, 0, true).unwrap();
    node.world.recovered.push(partition(1));
    assert_eq!(node.pass(Duration::ZERO), 0, "one recovery is older, and the other of another partition");
    node.world.recovered.push(partition(0));
    assert_eq!(node.end(producer, true, true), Err(Aborted));
    let producer = node.end(producer, false, true).unwrap();
    let saved = node.rows.len();
    node.deliver();
    let lost = node.enlist(producer, 0, true).unwrap();

    node.rows.truncate(saved);
    node.elect();
    node.world.recovered.push(OWN);
    assert!(node.state.follow_recoveries(OWN, &node.world) && !node.state.follow_recoveries(OWN, &node.world));
    node.deliver();
    assert_eq!(node.enlist(producer, 0, true), Err(Fenced));
    let next = node.init(None).unwrap();
    assert!(next.id != producer.id && node.enlist(next, 0, true).unwrap() > lost);
}

#[test]
fn participants_and_ids_are_limited() {
    let mut node = Node::default();
    let producer = node.init(None).unwrap();
    let participants = (0..limits::PARTICIPANTS_PER_TRANSACTION_MAX as u32).map(partition).collect();
    node.call(&Operation::Add { producer, participants }).unwrap();
    assert!(matches!((node.add(producer, 0), node.add(producer, u32::MAX)), (Ok(()), Err(LimitReached(_)))));

    let init = Operation::Init { timeout: TIMEOUT, current: None, is_ordered: false };
    let other = |number: usize| TransactionalId::parse(&number.to_string()).unwrap();
    for number in 0..limits::TRANSACTIONAL_IDS_PER_COORDINATOR_MAX {
        node.world.now_ms += 1;
        let at = Circumstances { coordinator: OWN, topics: &node.world, arrival: None, unused_producer_id: Some(9) };
        node.state.handle(&other(number), &init, &at).unwrap();
    }
    assert_eq!([id(), other(0), other(1)].map(|id| node.state.describe(&id).is_some()), [true, false, true]);
    node.pass(limits::TRANSACTIONAL_ID_EXPIRY);
    assert_eq!(node.state.list(None, false).map(|info| info.id).collect::<Vec<_>>(), [id()]);
}

proptest! {
    /// Any request may be late or repeated, and the coordinator may change at any time. Each producer epoch has at most
    /// one transaction, whose markers all agree with each other and with what its producer is told.
    #[test]
    fn outcomes_never_change(steps in prop::collection::vec((0..9u8, 0..3usize, 0..3u32), 1..120)) {
        let mut node = Node::default();
        let mut producers = vec![node.init(None).unwrap()];
        let mut enlisted = Vec::<(ProducerEpoch, u64, PartitionId)>::new();
        let mut outcomes = BTreeMap::new();
        let mut note = |number: u64, commit: bool| assert_eq!(*outcomes.entry(number).or_insert(commit), commit);
        let mut marked = Vec::new();
        for (step, age, index) in steps.into_iter().chain([(7, 0, 0), (8, 0, 0), (6, 0, 0)]) {
            let producer = producers[producers.len().saturating_sub(1 + age)];
            let number = enlisted.iter().find(|(by, ..)| *by == producer).map(|(_, number, _)| *number);
            match step {
                0 => producers.extend(node.init((index > 0).then_some(producer))),
                1..=3 => if let Ok(given) = node.enlist(producer, index, true) {
                    prop_assert!(number.map_or(enlisted.iter().all(|(_, earlier, _)| given > *earlier), |number| number == given));
                    enlisted.push((producer, given, partition(index)));
                },
                4 | 5 => match node.end(producer, step == 4, true) {
                    Ok(next) => {
                        number.into_iter().for_each(|number| note(number, step == 4));
                        producers.push(next);
                    }
                    Err(Aborted) => number.into_iter().for_each(|number| note(number, false)),
                    Err(_) => {}
                },
                6 => for decided in node.deliver() {
                    note(decided.number, decided.commit);
                    marked.extend(decided.participants.iter().map(|participant| (decided.number, *participant)));
                },
                7 => {
                    if index == 1 { node.rewrite() }
                    node.elect();
                }
                _ => _ = node.pass(TIMEOUT),
            }
        }
        prop_assert!(enlisted.iter().all(|(_, number, participant)| marked.contains(&(*number, *participant))));
        prop_assert_eq!(node.state.list(None, true).count(), 0);
    }
}
