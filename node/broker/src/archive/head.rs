//! The newest point, and what the next ones must upload again.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_archive::{Archive, ArchiveError, Inventory, PointName, Snapshot, Track};
use quorate_cluster_config::PartitionId;
use quorate_metadata::{MetadataState, TopicRow};

/// A point is full again after this many points or this time. A restore reads the points and packs since the last full
/// one.
pub(super) const FULL_EVERY_POINTS: u32 = 360;
const FULL_INTERVAL_MAX: Duration = Duration::from_secs(3_600);
/// A round uploads this many bytes of tails again, or more if it would otherwise take more than about this many rounds.
const RENEWED_BYTES: u64 = 128 << 20;
const RENEWAL_ROUNDS: u64 = 16;

/// The newest point of the archive.
#[derive(Debug, Default)]
pub(super) struct Head {
    /// Its name, even if the store lacks it. The next point follows it, so the history is complete if it is put back.
    pub(super) name: Option<PointName>,
    /// `None` if the next point must not need earlier ones.
    pub(super) snapshot: Option<Snapshot>,
    /// The number of repairs when it was loaded.
    pub(super) repairs: u64,
    /// The partitions that have lost an object. If that is a chunk, with the branch that their chain must leave.
    pub(super) lost: BTreeMap<PartitionId, Option<u64>>,
    /// True if the last cut was incomplete.
    pub(super) had_flaw: bool,
    /// The partition with which the renewal of the tails continues.
    renews_from: Option<PartitionId>,
}

impl Head {
    /// Reads the newest point, which is the `recorded` one or a later one.
    pub(super) async fn load(
        archive: &Archive,
        recorded: Option<PointName>,
        repairs: u64,
    ) -> Result<Self, ArchiveError> {
        let name = match recorded {
            Some(point) => archive.points(point.round..=u64::MAX).await?.pop().or(recorded),
            None => archive.newest(|_| true, |_| true).await?,
        };
        let mut head = Self { name, repairs, ..Self::default() };
        let Some(name) = name else { return Ok(head) };
        match archive.snapshot(name, |_| false).await {
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "the newest point of the archive cannot be read; the next one will not depend \
                     on it");
            }
            read => head.snapshot = Some(read?).filter(|snapshot| snapshot.contents.repairs >= repairs),
        }
        Ok(head)
    }

    pub(super) fn round(&self) -> u64 {
        self.name.map_or(0, |name| name.round)
    }

    /// Returns the partitions whose tails this round uploads again, and whether its point is then full. A full point
    /// thus needs few earlier packs, if any. An idle cluster writes one too, so that deleted records can expire.
    pub(super) fn renewals(&mut self, time_ms: i64, keep: Duration) -> (BTreeSet<PartitionId>, bool) {
        let mut renewed = BTreeSet::new();
        let from = self.renews_from.take();
        let Some(newest) = &self.snapshot else { return (renewed, true) };
        let is_old = Duration::from_millis(time_ms.abs_diff(newest.full.time_ms)) >= FULL_INTERVAL_MAX.min(keep);
        if newest.depth + 1 < FULL_EVERY_POINTS && !(is_old && newest.first_round() < newest.name.round) {
            return (renewed, false);
        }
        let size = |(partition, track): (&PartitionId, &Track)| Some((*partition, track.tail.as_ref()?.bytes));
        let tails = || newest.contents.tracks.iter().filter_map(size);
        let mut budget = RENEWED_BYTES.max(tails().map(|(_, bytes)| bytes).sum::<u64>() / RENEWAL_ROUNDS);
        for (partition, bytes) in tails().filter(|(partition, _)| Some(*partition) >= from) {
            if budget == 0 {
                self.renews_from = Some(partition);
                break;
            }
            budget = budget.saturating_sub(bytes);
            renewed.insert(partition);
        }
        (renewed, self.renews_from.is_none())
    }

    /// Notes the partitions that must be uploaded again. Returns damage that this cannot repair.
    pub(super) fn note_losses(&mut self, inventory: &Inventory, state: &MetadataState) -> Option<String> {
        let mut lasting = None;
        for (partition, needs) in inventory {
            if let Some(error) = needs.pack_error.as_ref().filter(|error| error.is_damage()) {
                tracing::warn!(%error, %partition, "uploading records to the archive again; earlier points stay damaged");
                self.lost.entry(*partition).or_default();
            }
            match needs.chunk_error.as_ref().filter(|error| error.is_damage()) {
                Some(error) if needs.has_lost_released() => {
                    let next = needs
                        .chunks
                        .iter()
                        .skip_while(|chunk| !error.object().is_some_and(|url| url.contains(&chunk.name.text())))
                        .nth(1);
                    let index = partition.index;
                    let end = next.map_or(needs.track.chain.end.offset, |next| next.name.offset);
                    let place = |topic: &TopicRow| {
                        format!("{error} (topic {}, partition {index}, before offset {end})", topic.name)
                    };
                    lasting = state.topic(partition.topic).map(place).or(lasting);
                }
                // Older nodes cannot restart a single chain.
                Some(error) if state.tracks_backup().is_err() => lasting = Some(error.to_string()),
                Some(error) => {
                    tracing::warn!(%error, %partition, "uploading a partition to the archive again; earlier points \
                         stay damaged");
                    self.lost.insert(*partition, Some(needs.track.chain.branch));
                }
                None => {}
            }
        }
        lasting
    }
}
