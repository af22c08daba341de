//! Polling with a deadline.

use std::{fmt::Debug, time::Duration};

use tokio::time::{Instant, sleep, timeout_at};

/// A timeout much longer than any operation in these tests.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Repeats an attempt until it succeeds, and returns its value. Panics after [`WAIT_MAX`], even during an attempt.
pub(crate) async fn until<O: Outcome>(what: &str, attempt: impl AsyncFnMut() -> O) -> O::Value {
    until_every(POLL_INTERVAL, what, attempt).await
}

/// Like [`until`], with another interval between attempts, for a state that lasts only briefly.
pub(crate) async fn until_every<O: Outcome>(
    interval: Duration,
    what: &str,
    mut attempt: impl AsyncFnMut() -> O,
) -> O::Value {
    let deadline = Instant::now() + WAIT_MAX;
    let mut last = "none".to_owned();
    while Instant::now() < deadline {
        let Ok(outcome) = timeout_at(deadline, attempt()).await else { break };
        match outcome.into_result() {
            Ok(value) => return value,
            Err(found) => last = found,
        }
        sleep(interval).await;
    }
    panic!("waited {WAIT_MAX:?} until {what}; last result: {last}");
}

/// The result of one attempt. `true`, `Some` and `Ok` end the wait.
pub(crate) trait Outcome {
    type Value;

    /// Returns the awaited value, or a description of what was found instead.
    fn into_result(self) -> Result<Self::Value, String>;
}

impl Outcome for bool {
    type Value = ();

    fn into_result(self) -> Result<(), String> {
        if self { Ok(()) } else { Err("false".to_owned()) }
    }
}

impl<T> Outcome for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.ok_or_else(|| "None".to_owned())
    }
}

impl<T, E: Debug> Outcome for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.map_err(|error| format!("{error:?}"))
    }
}
