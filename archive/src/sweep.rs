//! The deletion of objects that no kept point needs. No rule depends on the age of an object.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use quorate_archive_format::{name_of, numbers_of};
use quorate_cluster_config::{PartitionId, TopicId};

use crate::{
    Archive, ArchiveError, ChunkName, PointName, Snapshot, Track,
    chunk::{CHUNKS, Place, directory_of},
    directory::UNFINISHED,
    history::HORIZONS,
    listing::follow,
    pack::PACKS,
    point::POINTS,
};

/// The number of concurrent deletions.
const DELETED_AT_ONCE: usize = 8;

impl Archive {
    /// Makes the newest whole point that `is_expired` the horizon, and returns it. `last_round` is that of the caller's newest
    /// point, because a later one may never be continued.
    ///
    /// # Errors
    /// If that point cannot be read.
    pub async fn advance_horizon(
        &self,
        last_round: u64,
        is_expired: impl Fn(i64) -> bool,
    ) -> Result<Option<Snapshot>, ArchiveError> {
        let history = self.history().await?;
        let is_horizon = |point: &&PointName| point.is_whole && point.round <= last_round && is_expired(point.time_ms);
        let Some(name) = history.kept().iter().rfind(is_horizon).copied() else { return Ok(None) };
        let horizon = self.snapshot(&history, name, |_| false).await?;
        if history.horizon != name.round {
            self.put(&format!("{HORIZONS}/{}", name_of(&[name.round])), Bytes::new()).await?;
        }
        Ok(Some(horizon))
    }

    /// Deletes what neither the horizon nor a later point needs, and returns the number of these objects. `is_deleted` says
    /// whether a topic was deleted before the horizon.
    ///
    /// # Errors
    /// If the store fails, or a chunk that the horizon needs is missing. The sweep can be repeated.
    pub async fn sweep(&self, horizon: &Snapshot, is_deleted: impl Fn(TopicId) -> bool) -> Result<usize, ArchiveError> {
        let (round, first_round) = (horizon.name.round, horizon.first_round());

        self.delete_if(HORIZONS, |text| numbers_of(text).is_some_and(|[of_name]| of_name < round)).await?;
        let mut deleted = self
            .delete_if(POINTS, |text| PointName::parse(text).is_some_and(|point| point.round < first_round))
            .await?;
        deleted +=
            self.delete_if(PACKS, |text| numbers_of(text).is_some_and(|[round, _, _]| round < first_round)).await?;
        let mut damage = None;
        for [topic, index] in
            self.list(CHUNKS, "").await?.iter().filter_map(|name| numbers_of(name)).collect::<Vec<_>>()
        {
            let partition = PartitionId { topic: TopicId(topic), index: index as u32 };
            // A chain with origins is complete here only later.
            let track = horizon.contents.tracks.get(&partition).filter(|track| track.chain.origins.is_empty());
            if let Some(track) = track {
                match self.sweep_chunks(partition, track).await {
                    Err(error) if error.is_damage() => damage = damage.or(Some(error)),
                    swept => deleted += swept?,
                }
            } else if is_deleted(partition.topic) {
                deleted += self.delete_if(&directory_of(partition), |text| ChunkName::parse(text).is_some()).await?;
                self.delete(&directory_of(partition)).await?;
            }
        }
        damage.map_or(Ok(deleted), Err)
    }

    /// Deletes the chunks that the track does not need, and that can no longer be appended to its chain.
    async fn sweep_chunks(&self, partition: PartitionId, track: &Track) -> Result<usize, ArchiveError> {
        let mut needed = BTreeSet::new();
        if let Some(last) = track.chain.last {
            let places = [Arc::new(Place { archive: self.clone(), partition })];
            let chunks = follow(&places, last.name, None, |name| track.needs_nothing_before(name)).await?.complete()?;
            needed.extend(chunks.iter().map(|chunk| chunk.name.id));
        }
        let is_obsolete = |chunk: ChunkName| chunk.serial <= track.chain.serial && !needed.contains(&chunk.id);
        self.delete_if(&directory_of(partition), |text| ChunkName::parse(text).is_some_and(is_obsolete)).await
    }

    /// Deletes objects by name, also those that were never finished.
    async fn delete_if(&self, directory: &str, is_obsolete: impl Fn(&str) -> bool) -> Result<usize, ArchiveError> {
        let mut names = self.list(directory, "").await?;
        names.retain(|name| is_obsolete(name.trim_end_matches(UNFINISHED)));
        let count = names.len();
        let delete = |name| async move { self.delete(&format!("{directory}/{name}")).await };
        stream::iter(names).map(Ok).try_for_each_concurrent(DELETED_AT_ONCE, delete).await.map(|()| count)
    }
}
