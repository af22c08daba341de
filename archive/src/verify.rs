//! The check of every object that a kept point needs, and of the hash chain.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster_config::PartitionId;

use crate::{Archive, ArchiveError, ChunkRef, Hash, Piece, Track};

/// The number of problems that a report lists.
const PROBLEMS_MAX: usize = 100;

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
    /// The first problem that is a missing or damaged object.
    pub damage: Option<String>,
}

struct Verifier<'a, P> {
    archive: &'a Archive,
    report: Report,
    progress: P,
    chunks: BTreeSet<(PartitionId, Hash)>,
    last_pieces: BTreeMap<PartitionId, Piece>,
    /// Chunks that were still at their origins in an earlier point.
    inherited: BTreeMap<PartitionId, ChunkRef>,
}

impl Archive {
    /// Checks all kept points, one of which must have the `expected` hash. A sweep must not run meanwhile.
    ///
    /// # Errors
    /// If the storage fails. Missing and damaged objects are in the report.
    pub async fn verify(&self, expected: Option<&str>, progress: impl FnMut(&Report)) -> Result<Report, ArchiveError> {
        let history = self.history().await?;
        let report = Report { points_total: history.kept().len() as u64, ..Report::default() };
        let mut verifier = Verifier {
            archive: self,
            report,
            progress,
            chunks: BTreeSet::new(),
            last_pieces: BTreeMap::new(),
            inherited: BTreeMap::new(),
        };
        let (mut has_expected, mut last) = (false, None);
        for name in history.kept().iter().copied() {
            let before = verifier.report.newest.take();
            if last.is_none() {
                // Later points name only what has changed.
                if let Some(first) = verifier.note(self.snapshot(&history, name, |_| true).await)? {
                    for (partition, pieces) in first.pieces {
                        for piece in pieces {
                            verifier.check_piece(partition, piece).await?;
                        }
                    }
                    for (partition, track) in &first.contents.tracks {
                        verifier.check_track(*partition, track).await?;
                    }
                }
            }
            if name.previous >= history.horizon.max(1) {
                verifier.note(history.point_of(self, name.previous))?;
            }
            if let Some((point, hash)) = verifier.note(self.point(name, None).await)? {
                if last == Some(name.previous)
                    && point.previous.zip(before).is_some_and(|(named, found)| named != found)
                {
                    verifier.note::<()>(Err(self.damaged(&name.path(), "it does not continue the hash chain")))?;
                }
                for (partition, track) in &point.tracks {
                    match track {
                        Some(track) => verifier.check_track(*partition, track).await?,
                        None => _ = verifier.inherited.remove(partition),
                    }
                }
                has_expected |= expected.is_some_and(|expected| hash.to_string().eq_ignore_ascii_case(expected));
                verifier.report.newest = Some(hash);
            }

            (last, verifier.report.points) = (Some(name.round), verifier.report.points + 1);
            (verifier.progress)(&verifier.report);
        }
        let mut report = verifier.report;
        if let Some(partition) = verifier.inherited.keys().next() {
            report.problems.push(format!("the old records of partition {partition} are still in the archive from which it was restored; keep that archive until they are copied"));
        }
        if last.is_none() {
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
    /// Adds damage to the report.
    fn note<T>(&mut self, result: Result<T, ArchiveError>) -> Result<Option<T>, ArchiveError> {
        match result {
            Err(error) if error.is_damage() => {
                self.report.damage.get_or_insert_with(|| error.to_string());
                let (problems, problem) = (&mut self.report.problems, error.to_string());
                if problems.len() < PROBLEMS_MAX && !problems.contains(&problem) {
                    problems.push(problem);
                }
                Ok(None)
            }
            other => other.map(Some),
        }
    }

    async fn check_piece(&mut self, partition: PartitionId, piece: Piece) -> Result<(), ArchiveError> {
        if self.last_pieces.insert(partition, piece) != Some(piece) {
            self.note(self.archive.piece(piece).await)?;
            self.report.bytes += piece.bytes();
        }
        Ok(())
    }

    async fn check_track(&mut self, partition: PartitionId, track: &Track) -> Result<(), ArchiveError> {
        if let Some(tail) = &track.tail {
            self.check_piece(partition, tail.last).await?;
        }
        let copied = if track.chain.origins.is_empty() { self.inherited.remove(&partition) } else { None };
        // It may have expired before it was copied.
        self.check_chunks(partition, track, copied.filter(|chunk| chunk.name.offset >= track.start_max.1)).await?;
        self.check_chunks(partition, track, track.chain.last).await
    }

    async fn check_chunks(
        &mut self,
        partition: PartitionId,
        track: &Track,
        mut next: Option<ChunkRef>,
    ) -> Result<(), ArchiveError> {
        while let Some(named) = next.take().filter(|named| self.chunks.insert((partition, named.hash))) {
            let read = self.archive.stored(partition, named.name).read(Some(named.hash), None).await;
            // It is still in the archive from which the partition was restored.
            let is_inherited = !track.chain.origins.is_empty() && named.name.index < track.chain.released_end().index;
            if is_inherited && matches!(read, Err(ArchiveError::Missing(_))) {
                self.chunks.remove(&(partition, named.hash));
                self.inherited.insert(partition, named);
                break;
            }
            let Some((chunk, _)) = self.note(read)? else { break };
            next = chunk.previous.filter(|_| !track.needs_nothing_before(named.name));
            self.report.bytes += named.name.bytes;
            (self.progress)(&self.report);
        }
        Ok(())
    }
}
