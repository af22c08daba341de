//! What was noted at this node and is not in the topic yet.

use std::{
    collections::VecDeque,
    net::IpAddr,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use quorate_cluster_config::{LoginName, NodeId};
use quorate_metadata::{AuditOutcome, AuditRecord, Identity};
use quorate_node_cluster::budget::Origin;
use tokio::{sync::Notify, time::Instant};

use super::dedup::Tally;

/// The most records that wait at a node, about half a KiB each. Each further one removes the oldest, which is counted.
const WAITING_MAX: usize = 10_000;
/// For so long, equal events are counted together.
const PERIOD: Duration = Duration::from_secs(60);
/// After so long, the use of a topic is recorded again.
const USE_PERIOD: Duration = Duration::from_secs(60 * 60);
/// How many different events of strangers are told apart. Each may have two records in a period: at once, and at its end.
const STRANGERS_MAX: usize = 50;
/// The same for users: logins and refusals.
const USERS_MAX: usize = 1_000;
/// How many uses of topics are told apart.
const USES_MAX: usize = 10_000;

/// Something that a client did, or wanted to do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Event {
    /// Who; `None` for strangers, who could claim to be anybody.
    pub(crate) by: Option<Identity>,
    pub(crate) address: String,
    pub(crate) action: &'static str,
    pub(crate) resource: String,
    pub(crate) detail: String,
    pub(crate) outcome: AuditOutcome,
}

/// What was noted at a node.
#[derive(Debug, Default)]
pub struct Audit {
    /// Whether there is an audit. Otherwise, nothing is noted.
    is_on: AtomicBool,
    /// Counts the periods of uses.
    use_period: AtomicU64,
    noted: Mutex<Noted>,
    news: Notify,
    /// Records that are being sent. One that may have arrived keeps its id.
    pub(super) sending: tokio::sync::Mutex<Vec<AuditRecord>>,
}

#[derive(Debug)]
struct Noted {
    waiting: VecDeque<Waiting>,
    lost: u64,
    users: Tally<Event>,
    strangers: Tally<Event>,
    uses: Tally<Event>,
    period_ends: Option<Instant>,
    use_period_ends: Option<Instant>,
}

#[derive(Debug)]
struct Waiting {
    at: Instant,
    event: Event,
    count: u64,
}

impl Default for Noted {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            lost: 0,
            users: Tally::new(USERS_MAX),
            strangers: Tally::new(STRANGERS_MAX),
            uses: Tally::new(USES_MAX),
            period_ends: None,
            use_period_ends: None,
        }
    }
}

impl Noted {
    fn push(&mut self, event: Event, count: u64, at: Instant) {
        if self.waiting.len() >= WAITING_MAX {
            self.lost += self.waiting.pop_front().map_or(0, |oldest| oldest.count);
        }
        self.waiting.push_back(Waiting { at, event, count });
    }

    /// Lists what has come again since the last period, and counts what was in no list.
    fn end_period(&mut self, now: Instant) {
        for (rest, whose) in [(self.users.end(), "users"), (self.strangers.end(), "strangers")] {
            for (event, count) in rest.again {
                self.push(event, count, now);
            }
            if rest.others > 0 {
                self.push(Event::of_node("audit.more", format!("of {whose}")), rest.others, now);
            }
        }
    }
}

impl Event {
    /// What a node says of the audit itself.
    fn of_node(action: &'static str, detail: String) -> Self {
        let (resource, outcome) = ("cluster".to_owned(), AuditOutcome::Done);
        Self { by: None, address: String::new(), action, resource, detail, outcome }
    }
}

impl Audit {
    /// Whether anything is noted.
    pub fn is_on(&self) -> bool {
        self.is_on.load(Relaxed)
    }

    /// Begins to note what happens.
    pub(super) fn begin(&self) {
        self.is_on.store(true, Relaxed);
    }

    /// The number of the present period of uses. What a connection remembers of its uses ends with the period.
    pub(crate) fn use_period(&self) -> u64 {
        self.use_period.load(Relaxed)
    }

    fn change(&self, change: impl FnOnce(&mut Noted)) {
        if self.is_on() {
            change(&mut self.noted.lock());
            self.news.notify_one();
        }
    }

    /// Notes something that has a record of its own.
    pub(crate) fn note(&self, event: Event) {
        self.change(|noted| noted.push(event, 1, Instant::now()));
    }

    /// Notes what a user may do all the time. The same again within a minute is counted.
    pub(crate) fn count(&self, event: Event) {
        self.change(|noted| {
            if noted.users.is_new(&event) {
                noted.push(event, 1, Instant::now());
            }
        });
    }

    /// Notes that a user uses a topic, unless that was noted in this hour.
    pub(crate) fn count_use(&self, event: Event) {
        self.change(|noted| {
            if noted.uses.is_new(&event) {
                noted.push(event, 1, Instant::now());
            }
        });
    }

    /// Counts what somebody wanted who has not proved to be anybody.
    pub fn count_unauthenticated(&self, action: &'static str, from: IpAddr) {
        if !self.is_on() {
            return;
        }
        let (address, outcome) = (Origin::from(from).to_string(), AuditOutcome::Refused);
        let (resource, detail) = ("cluster".to_owned(), String::new());
        let event = Event { by: None, address, action, resource, detail, outcome };
        self.change(|noted| {
            if noted.strangers.is_new(&event) {
                noted.push(event, 1, Instant::now());
            }
        });
    }

    /// Notes a login, `None` if it was refused.
    pub(crate) fn login(&self, from: IpAddr, login: Option<&LoginName>) {
        match login {
            Some(login) => self.logged_in(from, Identity::User(login.clone())),
            None => self.count_unauthenticated("login", from),
        }
    }

    /// Notes that a client has proved to be a user.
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

    /// Waits until something is noted.
    pub(super) async fn news(&self) {
        self.news.notified().await;
    }

    /// Ends the periods that are over.
    pub(super) fn tick(&self, now: Instant) {
        let mut noted = self.noted.lock();
        if now >= *noted.period_ends.get_or_insert(now + PERIOD) {
            noted.end_period(now);
            noted.period_ends = Some(now + PERIOD);
        }
        if now >= *noted.use_period_ends.get_or_insert(now + USE_PERIOD) {
            let others = noted.uses.end().others;
            if others > 0 {
                noted.push(Event::of_node("audit.more", "uses of topics".to_owned()), others, now);
            }
            noted.uses = Tally::new(USES_MAX);
            noted.use_period_ends = Some(now + USE_PERIOD);
            self.use_period.fetch_add(1, Relaxed);
        }
    }

    /// Takes the oldest of what waits, as records.
    pub(super) fn take(&self, most: usize, node: NodeId, now_ms: i64) -> Vec<AuditRecord> {
        let mut noted = self.noted.lock();
        let now = Instant::now();
        if noted.lost > 0 {
            let lost = std::mem::take(&mut noted.lost);
            let event = Event::of_node("audit.lost", "too many records were waiting".to_owned());
            noted.waiting.push_front(Waiting { at: now, event, count: lost });
        }
        let count = noted.waiting.len().min(most);
        let record = |Waiting { at, event, count }: Waiting| {
            let age_ms = i64::try_from(now.saturating_duration_since(at).as_millis()).unwrap_or(0);
            let Event { by, address, action, resource, detail, outcome } = event;
            let (id, at_ms, action) = (rand::random(), now_ms - age_ms, action.to_owned());
            AuditRecord { id, at_ms, node, by, address, action, resource, detail, outcome, count }
        };
        noted.waiting.drain(..count).map(record).collect()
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
    async fn ten_thousand_refused_logins_are_two_records_and_none_of_them_is_left_out() {
        let (audit, now) = (Audit::default(), Instant::now());
        audit.count_unauthenticated("login", from(1));
        assert!(records(&audit).is_empty(), "there is no audit yet");
        audit.begin();
        audit.tick(now);
        (0..10_000).for_each(|_| audit.count_unauthenticated("login", from(1)));
        let record = |count| ("login".to_owned(), "10.0.0.1".to_owned(), count);
        assert_eq!(records(&audit), [record(1)]);
        audit.tick(now + PERIOD);
        assert_eq!(records(&audit), [record(9_999)]);
    }

    #[tokio::test]
    async fn strangers_from_everywhere_make_a_hundred_records_a_minute_and_one_with_the_rest() {
        let (audit, now) = (Audit::default(), Instant::now());
        audit.begin();
        audit.tick(now);
        (0..4).for_each(|_| (0..250).for_each(|last| audit.count_unauthenticated("login", from(last))));
        audit.tick(now + PERIOD);
        let records = records(&audit);
        assert_eq!((records.len(), records.iter().map(|(.., count)| count).sum::<u64>()), (101, 1_000));
        assert_eq!(records[100], ("audit.more".to_owned(), String::new(), 800));
    }

    #[tokio::test]
    async fn while_nothing_can_be_sent_the_newest_stay_and_the_others_are_counted() {
        let audit = Audit::default();
        audit.begin();
        for number in 0..WAITING_MAX + 7 {
            audit.note(Event::of_node("topic.trim", number.to_string()));
        }
        let records = audit.take(2, NodeId(1), 0);
        assert_eq!((records[0].action.as_str(), records[0].count), ("audit.lost", 7));
        assert_eq!(records[1].detail, "7");
    }

    #[tokio::test]
    async fn the_use_of_a_topic_is_recorded_once_an_hour() {
        let (audit, now) = (Audit::default(), Instant::now());
        audit.begin();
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
