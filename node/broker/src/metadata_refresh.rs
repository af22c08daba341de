//! Refreshes of this node's metadata on behalf of clients.

use std::{sync::Arc, time::Duration};

use quorate_node_cluster::JoinedNode;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep_until},
};

/// The time for which a refresh waits for the metadata leader.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum time between two refreshes.
const REFRESH_INTERVAL: Duration = Duration::from_millis(50);

/// Refreshes of the metadata that concurrent requests share, so that rejected producers cannot flood its leader.
#[derive(Debug, Default)]
pub(crate) struct SharedRefresh(Mutex<Option<Refresh>>);

#[derive(Clone, Copy, Debug)]
struct Refresh {
    began: Instant,
    has_succeeded: bool,
}

impl SharedRefresh {
    /// Waits until this node has all metadata that was committed at `since`. Returns false if the metadata leader does
    /// not respond.
    pub(crate) async fn refresh(&self, joined: &Arc<JoinedNode>, since: Instant) -> bool {
        let mut last = self.0.lock().await;
        match *last {
            Some(last) if last.began > since => return last.has_succeeded,
            Some(last) => sleep_until(last.began + REFRESH_INTERVAL).await,
            None => {}
        }
        let began = Instant::now();
        let has_succeeded = joined.refresh_metadata(REFRESH_TIMEOUT).await;
        *last = Some(Refresh { began, has_succeeded });
        has_succeeded
    }
}
