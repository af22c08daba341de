//! Waits for conditions.

use std::time::{Duration, Instant};

use tokio::sync::{Mutex, MutexGuard};

/// The polling interval for conditions.
const POLL: Duration = Duration::from_millis(25);

fn poll_interval_max() -> Duration {
    if quorate_testing::simulation::is_simulated() { 10 * POLL } else { POLL }
}

static ALONE: Mutex<()> = Mutex::const_new(());

/// Under `cargo test`, lets only one test run at a time, because each runs three nodes on few cores. `make test` gives
/// each test its own process, and its runner decides how many run at once.
pub async fn alone() -> MutexGuard<'static, ()> {
    ALONE.lock().await
}

/// Calls `look` until it succeeds. Returns its result.
///
/// # Panics
/// If it does not succeed in time, with the last reason.
pub async fn until<T>(what: &str, within: Duration, look: impl AsyncFnMut() -> Result<T, String>) -> T {
    eventually(what, within, look).await.unwrap_or_else(|why| panic!("{why}")).0
}

/// Like [`until`], and also returns how long that took.
///
/// # Errors
/// If it does not succeed in time.
pub async fn eventually<T>(
    what: &str,
    within: Duration,
    mut look: impl AsyncFnMut() -> Result<T, String>,
) -> Result<(T, Duration), String> {
    let began = Instant::now();
    loop {
        match look().await {
            Ok(found) => return Ok((found, began.elapsed())),
            Err(why) if began.elapsed() >= within => return Err(format!("waited {within:?} until {what}: {why}")),
            // Few polls make a long wait cheap in virtual time.
            Err(_) => tokio::time::sleep((began.elapsed() / 8).clamp(POLL, poll_interval_max())).await,
        }
    }
}
