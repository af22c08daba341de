//! A per-user cache of consumer group lag, for group lists.
//!
//! A refresh costs up to two requests per group, so a user's pages share the result and it is refreshed only on demand.
//! It uses the end offsets that nodes last reported; the page of a single group queries the leaders instead.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    num::NonZeroUsize,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{StreamExt, stream};
use lru::LruCache;
use parking_lot::Mutex;
use quorate::{GroupInfo, GroupSummary, LoginName, Name, TopicId};
use quorate_views::RetainedOffsets;
use tokio::time::timeout;

use super::trend::{Trend, trend};
use crate::{
    Shared,
    caller::Caller,
    console::{permissions::Rights, snapshot::see},
    problem::Problem,
};

/// The minimum time for which a result is cached.
const FRESH: Duration = Duration::from_secs(2);
/// Refreshing takes at most one part in this many of the time, so clusters with many groups are refreshed less often.
const SHARE: u32 = 20;
/// The maximum time for which a result is cached.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The timeout of a refresh.
const LOOK_TIME: Duration = Duration::from_secs(5);
/// The time window of the trend.
const TREND_TIME: Duration = Duration::from_secs(60);
/// The number of groups that are queried concurrently.
const AT_ONCE: usize = 16;
/// The maximum number of groups whose lag is computed.
const GROUPS_MAX: usize = 5_000;
/// The number of users whose results are cached.
const USERS_MAX: NonZeroUsize = NonZeroUsize::new(64).expect("it is not 0");

/// A group and its lag, if known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) summary: GroupSummary,
    pub(super) behind: Option<Behind>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Behind {
    /// The number of unread records.
    pub(super) records: u64,
    /// The lag per topic.
    pub(super) topics: BTreeMap<TopicId, u64>,
    pub(super) trend: Option<Trend>,
}

/// The cache key: the login, and whether the client is local. Unauthenticated local clients may see more than remote
/// ones.
type Key = (Option<LoginName>, bool);

fn key(caller: &Caller) -> Key {
    (caller.login.clone(), caller.visitor.from.ip().to_canonical().is_loopback())
}

/// The latest result for each user.
#[derive(Debug)]
pub(crate) struct Lags(Mutex<LruCache<Key, Arc<tokio::sync::Mutex<Last>>>>);

#[derive(Debug, Default)]
struct Last {
    fresh_until: Option<Instant>,
    groups: Arc<Vec<Group>>,
    /// The lags of the last minute, the oldest first.
    history: HashMap<Name, VecDeque<(Instant, u64)>>,
}

impl Default for Lags {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(USERS_MAX)))
    }
}

impl Lags {
    /// All groups that the user may see.
    pub(super) async fn of(&self, shared: &Shared, caller: &Caller) -> Result<Arc<Vec<Group>>, Problem> {
        // Reject a user who has lost access, even if a result is cached.
        Rights::of(caller).await?;
        let last = self.0.lock().get_or_insert(key(caller), Arc::default).clone();
        let mut last = last.lock_owned().await;
        let begun = Instant::now();
        if last.fresh_until.is_some_and(|until| until > begun) {
            return Ok(last.groups.clone());
        }
        let shared = shared.clone();
        let caller = caller.clone();
        // Most pages time out early. The refresh continues in the background, so that the next page load has the
        // result.
        let looking = tokio::spawn(async move {
            let looked = timeout(LOOK_TIME, look(&shared, &caller)).await;
            last.take(begun, looked.map_err(|_| Problem::not_ready("timed out while querying the consumer groups"))??);
            last.fresh_until = Some(Instant::now() + (begun.elapsed() * SHARE).clamp(FRESH, PAUSE_MAX));
            Ok::<_, Problem>(last.groups.clone())
        });
        looking.await.map_err(|error| Problem::internal(error.to_string()))?
    }

    /// Discards the result of a user who has changed a group, so that the next page shows the change.
    pub(super) fn invalidate(&self, caller: &Caller) {
        self.0.lock().pop(&key(caller));
    }
}

impl Last {
    fn take(&mut self, now: Instant, mut groups: Vec<Group>) {
        let mut before = std::mem::take(&mut self.history);
        for Group { summary, behind } in &mut groups {
            let Some(behind) = behind else { continue };
            let mut lags = before.remove(&summary.name).unwrap_or_default();
            lags.push_back((now, behind.records));
            while lags.front().is_some_and(|(at, _)| now.duration_since(*at) > TREND_TIME) {
                lags.pop_front();
            }
            behind.trend = trend(&lags.iter().map(|(_, records)| *records).collect::<Vec<u64>>());
            self.history.insert(summary.name.clone(), lags);
        }
        self.groups = Arc::new(groups);
    }
}

async fn look(shared: &Shared, caller: &Caller) -> Result<Vec<Group>, Problem> {
    let client = &caller.client;
    let (seen, groups) = tokio::try_join!(see(shared, caller), async { Ok(client.groups().await?) })?;
    let retained = &RetainedOffsets::of(seen.topics.iter());
    let groups = stream::iter(groups.into_iter().enumerate()).map(|(number, summary)| async move {
        let group = if number < GROUPS_MAX { client.group(&summary.name).await.ok() } else { None };
        let Some(group) = group else { return Group { behind: None, summary } };
        Group { behind: behind(&group, &retained.readable_by(client, &group).await), summary }
    });
    Ok(groups.buffered(AT_ONCE).collect().await)
}

/// Computes a group's lag. It is unknown if all of the group's topics are deleted or hidden from the user.
fn behind(group: &GroupInfo, retained: &RetainedOffsets) -> Option<Behind> {
    let mut behind = Behind::default();
    for (partition, records) in retained.lags(group) {
        behind.records += records;
        *behind.topics.entry(partition.topic).or_default() += records;
    }
    (group.committed.is_empty() || !behind.topics.is_empty()).then_some(behind)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate::{CommittedOffset, GroupState, PartitionId};

    use super::*;

    fn partition(topic: u64, index: u32) -> PartitionId {
        PartitionId { topic: TopicId(topic), index }
    }

    #[test]
    fn only_records_that_are_there_count() {
        let committed = [(partition(1, 0), 40), (partition(1, 1), 5), (partition(2, 0), 9), (partition(9, 0), 0)];
        let group = GroupInfo {
            name: Name::parse("billing").unwrap(),
            state: GroupState::Empty,
            epoch: 1,
            members: Vec::new(),
            committed: committed.map(|(id, offset)| (id, CommittedOffset { offset, committed_at_ms: 0 })).to_vec(),
        };
        let bounds = [(partition(1, 0), 0..42), (partition(1, 1), 10..20), (partition(2, 0), 0..7)];
        assert!(behind(&group, &RetainedOffsets::default()).is_none(), "hidden topics are not up to date");
        let behind = behind(&group, &bounds.into_iter().collect()).unwrap();
        assert_eq!((behind.records, behind.topics), (12, BTreeMap::from([(TopicId(1), 12), (TopicId(2), 0)])));
    }

    #[test]
    fn the_trend_forgets_what_is_older_than_a_minute() {
        let begin = Instant::now();
        let mut last = Last::default();
        let mut see = |second, records| {
            let summary = GroupSummary {
                name: Name::parse("billing").unwrap(),
                state: GroupState::Empty,
                member_count: 0,
                committed_partition_count: 1,
            };
            let behind = Some(Behind { records, ..Behind::default() });
            last.take(begin + Duration::from_secs(second), vec![Group { summary, behind }]);
            last.groups[0].behind.as_ref().unwrap().trend
        };
        assert_eq!((see(0, 100), see(2, 200)), (None, Some(Trend::Growing)));
        assert_eq!((see(70, 90), see(72, 80)), (None, Some(Trend::Shrinking)));
    }
}
