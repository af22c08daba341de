//! Write rates of the last 15 minutes, in total and for the busiest topics.
//!
//! This module is pure: the time and the topics are arguments. Rates are derived from the growth of the offsets and
//! sizes that nodes report for each partition.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    time::{Duration, Instant},
};

use quorate::{PartitionIndex, PartitionInfo, TopicId, TopicInfo};

use super::snapshot::has_leader;

/// The length of the history.
pub(super) const WINDOW: Duration = Duration::from_secs(15 * 60);
/// The number of points in a chart.
const VALUES: usize = 90;
const VALUE_SECONDS: f64 = (WINDOW.as_secs() / VALUES as u64) as f64;
/// The number of topics whose rates each sample keeps.
const BUSIEST: usize = 100;
/// The maximum number of samples: one every two seconds.
const SAMPLES_MAX: usize = (WINDOW.as_secs() / 2) as usize + 1;
/// The time constant of the smoothed current rate, which keeps the order of tables stable.
const RECENT_SECONDS: f64 = 10.0;

/// A write rate per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Rate {
    pub(super) records: f64,
    pub(super) bytes: f64,
}

/// The write rates between two snapshots of the cluster.
#[derive(Debug)]
struct Sample {
    /// In seconds since the first one.
    from: f64,
    until: f64,
    all: Rate,
    /// By id.
    busiest: Vec<(TopicId, Rate)>,
}

/// The end offset and size of a partition.
#[derive(Clone, Copy, Debug)]
struct Filled {
    end: u64,
    records: u64,
    bytes: u64,
}

/// The last 15 minutes.
#[derive(Debug, Default)]
pub(super) struct Rates {
    begin: Option<Instant>,
    until: f64,
    filled: HashMap<TopicId, HashMap<PartitionIndex, Filled>>,
    samples: VecDeque<Sample>,
    recent: HashMap<TopicId, Rate>,
}

impl Rates {
    /// Records a sample. Internal topics are ignored. Partitions that have not changed may be omitted.
    pub(super) fn take(&mut self, now: Instant, topics: &[TopicInfo]) {
        let begin = *self.begin.get_or_insert(now);
        let from = self.until;
        let until = now.saturating_duration_since(begin).as_secs_f64();
        let seconds = until - from;
        let mut filled = HashMap::with_capacity(topics.len());
        let mut written = Vec::new();
        for topic in topics.iter().filter(|topic| !topic.name.is_system()) {
            let mut rate = Rate::default();
            let mut known = self.filled.remove(&topic.id).unwrap_or_default();
            // The end offset is unknown without a leader. The last one stays, so that existing records are not counted
            // as new later.
            for partition in topic.partitions.iter().filter(|partition| has_leader(partition)) {
                let now = Filled::of(partition);
                if let Some(before) = known.insert(partition.index, now).filter(|_| seconds > 0.0) {
                    rate = rate.and(now.since(before).per(seconds));
                }
            }
            filled.insert(topic.id, known);
            written.push((topic.id, rate));
        }
        self.filled = filled;
        self.until = until;
        if seconds > 0.0 {
            self.remember(from, until, written);
        }
    }

    fn remember(&mut self, from: f64, until: f64, mut written: Vec<(TopicId, Rate)>) {
        let weight = 1.0 - (-(until - from) / RECENT_SECONDS).exp();
        let recent = written.iter().map(|&(topic, rate)| {
            let before = self.recent.get(&topic).copied().unwrap_or(rate);
            (topic, before.times(1.0 - weight).and(rate.times(weight)))
        });
        self.recent = recent.filter(|(_, rate)| rate.records > 0.01).collect();
        let all = written.iter().fold(Rate::default(), |all, (_, rate)| all.and(*rate));
        written.retain(|(_, rate)| rate.records > 0.0);
        written.sort_by(|(_, one), (_, other)| other.records.total_cmp(&one.records));
        written.truncate(BUSIEST);
        written.sort_by_key(|(topic, _)| *topic);
        written.shrink_to_fit();
        self.samples.push_back(Sample { from, until, all, busiest: written });
        let oldest = until - WINDOW.as_secs_f64() - VALUE_SECONDS;
        while self.samples.len() > SAMPLES_MAX || self.samples.front().is_some_and(|sample| sample.until < oldest) {
            self.samples.pop_front();
        }
    }

    /// Returns the current write rate of a topic.
    pub(super) fn of(&self, topic: TopicId) -> Rate {
        self.recent.get(&topic).copied().unwrap_or_default()
    }

    /// Returns the total rates, oldest first; `None` where there is no sample.
    pub(super) fn of_all(&self) -> Vec<Option<Rate>> {
        self.values(|sample| sample.all)
    }

    /// Returns the combined rates of these topics, counting each only while it was among the busiest.
    pub(super) fn of_some(&self, topics: &HashSet<TopicId>) -> Vec<Option<Rate>> {
        self.values(|sample| {
            let some = sample.busiest.iter().filter(|(topic, _)| topics.contains(topic));
            some.fold(Rate::default(), |all, (_, rate)| all.and(*rate))
        })
    }

    /// Returns the rates of one topic, which are zero while it was not among the busiest.
    pub(super) fn of_one(&self, topic: TopicId) -> Vec<Option<Rate>> {
        self.values(|sample| match sample.busiest.binary_search_by_key(&topic, |(topic, _)| *topic) {
            Ok(at) => {
                let (_, rate) = sample.busiest[at];
                rate
            }
            Err(_) => Rate::default(),
        })
    }

    /// Returns the mean of each bucket. Buckets have fixed boundaries, so that the chart scrolls without jitter.
    fn values(&self, of: impl Fn(&Sample) -> Rate) -> Vec<Option<Rate>> {
        let end = (self.until / VALUE_SECONDS).ceil().max(1.0) * VALUE_SECONDS;
        let begin = end - WINDOW.as_secs_f64();
        let mut sums = [(Rate::default(), 0.0); VALUES];
        for sample in &self.samples {
            let rate = of(sample);
            let first = ((sample.from - begin) / VALUE_SECONDS).max(0.0) as usize;
            for (at, (sum, seconds)) in sums.iter_mut().enumerate().skip(first) {
                let start = begin + at as f64 * VALUE_SECONDS;
                let common = sample.until.min(start + VALUE_SECONDS) - sample.from.max(start);
                if common <= 0.0 {
                    break;
                }
                *sum = sum.and(rate.times(common));
                *seconds += common;
            }
        }
        sums.iter().map(|(sum, seconds)| (*seconds > 0.0).then(|| sum.per(*seconds))).collect()
    }
}

impl Filled {
    fn of(partition: &PartitionInfo) -> Self {
        let mut bytes = 0;
        let mut start = 0;
        for replica in partition.replicas.iter().filter(|replica| replica.log_bytes > 0) {
            if replica.log_bytes > bytes {
                bytes = replica.log_bytes;
                start = replica.log_start_offset;
            }
        }
        let end = partition.high_watermark;
        Self { end, records: end.saturating_sub(start), bytes }
    }

    /// Returns the amount written since `before`. If retention shrank the log, bytes are estimated from the mean record
    /// size.
    fn since(self, before: Self) -> Rate {
        let records = self.end.saturating_sub(before.end) as f64;
        let bytes = match self.bytes.checked_sub(before.bytes) {
            _ if records == 0.0 => 0.0,
            Some(grown) => grown as f64,
            None => records * self.bytes as f64 / self.records.max(1) as f64,
        };
        Rate { records, bytes }
    }
}

impl Rate {
    fn and(self, other: Self) -> Self {
        Self { records: self.records + other.records, bytes: self.bytes + other.bytes }
    }

    fn times(self, factor: f64) -> Self {
        Self { records: self.records * factor, bytes: self.bytes * factor }
    }

    fn per(self, seconds: f64) -> Self {
        self.times(1.0 / seconds)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate::{NodeId, ReplicaId, ReplicaInfo, ReplicaRole, TopicConfig, TopicName};

    use super::*;

    fn topic(id: u64, name: &str, end: u64, log_start_offset: u64, log_bytes: u64) -> TopicInfo {
        let replica = ReplicaInfo {
            id: ReplicaId(id),
            node: NodeId(1),
            role: ReplicaRole::Leader,
            log_start_offset,
            log_end_offset: end,
            log_bytes,
            detail: None,
        };
        let partition = PartitionInfo {
            index: 0,
            leader: Some(NodeId(1)),
            leader_epoch: 1,
            high_watermark: end,
            replicas: vec![replica],
        };
        TopicInfo {
            id: TopicId(id),
            name: TopicName::parse(name).unwrap(),
            config: TopicConfig::default(),
            created_at: 1,
            partitions: vec![partition],
            recoveries: Vec::new(),
        }
    }

    #[test]
    fn what_grows_was_written() {
        let mut rates = Rates::default();
        let begin = Instant::now();
        for second in 0..=60 {
            let now = begin + Duration::from_secs(second);
            let orders = topic(1, "orders", second * 50, 0, second * 5_000);
            let own = TopicName::consumer_groups();
            rates.take(now, &[orders, topic(2, "idle", 7, 0, 700), topic(3, &own.to_string(), second * 9, 0, second)]);
        }
        let fifty = Rate { records: 50.0, bytes: 5_000.0 };
        let is_fifty = |rate: Rate| (rate.records - 50.0).abs() < 0.01 && (rate.bytes - 5_000.0).abs() < 1.0;
        assert!(is_fifty(rates.of(TopicId(1))));
        assert_eq!(rates.of(TopicId(2)), Rate::default());
        for values in [rates.of_all(), rates.of_one(TopicId(1)), rates.of_some(&HashSet::from([TopicId(1)]))] {
            let measured: Vec<Rate> = values.iter().flatten().copied().collect();
            assert_eq!((values.len(), measured.len()), (VALUES, 6), "a minute of fifteen");
            assert!(measured.into_iter().all(is_fifty), "not {fifty:?}: {values:?}");
        }
        assert!(rates.of_one(TopicId(2)).into_iter().flatten().all(|rate| rate == Rate::default()));
    }

    #[test]
    fn deleted_records_are_no_loss_of_speed() {
        let mut rates = Rates::default();
        let begin = Instant::now();
        rates.take(begin, &[topic(1, "orders", 1_000, 0, 100_000)]);
        rates.take(begin + Duration::from_secs(1), &[topic(1, "orders", 1_100, 900, 20_000)]);
        assert_eq!(rates.of(TopicId(1)), Rate { records: 100.0, bytes: 10_000.0 });
    }

    #[test]
    fn a_partition_that_was_omitted_while_it_was_idle_is_remembered() {
        let mut rates = Rates::default();
        let begin = Instant::now();
        let first = topic(1, "orders", 1_000, 0, 100_000);
        let omitted = TopicInfo { partitions: Vec::new(), ..first.clone() };
        for (second, topic) in (0..).zip([first, omitted, topic(1, "orders", 1_100, 0, 110_000)]) {
            rates.take(begin + Duration::from_secs(second), &[topic]);
        }
        assert_eq!(rates.of(TopicId(1)), Rate { records: 100.0, bytes: 10_000.0 });
    }

    #[test]
    fn a_new_leader_has_written_nothing() {
        let mut rates = Rates::default();
        let begin = Instant::now();
        let mut leaderless = topic(1, "orders", 0, 0, 100_000);
        leaderless.partitions[0].replicas[0].role = ReplicaRole::Follower;
        let looks = [
            leaderless.clone(),
            topic(1, "orders", 1_000, 0, 100_000),
            leaderless,
            topic(1, "orders", 1_000, 0, 100_000),
        ];
        for (second, topic) in (0..).zip(looks) {
            rates.take(begin + Duration::from_secs(second), &[topic]);
        }
        assert!(rates.of_all().into_iter().flatten().all(|rate| rate == Rate::default()));
    }

    #[test]
    fn only_the_last_minutes_are_kept() {
        let mut rates = Rates::default();
        let begin = Instant::now();
        let topics = |end: u64| (1..=200).map(|id| topic(id, &format!("t{id}"), end * id, 0, 0)).collect::<Vec<_>>();
        for look in 0..600 {
            rates.take(begin + Duration::from_secs(2 * look), &topics(look));
        }
        assert!(rates.samples.len() <= SAMPLES_MAX);
        assert!(rates.samples.iter().all(|sample| sample.busiest.len() == BUSIEST));
        assert!(rates.of_all().iter().all(Option::is_some));
        assert!(rates.of_one(TopicId(200)).iter().flatten().all(|rate| (rate.records - 100.0).abs() < 0.01));
        assert!(
            rates.of_one(TopicId(1)).iter().flatten().all(|rate| rate.records == 0.0),
            "it is not among the busiest"
        );
    }
}
