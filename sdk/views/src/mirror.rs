//! The status of mirrors.

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    Client, Error, TopicId, TopicName, TopicOptions,
    mirror::{MirrorInfo, MirrorProgress, MirrorState, Mirrors},
    topic_options::MIRROR_SOURCE,
};
use serde::Serialize;
use utoipa::ToSchema;

use crate::milliseconds;

/// The number of mirrors whose progress is requested at once.
const REQUESTS_IN_FLIGHT_MAX: usize = 32;

/// A topic that is copied from another cluster.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct MirrorView {
    /// The topic.
    pub topic: String,
    /// The ID of the source cluster, a slash, and the ID of the topic there.
    pub source: String,
    /// The worst state of a partition.
    pub state: &'static str,
    /// The number of offsets by which all partitions were last known to be behind.
    pub lag: u64,
    /// The greatest delay of a partition. Null until all partitions have caught up once.
    pub delay_ms: Option<u64>,
    /// The partitions, in order.
    pub partitions: Vec<MirrorPartitionView>,
}

/// A partition of a mirror.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct MirrorPartitionView {
    /// Its index.
    pub partition: u32,
    /// `following`; `copying` if it is more than a minute behind; `stale` if it has not advanced for a minute; or
    /// `stopped` if it needs an operator.
    pub state: &'static str,
    /// The end offset of the copy, at the last report of a copier.
    pub end_offset: u64,
    /// The end offset of the source at that time.
    pub source_end_offset: u64,
    /// The time for which the source may have accepted records that the copy lacks. Null until it has caught up once.
    pub delay_ms: Option<u64>,
    /// The reason why it is stale or stopped.
    pub problem: Option<String>,
}

impl MirrorView {
    /// Reads the status of one mirror.
    ///
    /// # Errors
    /// If its coordinator does not respond.
    pub async fn read(client: &Client, id: TopicId, name: &TopicName, options: &TopicOptions) -> Result<Self, Error> {
        let stored = Mirrors::of(client).progress(id, Vec::new()).await?;
        let now_ms = stored.now_ms;
        let state = stored.partitions.iter().map(|progress| progress.state(now_ms)).max();
        let partitions = (0..).zip(&stored.partitions);
        let partitions: Vec<_> =
            partitions.map(|(index, progress)| MirrorPartitionView::new(index, progress, now_ms)).collect();
        Ok(Self {
            topic: name.to_string(),
            source: options.get(MIRROR_SOURCE).unwrap_or_default().to_owned(),
            state: state.unwrap_or(MirrorState::Stale).name(),
            lag: stored.partitions.iter().map(MirrorProgress::lag).fold(0, u64::saturating_add),
            delay_ms: partitions.iter().try_fold(0, |greatest, partition| Some(partition.delay_ms?.max(greatest))),
            partitions,
        })
    }

    /// Reads the status of the mirrors whose names are selected, by name.
    ///
    /// # Errors
    /// If the metadata leader or a coordinator does not respond.
    pub async fn list(client: &Client, is_selected: impl Fn(&TopicName) -> bool) -> Result<Vec<Self>, Error> {
        let mut mirrors = Mirrors::of(client).list().await?;
        mirrors.retain(|mirror| is_selected(&mirror.name));
        let read =
            |mirror: MirrorInfo| async move { Self::read(client, mirror.id, &mirror.name, &mirror.options).await };
        stream::iter(mirrors).map(read).buffered(REQUESTS_IN_FLIGHT_MAX).try_collect().await
    }

    /// Returns the distinct problems, each with the partitions that have it.
    #[must_use]
    pub fn problems(&self) -> Vec<(&str, Vec<u32>)> {
        let mut problems: Vec<(&str, Vec<u32>)> = Vec::new();
        for partition in &self.partitions {
            let Some(problem) = partition.problem.as_deref() else { continue };
            match problems.iter_mut().find(|(known, _)| *known == problem) {
                Some((_, partitions)) => partitions.push(partition.partition),
                None => problems.push((problem, vec![partition.partition])),
            }
        }
        problems
    }
}

impl MirrorPartitionView {
    fn new(partition: u32, progress: &MirrorProgress, now_ms: i64) -> Self {
        const NO_COPIER: &str = "no copier reports any progress; check that `quorate mirror run TOPIC` is running";
        let state = progress.state(now_ms);
        let problem = progress.problem.as_ref().map_or(NO_COPIER, |problem| &problem.message);
        Self {
            partition,
            state: state.name(),
            end_offset: progress.end_offset,
            source_end_offset: progress.source_end_offset,
            delay_ms: progress.delay(now_ms).map(milliseconds),
            problem: (state >= MirrorState::Stale).then(|| problem.to_owned()),
        }
    }
}
