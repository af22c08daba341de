//! The descriptions of topics that were looked up a moment ago.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use quorate_cluster_config::TopicName;
use quorate_protocol::TopicInfo;

/// The time for which a description is reused.
const AGE_MAX: Duration = Duration::from_secs(1);

/// Descriptions that were fetched since one time, and at one metadata index. They are discarded together.
#[derive(Debug, Default)]
pub(crate) struct RecentTopics(Mutex<Generation>);

#[derive(Debug, Default)]
struct Generation {
    began: Option<(Instant, u64)>,
    topics: HashMap<TopicName, Arc<TopicInfo>>,
}

impl RecentTopics {
    /// Returns a description, unless it is old or the client has learned of a change of the metadata since.
    pub(crate) async fn get_or_fetch<E>(
        &self,
        name: &TopicName,
        metadata_index: u64,
        fetch: impl Future<Output = Result<TopicInfo, E>>,
    ) -> Result<Arc<TopicInfo>, E> {
        let began = {
            let mut known = self.0.lock();
            if known.began.is_none_or(|(at, index)| at.elapsed() >= AGE_MAX || index != metadata_index) {
                *known = Generation { began: Some((Instant::now(), metadata_index)), topics: HashMap::new() };
            }
            if let Some(topic) = known.topics.get(name) {
                return Ok(topic.clone());
            }
            known.began
        };
        let topic = Arc::new(fetch.await?);
        let mut known = self.0.lock();
        if known.began == began {
            known.topics.insert(name.clone(), topic.clone());
        }
        Ok(topic)
    }
}
