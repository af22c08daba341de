//! Upper limits on durations, and polling with a deadline.

use std::{env, time::Duration};

use tokio::time::{Instant, sleep};

/// A timeout much longer than any operation in these tests.
const WAIT_MAX: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Asserts an upper limit in virtual time. In real time, it would test the speed of the machine.
#[track_caller]
pub(crate) fn assert_below(elapsed: Duration, limit: Duration) {
    assert!(elapsed < limit || env::var_os("TEST_IN_VIRTUAL_TIME").is_none(), "took {elapsed:?}");
}

/// Waits until a condition holds. Panics after [`WAIT_MAX`].
pub(crate) async fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + WAIT_MAX;
    while !holds() {
        assert!(Instant::now() < deadline, "waited {WAIT_MAX:?} until {what}");
        sleep(POLL_INTERVAL).await;
    }
}
