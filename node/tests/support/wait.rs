//! Polling with a deadline.

use std::{fmt::Debug, time::Duration};

use tokio::time::{Instant, sleep, timeout_at};

/// A timeout much longer than any operation in these tests.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(20);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// Repeats an attempt until it succeeds, and returns its value. Panics after [`PATIENCE`], even during an attempt.
pub(crate) async fn until<O: Outcome>(what: &str, mut attempt: impl AsyncFnMut() -> O) -> O::Value {
    let began = Instant::now();
    let mut last = "none".to_owned();
    while began.elapsed() < PATIENCE {
        let Ok(outcome) = timeout_at(began + PATIENCE, attempt()).await else { break };
        match outcome.into_result() {
            Ok(value) => return value,
            Err(found) => last = found,
        }
        // Fewer attempts make a long wait cheaper in virtual time.
        sleep((began.elapsed() / 8).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)).await;
    }
    panic!("waited {PATIENCE:?} until {what}; last result: {last}");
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
