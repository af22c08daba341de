//! The deletion of objects that no kept point needs. No rule depends on the age of an object.
//!
//! A *point* is the state of the cluster at one time, with a *track* of archived entries for each partition. The
//! *horizon* is the oldest point that is kept. `docs/internals/archive.md` describes these objects.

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
    summary::SUMMARIES,
};

/// The number of concurrent deletions.
const DELETED_AT_ONCE: usize = 8;

impl Archive {
    /// Makes the newest whole point that `is_expired` the horizon, and returns it. `last_round` is that of the caller's
    /// newest point, because a later one may never be continued.
    ///
    /// # Errors
    /// If that point cannot be read.
    pub async fn advance_horizon(
        &self,
        last_round: u64,
        is_expired: impl Fn(i64) -> bool,
    ) -> Result<Option<Snapshot>, ArchiveError> {
        let is_allowed = |point: PointName| point.is_whole && point.round <= last_round;
        let Some(name) = self.newest(is_expired, is_allowed).await? else { return Ok(None) };
        let horizon = self.snapshot(name, |_| false).await?;
        if self.horizon().await? != name.round {
            self.put(&format!("{HORIZONS}/{}", name_of(&[name.round])), Bytes::new()).await?;
        }
        Ok(Some(horizon))
    }

    /// Deletes what neither the horizon nor a later point needs, and returns the number of these objects. `is_deleted`
    /// says whether a topic was deleted before the horizon, and `is_spared` whether a partition keeps all chunks
    /// despite its track.
    ///
    /// # Errors
    /// If the store fails, or a chunk that the horizon needs is missing. The sweep can be repeated.
    pub async fn sweep(
        &self,
        horizon: &Snapshot,
        is_deleted: impl Fn(TopicId) -> bool,
        is_spared: impl Fn(PartitionId, &Track) -> bool,
    ) -> Result<usize, ArchiveError> {
        let round = horizon.name.round;
        let first_round = horizon.first_round();

        self.delete_if(HORIZONS, |text| numbers_of(text).is_some_and(|[of_name]| of_name < round)).await?;
        let mut deleted = 0;
        for (directory, kept_from) in [(SUMMARIES, round), (POINTS, first_round), (PACKS, first_round)] {
            let names = self.list_rounds(directory, 0..=kept_from.saturating_sub(1)).await?;
            // A pack is named by its round, its node and its number.
            let is_ours = |text: &str| PointName::parse(text).is_some() || numbers_of::<3>(text).is_some();
            deleted += self.delete_of(directory, names, is_ours).await?;
        }
        let mut damage = None;
        for [topic, index] in
            self.list(CHUNKS, "").await?.iter().filter_map(|name| numbers_of(name)).collect::<Vec<_>>()
        {
            let partition = PartitionId { topic: TopicId(topic), index: index as u32 };
            // A restored partition reads chunks of its origins until it has copied them, so its chain is incomplete.
            let track = horizon
                .contents
                .tracks
                .get(&partition)
                .filter(|track| track.chain.origins.is_empty() && !is_spared(partition, track));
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
            // Older builds cannot restore a tiered partition without the trimmed beginning of its first segment.
            let mut chunks = follow(&places, last.name, None, |name| track.needs_nothing_before(name)).await?;
            // If that beginning is damaged or gone, keep the chunks that this build needs.
            if chunks.damage.is_some() {
                chunks = follow(&places, last.name, None, track.first_needed()).await?;
            }
            needed.extend(chunks.complete()?.iter().map(|chunk| chunk.name.id));
        }
        let is_obsolete = |chunk: ChunkName| chunk.serial <= track.chain.serial && !needed.contains(&chunk.id);
        self.delete_if(&directory_of(partition), |text| ChunkName::parse(text).is_some_and(is_obsolete)).await
    }

    /// Deletes objects by name, also those that were never finished.
    async fn delete_if(&self, directory: &str, is_obsolete: impl Fn(&str) -> bool) -> Result<usize, ArchiveError> {
        self.delete_of(directory, self.list(directory, "").await?, is_obsolete).await
    }

    async fn delete_of(
        &self,
        directory: &str,
        mut names: Vec<String>,
        is_obsolete: impl Fn(&str) -> bool,
    ) -> Result<usize, ArchiveError> {
        names.retain(|name| is_obsolete(name.trim_end_matches(UNFINISHED)));
        let count = names.len();
        let delete = |name| async move { self.delete(&format!("{directory}/{name}")).await };
        stream::iter(names).map(Ok).try_for_each_concurrent(DELETED_AT_ONCE, delete).await.map(|()| count)
    }
}
