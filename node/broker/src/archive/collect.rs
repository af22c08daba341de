//! Has the nodes upload a cut, and decides which of their tracks a point may have.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::future::join_all;
use quorate_archive::{Contents, Tail, Track};
use quorate_cluster_config::{Name, NodeId, PartitionId, limits::RECOVERY_TERMS_SKIPPED};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{coordinator_of, encode};
use quorate_raft::Cut;

use super::{
    ArchiveService,
    calls::{Request, Response},
    cut::ClusterCut,
    head::Head,
    text,
    upload::{Job, PIECES_MAX, Round, UPLOAD_TIMEOUT},
};
use crate::system_topic::MAJORITY_TIMEOUT;

/// A renewed tail becomes a chunk if it has this fraction of `archive.chunk_bytes`.
const CHUNK_FRACTION_MIN: u64 = 64;

/// Returns true if an unsafe recovery lies between two tracks. It may bring back a chain whose chunks have expired.
pub(super) fn is_recovered(earlier: &Track, later: &Track) -> bool {
    later.end.term.abs_diff(earlier.end.term) >= RECOVERY_TERMS_SKIPPED / 2
}

/// Returns the track for a point, unless the earlier one must stay. Until a new chain reaches a cut, it may lack
/// records that compaction has moved further back in the log.
fn accepted(earlier: Option<&Track>, mut track: Track, cut: Cut) -> Option<Track> {
    let same_chunks = earlier.filter(|earlier| earlier.chain.end == track.chain.end);
    if let Some((tail, earlier)) = track.tail.as_mut().zip(same_chunks.and_then(|earlier| earlier.tail.as_ref())) {
        // A renewal does not postpone the chunk.
        tail.first_time_ms = earlier.first_time_ms;
    }
    if track.end == cut.end {
        return Some(Track { start_max: cut.start_max, ..track });
    }
    #[cfg(feature = "planted-bugs")]
    if quorate_planted_bugs::PlantedBug::PointHasHalfCopy.is_planted() {
        return Some(track);
    }
    let continues = |earlier: &Track| {
        earlier.chain.branch == track.chain.branch
            && earlier.end.index <= track.end.index
            && !is_recovered(earlier, &track)
    };
    earlier.is_some_and(continues).then_some(track)
}

/// Returns a track that makes a node upload its tail again: as a chunk if it is large, and otherwise as one piece.
fn for_renewal(track: Track, chunk_bytes: u64) -> Track {
    match track.tail.clone().filter(|tail| tail.bytes >= chunk_bytes / CHUNK_FRACTION_MIN) {
        Some(tail) => Track { tail: Some(Tail { count: PIECES_MAX, ..tail }), ..track },
        None => Track { tail: None, end: track.chain.end, ..track },
    }
}

impl ArchiveService {
    /// Has the nodes upload what a cut adds to the previous point. Also returns the reason why that is incomplete.
    pub(super) async fn collect(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        round: Round,
        ClusterCut { catalog, partitions, groups, mut flaw }: ClusterCut,
        head: &Head,
        renewed: &BTreeSet<PartitionId>,
    ) -> Result<(Contents, Option<String>), String> {
        let mut contents = Contents {
            repairs: round.repairs,
            catalog: encode(&catalog).map_err(text)?.into(),
            ..head.snapshot.as_ref().map(|previous| previous.contents.clone()).unwrap_or_default()
        };
        contents.tracks.retain(|partition, _| partitions.contains_key(partition) && !head.lost.contains_key(partition));
        contents
            .groups
            .retain(|name, _| Name::parse_group(name).is_ok_and(|name| !groups.contains_key(&coordinator_of(&name))));
        contents.groups.extend(groups.into_values().flatten());

        let cuts = || partitions.iter().filter_map(|(partition, cut)| Some((*partition, (*cut)?)));
        let mut jobs: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for (partition, (node, cut)) in cuts() {
            let mut job = Job { partition, track: contents.tracks.get(&partition).cloned(), cut };
            if renewed.contains(&partition) {
                job.track = job.track.map(|track| for_renewal(track, joined.config.archive.chunk_bytes));
            }
            if !job.is_done(round.time_ms) {
                jobs.entry(node).or_default().push(job);
            }
        }
        let lost_branch = |partition| head.lost.get(&partition).copied().flatten();
        let upload = |(node, jobs): (_, Vec<Job>)| async move {
            let branches: Vec<_> =
                jobs.iter().filter_map(|job| Some((job.partition, lost_branch(job.partition)?))).collect();
            if !branches.is_empty() {
                // The track of a chain that was not restarted is rejected below.
                drop(self.ask(joined, node, Request::Restart(branches), MAJORITY_TIMEOUT).await);
            }
            self.ask(joined, node, Request::Upload(round, jobs), UPLOAD_TIMEOUT).await
        };
        let mut uploaded = BTreeMap::new();
        let mut failure = None;
        let mut backlog = 0;
        for response in join_all(jobs.into_iter().map(upload)).await {
            match response {
                Ok(Response::Uploaded(tracks, error)) => {
                    uploaded.extend(tracks);
                    failure = failure.or(error);
                }
                other => failure = failure.or(other.err()),
            }
        }
        for (partition, (_, cut)) in cuts() {
            let new = uploaded.remove(&partition).filter(|track| Some(track.chain.branch) != lost_branch(partition));
            let earlier = contents.tracks.get(&partition);
            let reached = new.as_ref().or(earlier).map_or(0, |track| track.end.index);
            contents.tracks.extend(new.and_then(|track| accepted(earlier, track, cut)).map(|track| (partition, track)));
            if contents.tracks.get(&partition).map(|track| track.end).unwrap_or_default() != cut.end {
                backlog += cut.end.index.saturating_sub(reached);
                let slow = || "the upload has not caught up; if that lasts, raise archive.bytes_per_second".to_owned();
                flaw = flaw.or_else(|| failure.clone()).or_else(|| Some(slow()));
            }
        }
        if backlog > 0 && failure.is_none() && head.lost.is_empty() {
            self.round_requested.notify_one();
        }
        let mut progress = self.progress.lock();
        progress.backlog_entries = backlog;
        progress.inheriting_partitions =
            contents.tracks.values().filter(|track| !track.chain.origins.is_empty()).count() as u32;
        Ok((contents, flaw))
    }
}
