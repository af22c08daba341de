//! Retries store operations while disk space or file descriptors are exhausted.

use std::{sync::Arc, time::Duration};

use super::KvError;

/// Pause between two tries.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs blocking work with the store, and retries it while the store lacks disk space or open files. For work that Raft
/// depends on: an error would stop the replica permanently.
pub(crate) async fn retry_on_shortage<T: Send + 'static>(
    work: impl Fn() -> Result<T, KvError> + Send + Sync + 'static,
) -> Result<T, KvError> {
    let work = Arc::new(work);
    loop {
        let once = work.clone();
        match tokio::task::spawn_blocking(move || once()).await {
            Ok(Err(error)) if error.shortage().is_some() => tokio::time::sleep(PAUSE).await,
            Ok(done) => return done,
            Err(error) => return Err(KvError(error.to_string())),
        }
    }
}
