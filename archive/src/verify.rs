//! The check of every object that a kept point needs, and of the hash chain.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use quorate_cluster_config::PartitionId;

use crate::{Archive, ArchiveError, ChunkName, ChunkRef, Hash, Piece, Track};

/// The number of problems that a report lists.
const PROBLEMS_MAX: usize = 100;
/// The number of points whose objects are checked together.
const POINTS_AT_ONCE: usize = 256;
/// The number of partitions that are checked concurrently. Each holds one chunk in memory.
const PARTITIONS_AT_ONCE: usize = 12;

/// The result of a verification so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The number of points that were checked.
    pub points: u64,
    /// The number of kept points.
    pub points_total: u64,
    /// The bytes of log entries that were checked.
    pub bytes: u64,
    /// The hash of the newest point.
    pub newest: Option<Hash>,
    /// The first problems. Each names its object.
    pub problems: Vec<String>,
    /// Those of them that are missing or damaged objects.
    pub damage: Vec<ArchiveError>,
}

/// What is known of a partition.
#[derive(Default)]
struct Partition {
    /// The tracks whose chunks are not checked yet.
    tracks: Vec<Track>,
    chunks: BTreeSet<Hash>,
    last_piece: Option<Piece>,
    /// A chunk that was still at its origin in an earlier point.
    inherited: Option<ChunkRef>,
    is_deleted: bool,
}

impl Partition {
    /// Adds the track of a later point, and returns its piece if that is new.
    fn add(&mut self, track: Option<Track>) -> Option<Piece> {
        self.is_deleted = track.is_none();
        let track = track?;
        let piece = track.tail.as_ref().map(|tail| tail.last);
        if self.tracks.last().is_none_or(|last| last.chain != track.chain) {
            self.tracks.push(track);
        }
        piece.filter(|piece| self.last_piece.replace(*piece) != Some(*piece))
    }
}

struct Verifier<'a, P> {
    archive: &'a Archive,
    /// With the function that gets it after each step.
    report: Mutex<(Report, P)>,
}

impl Archive {
    /// Checks all kept points, one of which must have the `expected` hash. A sweep must not run meanwhile.
    ///
    /// # Errors
    /// If the storage fails. Missing and damaged objects are in the report.
    pub async fn verify(&self, expected: Option<&str>, progress: impl FnMut(&Report)) -> Result<Report, ArchiveError> {
        let horizon = self.horizon().await?;
        let kept = self.points(horizon..=u64::MAX).await?;
        let report = Report { points_total: kept.len() as u64, ..Report::default() };
        let verifier = Verifier { archive: self, report: Mutex::new((report, progress)) };
        let mut partitions = BTreeMap::<_, Partition>::new();
        let mut pieces = Vec::new();
        // Later points name only what has changed.
        if let Some(name) = kept.first()
            && let Some(first) = verifier.note(self.snapshot(*name, |_| true).await)?
        {
            pieces.extend(first.pieces.into_values().flatten());
            for (partition, track) in first.contents.tracks {
                partitions.entry(partition).or_default().add(Some(track));
            }
        }
        let mut has_expected = false;
        let mut last_round = 0;
        let mut newest = None;
        for names in kept.chunks(POINTS_AT_ONCE) {
            let mut points = self.read_points(names.to_vec());
            while let Some((name, read)) = points.next().await {
                let before = newest.take();
                let follows = std::mem::replace(&mut last_round, name.round) == name.previous;
                if !follows && name.previous >= horizon.max(1) {
                    verifier.note::<()>(Err(self.missing_point(name.previous)))?;
                }
                let Some((point, hash)) = verifier.note(read)? else { continue };
                if follows && point.previous.zip(before).is_some_and(|(named, found)| named != found) {
                    verifier.note::<()>(Err(self.damaged(&name.path(), "it does not continue the hash chain")))?;
                }
                for (partition, track) in point.tracks {
                    pieces.extend(partitions.entry(partition).or_default().add(track));
                }
                has_expected |= expected.is_some_and(|expected| hash.to_string().eq_ignore_ascii_case(expected));
                newest = Some(hash);
            }
            verifier.check(&mut partitions, std::mem::take(&mut pieces)).await?;
            verifier.advance(|report| {
                report.points += names.len() as u64;
                report.newest = newest;
            });
        }
        let mut report = verifier.report.into_inner().0;
        if let Some((partition, _)) =
            partitions.iter().find(|(_, known)| known.inherited.is_some() && !known.is_deleted)
        {
            report.problems.push(format!(
                "the old records of partition {partition} are still in the archive from which \
                 it was restored; keep that archive until they are copied"
            ));
        }
        if kept.is_empty() {
            report.problems.push(format!("{} has no point", self.url()));
        } else if expected.is_some() && !has_expected {
            report
                .problems
                .push("no kept point has the expected hash: it has expired, or the archive was rewritten".to_owned());
        }
        Ok(report)
    }
}

impl<P: FnMut(&Report)> Verifier<'_, P> {
    fn advance(&self, change: impl FnOnce(&mut Report)) {
        let (report, progress) = &mut *self.report.lock();
        change(report);
        progress(report);
    }

    /// Adds damage to the report.
    fn note<T>(&self, result: Result<T, ArchiveError>) -> Result<Option<T>, ArchiveError> {
        match result {
            Err(error) if error.is_damage() => {
                let report = &mut self.report.lock().0;
                if report.damage.len() < PROBLEMS_MAX && !report.damage.contains(&error) {
                    report.problems.push(error.to_string());
                    report.damage.push(error);
                }
                Ok(None)
            }
            other => other.map(Some),
        }
    }

    async fn check(
        &self,
        partitions: &mut BTreeMap<PartitionId, Partition>,
        pieces: Vec<Piece>,
    ) -> Result<(), ArchiveError> {
        let mut pieces = self.archive.read_pieces(pieces);
        let mut checks = Vec::new();
        while let Some((piece, read)) = pieces.next().await {
            self.note(read)?;
            self.report.lock().0.bytes += piece.bytes();
        }
        for (partition, known) in partitions.iter_mut().filter(|(_, known)| !known.tracks.is_empty()) {
            checks.push(self.check_tracks(*partition, known));
        }
        stream::iter(checks).buffer_unordered(PARTITIONS_AT_ONCE).try_collect().await
    }

    async fn check_tracks(&self, partition: PartitionId, known: &mut Partition) -> Result<(), ArchiveError> {
        for track in std::mem::take(&mut known.tracks) {
            // It may have expired before it was copied.
            let copied = known.inherited.take_if(|_| track.chain.origins.is_empty());
            let copied = copied.filter(|chunk| chunk.name.offset >= track.start_max.offset);
            self.check_chunks(partition, known, &track, copied, |name| name.offset <= track.start_max.offset).await?;
            self.check_chunks(partition, known, &track, track.chain.last, track.first_needed()).await?;
        }
        Ok(())
    }

    async fn check_chunks(
        &self,
        partition: PartitionId,
        known: &mut Partition,
        track: &Track,
        mut next: Option<ChunkRef>,
        mut is_first: impl FnMut(ChunkName) -> bool,
    ) -> Result<(), ArchiveError> {
        while let Some(named) = next.take().filter(|named| known.chunks.insert(named.hash)) {
            let read = self.archive.stored(partition, named.name).read(Some(named.hash), None).await;
            // It is still in the archive from which the partition was restored.
            let is_inherited = !track.chain.origins.is_empty() && named.name.index < track.chain.released_end().index;
            if is_inherited && matches!(read, Err(ArchiveError::Missing(_))) {
                known.chunks.remove(&named.hash);
                known.inherited = Some(named);
                break;
            }
            let Some((chunk, _)) = self.note(read)? else { break };
            next = chunk.previous.filter(|_| !is_first(named.name));
            self.advance(|report| report.bytes += named.name.bytes);
        }
        Ok(())
    }
}
