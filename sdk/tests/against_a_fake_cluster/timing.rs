//! Upper limits on durations.

use std::{env, time::Duration};

/// Asserts an upper limit in virtual time. In real time, it would test the speed of the machine.
#[track_caller]
pub(crate) fn assert_below(elapsed: Duration, limit: Duration) {
    assert!(elapsed < limit || env::var_os("TEST_IN_VIRTUAL_TIME").is_none(), "took {elapsed:?}");
}
