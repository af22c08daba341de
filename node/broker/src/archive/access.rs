//! Finds out whether this node cannot use the archive although most others can. It then gives up its leaderships.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_archive::{Operation, PointName};
use quorate_node_cluster::{JoinedNode, every};
use tokio::time::{Instant, timeout};

use super::{
    ArchiveService, archives,
    calls::{CALL_TIMEOUT, Request},
    own_archive, text,
};

const TICK: Duration = Duration::from_millis(500);
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The nodes that must have access for the lack of it to count as this node's fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Enough {
    /// For an upload, which must not go to another store than the point.
    One,
    Half,
}

/// Returns the newest point according to the metadata.
pub(super) fn recorded_point(joined: &JoinedNode) -> Option<PointName> {
    PointName::parse(joined.metadata.state().backup().newest.as_deref()?)
}

/// Checks that this node finds the newest point, which a stale or foreign store lacks.
pub(super) async fn probe(joined: &JoinedNode, writes: bool) -> Result<(), String> {
    let archive = own_archive(joined)?;
    let probe = async {
        match recorded_point(joined) {
            Some(point) => archive.check_point(point).await?,
            None => _ = archive.marker().await?,
        }
        if writes { archive.probe(joined.identity.node).await } else { Ok(()) }
    };
    timeout(PROBE_TIMEOUT, probe).await.map_err(|_| format!("{} does not respond", archive.url()))?.map_err(text)
}

impl ArchiveService {
    /// Fails if this node cannot use the archive, but enough others can.
    pub(super) async fn check_access(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        writes: bool,
        enough: Enough,
    ) -> Result<(), String> {
        if joined.metadata.state().tracks_backup().is_err() || probe(joined, writes).await.is_ok() {
            return Ok(());
        }
        let nodes = joined.reachable_nodes();
        let probes = nodes.iter().map(|node| self.ask(joined, *node, Request::Probe, PROBE_TIMEOUT + CALL_TIMEOUT));
        let working = join_all(probes).await.iter().flatten().count();
        // Again, because the store may just have returned.
        if 2 * working >= nodes.len() || working > 0 && enough == Enough::One {
            probe(joined, writes).await
        } else {
            Ok(())
        }
    }

    pub(super) async fn watch_access(self: Arc<Self>, joined: Arc<JoinedNode>) {
        let mut ticks = every(TICK);
        let mut probed_at = None::<Instant>;
        let mut put_errors = 0;
        loop {
            ticks.tick().await;
            let state = joined.metadata.state();
            let is_enabled = state.archive().schedule.is_some();
            let is_due = is_enabled && probed_at.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL);
            if !is_enabled || state.nodes().count() < 2 {
                *joined.healing.archive_error.lock() = None;
            } else if is_due {
                let errors = archives(&joined).traffic(Operation::Put).errors;
                let writes = std::mem::replace(&mut put_errors, errors) < errors
                    || joined.healing.archive_error.lock().is_some();
                let checked = match own_archive(&joined) {
                    Ok(_) => self.check_access(&joined, writes, Enough::Half).await,
                    Err(unset) => Err(unset),
                };
                *joined.healing.archive_error.lock() =
                    checked.err().map(|why| format!("it cannot use the archive: {why}"));
            }
            if is_due {
                if let Ok(archive) = own_archive(&joined) {
                    _ = timeout(PROBE_TIMEOUT, archive.recheck_denials(joined.identity.node)).await;
                }
                probed_at = Some(Instant::now());
            }
        }
    }
}
