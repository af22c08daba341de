//! The buffer of this node's audit events that have not been written to the topic yet.

use std::{
    collections::VecDeque,
    net::IpAddr,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use quorate_cluster_config::NodeId;
use quorate_metadata::{AuditOutcome, AuditRecord, Identity};
use quorate_node_cluster::budget::Origin;
use tokio::{sync::Notify, time::Instant};

use super::dedup::Deduplicator;

/// The maximum number of buffered records, about half a KiB each. On overflow, the oldest is dropped and counted.
const WAITING_MAX: usize = 10_000;
/// The period within which identical events are aggregated.
const PERIOD: Duration = Duration::from_secs(60);
/// The period after which the use of a topic is recorded again.
const USE_PERIOD: Duration = Duration::from_secs(60 * 60);
/// The maximum number of distinct events of unauthenticated clients. Each can produce two records in a period: one
/// immediately and one at its end.
const UNAUTHENTICATED_MAX: usize = 50;
/// The maximum number of distinct events of users: logins and denials.
const USERS_MAX: usize = 1_000;
/// The maximum number of distinct topic uses.
const USES_MAX: usize = 10_000;

/// An operation that a client performed or attempted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Event {
    /// The client's identity; `None` for unauthenticated clients, which could claim any name.
    pub(crate) by: Option<Identity>,
    pub(crate) address: String,
    pub(crate) action: &'static str,
    pub(crate) resource: String,
    pub(crate) detail: String,
    pub(crate) outcome: AuditOutcome,
}

/// The audit event buffer of a node.
#[derive(Debug, Default)]
pub struct Audit {
    /// True if auditing is enabled. Otherwise, events are discarded.
    is_on: AtomicBool,
    /// The number of the current topic use period.
    use_period: AtomicU64,
    buffer: Mutex<Buffer>,
    new_events: Notify,
    /// The records that are being sent. A retry reuses their ids, because they may already have been written.
    pub(super) sending: tokio::sync::Mutex<Vec<AuditRecord>>,
}

#[derive(Debug)]
struct Buffer {
    waiting: VecDeque<Waiting>,
    lost: u64,
    users: Deduplicator<Event>,
    unauthenticated: Deduplicator<Event>,
    uses: Deduplicator<Event>,
    period_ends: Option<Instant>,
    use_period_ends: Option<Instant>,
}

#[derive(Debug)]
struct Waiting {
    at: Instant,
    event: Event,
    count: u64,
}

impl Default for Buffer {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            lost: 0,
            users: Deduplicator::new(USERS_MAX),
            unauthenticated: Deduplicator::new(UNAUTHENTICATED_MAX),
            uses: Deduplicator::new(USES_MAX),
            period_ends: None,
            use_period_ends: None,
        }
    }
}

impl Buffer {
    fn push(&mut self, event: Event, count: u64, at: Instant) {
        if self.waiting.len() >= WAITING_MAX {
            self.lost += self.waiting.pop_front().map_or(0, |oldest| oldest.count);
        }
        self.waiting.push_back(Waiting { at, event, count });
    }

    /// Emits the repeat counts of the period, and the number of events that were not recorded individually.
    fn end_period(&mut self, now: Instant) {
        for (rest, whose) in [(self.users.end(), "users"), (self.unauthenticated.end(), "unauthenticated clients")] {
            for (event, count) in rest.repeats {
                self.push(event, count, now);
            }
            if rest.others > 0 {
                self.push(Event::of_node("audit.more", format!("of {whose}")), rest.others, now);
            }
        }
    }
}

impl Event {
    /// Creates an event about the audit log itself.
    fn of_node(action: &'static str, detail: String) -> Self {
        let resource = "cluster".to_owned();
        let outcome = AuditOutcome::Done;
        Self { by: None, address: String::new(), action, resource, detail, outcome }
    }
}

impl Audit {
    /// Returns true if auditing is enabled.
    pub fn is_on(&self) -> bool {
        self.is_on.load(Relaxed)
    }

    /// Enables auditing.
    pub(super) fn enable(&self) {
        self.is_on.store(true, Relaxed);
    }

    /// Returns the number of the current topic use period. A connection's cache of used topics expires with the period.
    pub(crate) fn use_period(&self) -> u64 {
        self.use_period.load(Relaxed)
    }

    fn change(&self, change: impl FnOnce(&mut Buffer)) {
        if self.is_on() {
            change(&mut self.buffer.lock());
            self.new_events.notify_one();
        }
    }

    /// Records an event without aggregation.
    pub(crate) fn record(&self, event: Event) {
        self.change(|buffer| buffer.push(event, 1, Instant::now()));
    }

    /// Records a frequent event of a user. Repeats within a minute are aggregated.
    pub(crate) fn count(&self, event: Event) {
        self.change(|buffer| {
            if buffer.users.is_new(&event) {
                buffer.push(event, 1, Instant::now());
            }
        });
    }

    /// Records that a user uses a topic, unless that has already been recorded in this hour.
    pub(crate) fn count_use(&self, event: Event) {
        self.change(|buffer| {
            if buffer.uses.is_new(&event) {
                buffer.push(event, 1, Instant::now());
            }
        });
    }

    /// Records a denied request of an unauthenticated client. Repeats are aggregated.
    pub fn count_unauthenticated(&self, action: &'static str, from: IpAddr) {
        if self.is_on() {
            self.count_rejection(action, from, "cluster".to_owned());
        }
    }

    fn count_rejection(&self, action: &'static str, from: IpAddr, resource: String) {
        let address = Origin::from(from).to_string();
        let outcome = AuditOutcome::Refused;
        let event = Event { by: None, address, action, resource, detail: String::new(), outcome };
        self.change(|buffer| {
            if buffer.unauthenticated.is_new(&event) {
                buffer.push(event, 1, Instant::now());
            }
        });
    }

    /// Records a failed login. `account` must exist, because any other name may be a misplaced password.
    pub(crate) fn login_failed(&self, from: IpAddr, account: Option<String>) {
        self.count_rejection(
            "login",
            from,
            account.map_or_else(|| "cluster".to_owned(), |name| format!("user:{name}")),
        );
    }

    /// Records that a client has authenticated as a user.
    pub(crate) fn logged_in(&self, from: IpAddr, by: Identity) {
        if self.is_on() {
            self.count(Event {
                by: Some(by),
                address: from.to_canonical().to_string(),
                action: "login",
                resource: "cluster".to_owned(),
                detail: String::new(),
                outcome: AuditOutcome::Done,
            });
        }
    }

    /// Waits for a new event.
    pub(super) async fn new_events(&self) {
        self.new_events.notified().await;
    }

    /// Ends the periods that have elapsed.
    pub(super) fn tick(&self, now: Instant) {
        let mut buffer = self.buffer.lock();
        if now >= *buffer.period_ends.get_or_insert(now + PERIOD) {
            buffer.end_period(now);
            buffer.period_ends = Some(now + PERIOD);
        }
        if now >= *buffer.use_period_ends.get_or_insert(now + USE_PERIOD) {
            let others = buffer.uses.end().others;
            if others > 0 {
                buffer.push(Event::of_node("audit.more", "uses of topics".to_owned()), others, now);
            }
            buffer.uses = Deduplicator::new(USES_MAX);
            buffer.use_period_ends = Some(now + USE_PERIOD);
            self.use_period.fetch_add(1, Relaxed);
        }
    }

    /// Removes up to `most` of the oldest events and returns them as records.
    pub(super) fn take(&self, most: usize, node: NodeId, now_ms: i64) -> Vec<AuditRecord> {
        let mut buffer = self.buffer.lock();
        let now = Instant::now();
        if buffer.lost > 0 {
            let lost = std::mem::take(&mut buffer.lost);
            let event = Event::of_node("audit.lost", "too many records were waiting".to_owned());
            buffer.waiting.push_front(Waiting { at: now, event, count: lost });
        }
        let count = buffer.waiting.len().min(most);
        let record = |Waiting { at, event, count }: Waiting| {
            let age_ms = i64::try_from(now.saturating_duration_since(at).as_millis()).unwrap_or(0);
            let Event { by, address, action, resource, detail, outcome } = event;
            let id = rand::random();
            let at_ms = now_ms - age_ms;
            let action = action.to_owned();
            AuditRecord { id, at_ms, node, by, address, action, resource, detail, outcome, count }
        };
        buffer.waiting.drain(..count).map(record).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(audit: &Audit) -> Vec<(String, String, u64)> {
        let records = audit.take(usize::MAX, NodeId(1), 0);
        records.into_iter().map(|record| (record.action, record.address, record.count)).collect()
    }

    fn from(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    #[tokio::test]
    async fn ten_thousand_failed_logins_produce_two_records_that_count_all_of_them() {
        let audit = Audit::default();
        let now = Instant::now();
        audit.count_unauthenticated("login", from(1));
        assert!(records(&audit).is_empty(), "auditing is not enabled yet");
        audit.enable();
        audit.tick(now);
        (0..10_000).for_each(|_| audit.count_unauthenticated("login", from(1)));
        let record = |count| ("login".to_owned(), "10.0.0.1".to_owned(), count);
        assert_eq!(records(&audit), [record(1)]);
        audit.tick(now + PERIOD);
        assert_eq!(records(&audit), [record(9_999)]);
    }

    #[tokio::test]
    async fn unauthenticated_clients_produce_at_most_a_hundred_records_per_minute_and_a_summary() {
        let audit = Audit::default();
        let now = Instant::now();
        audit.enable();
        audit.tick(now);
        (0..4).for_each(|_| (0..250).for_each(|last| audit.count_unauthenticated("login", from(last))));
        audit.tick(now + PERIOD);
        let records = records(&audit);
        assert_eq!((records.len(), records.iter().map(|(.., count)| count).sum::<u64>()), (101, 1_000));
        assert_eq!(records[100], ("audit.more".to_owned(), String::new(), 800));
    }

    #[tokio::test]
    async fn on_overflow_the_newest_events_are_kept_and_the_others_are_counted() {
        let audit = Audit::default();
        audit.enable();
        for number in 0..WAITING_MAX + 7 {
            audit.record(Event::of_node("topic.trim", number.to_string()));
        }
        let records = audit.take(2, NodeId(1), 0);
        assert_eq!((records[0].action.as_str(), records[0].count), ("audit.lost", 7));
        assert_eq!(records[1].detail, "7");
    }

    #[tokio::test]
    async fn the_use_of_a_topic_is_recorded_once_an_hour() {
        let audit = Audit::default();
        let now = Instant::now();
        audit.enable();
        audit.tick(now);
        let use_it = || audit.count_use(Event::of_node("read", String::new()));
        (0..5).for_each(|_| use_it());
        audit.tick(now + PERIOD);
        use_it();
        assert_eq!(records(&audit).len(), 1);
        audit.tick(now + USE_PERIOD);
        use_it();
        assert_eq!((records(&audit).len(), audit.use_period()), (1, 1));
    }
}
