//! Retry state for one operation: backoff, deadline, and whether an attempt may have taken effect.

use std::time::{Duration, Instant};

use quorate_cluster_config::NodeId;
use quorate_protocol::ApiError;

use super::Call;
use crate::{active_clock, backoff::Backoff, connection::CallFailure, error::Error, place::Place};

const ATTEMPT_TIMEOUT_MAX: Duration = Duration::from_secs(4);

/// Returns the timeout of one attempt, given the operation's `timeout`. It is short enough to leave time for other
/// nodes.
pub(crate) fn attempt_timeout(timeout: Duration) -> Duration {
    (timeout / 3).clamp(Duration::from_millis(250), ATTEMPT_TIMEOUT_MAX)
}

#[derive(Debug)]
pub(crate) struct Attempts {
    action: String,
    place: Box<Place>,
    /// Measured by `active_clock`, because no attempts are made while the process is suspended.
    started: Instant,
    timeout: Duration,
    backoff: Backoff,
    outcome_unknown: bool,
    /// The failure of the previous attempt. The deadline may cut the last one short.
    previous: Option<CallFailure>,
}

impl Attempts {
    pub(crate) fn new(call: Call) -> Self {
        let Call { action, place, timeout, .. } = call;
        let place = place.unwrap_or_default();
        Self {
            action,
            place,
            started: active_clock::now(),
            timeout,
            backoff: Backoff::default(),
            outcome_unknown: false,
            previous: None,
        }
    }

    /// Remembers which node the next attempt is sent to.
    pub(crate) fn ask(&mut self, node: Option<NodeId>) {
        self.place.node = node.or(self.place.node);
    }

    /// The deadline of the whole call.
    pub(crate) fn deadline(&self) -> Instant {
        active_clock::timer(self.started + self.timeout)
    }

    /// The deadline of an attempt that starts now. `wait` is how long the node may hold the request.
    pub(crate) fn attempt_deadline(&self, wait: Duration) -> Instant {
        (Instant::now() + wait + attempt_timeout(self.timeout)).min(self.deadline())
    }

    /// Returns true if an earlier attempt may have taken effect.
    pub(crate) fn outcome_unknown(&self) -> bool {
        self.outcome_unknown
    }

    /// The error of a call that was rejected permanently.
    pub(crate) fn refused(&self, refusal: ApiError) -> Error {
        Error::Refused {
            action: self.action.clone(),
            place: self.place.clone(),
            outcome_unknown: self.outcome_unknown || !refusal.has_no_side_effects(),
            code: refusal.code,
            message: refusal.message,
        }
    }

    /// Returns the reason for the last failure, and for the one before it if that says more.
    fn explain(&self, last: &CallFailure) -> String {
        let says_more = |previous: &&CallFailure| match previous {
            CallFailure::Refused(_) => true,
            CallFailure::Unreachable(reason) => Instant::now() >= self.deadline() && reason != last.reason(),
            CallFailure::Unknown(_) => false,
        };
        match self.previous.as_ref().filter(says_more) {
            Some(previous) if last.code().is_none() => {
                format!("{}; the attempt before it failed: {}", last.reason(), previous.reason())
            }
            _ => last.reason().to_owned(),
        }
    }

    /// Handles a failed attempt: backs off if a retry may succeed, and otherwise returns the operation's error.
    ///
    /// The attempt's possible effects are recorded immediately, not by the future, which may be dropped before it runs.
    pub(crate) fn pause(
        &mut self,
        failure: &CallFailure,
        servers: impl FnOnce() -> String,
    ) -> impl Future<Output = Result<(), Error>> {
        self.outcome_unknown |= failure.may_have_effects();
        async move {
            if let CallFailure::Refused(refusal) = failure
                && !refusal.is_retryable()
            {
                return Err(self.refused(refusal.clone()));
            }
            let pause = self.backoff.next();
            if Instant::now() + pause < self.deadline() {
                tracing::debug!(action = self.action, ?failure, ?pause, "retrying");
                self.previous = Some(failure.clone());
                tokio::time::sleep(pause).await;
                return Ok(());
            }
            let action = self.action.clone();
            let waited = self.timeout;
            let place = self.place.clone();
            let code = failure.code();
            let reason = self.explain(failure);
            if matches!(failure, CallFailure::Unreachable(_)) && !self.outcome_unknown {
                return Err(Error::Unreachable { action, place, waited, servers: servers(), reason });
            }
            Err(Error::TimedOut { action, place, waited, reason, code, outcome_unknown: self.outcome_unknown })
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::limits;
    use quorate_protocol::ErrorCode;

    use super::*;

    async fn fail(timeout_ms: u64, failures: &[CallFailure]) -> Result<(), Error> {
        let mut attempts = Attempts::new(Call::new("do it", Duration::from_millis(timeout_ms)));
        for failure in failures {
            attempts.pause(failure, || "a:1, b:2".into()).await?;
        }
        Ok(())
    }

    #[tokio::test]
    async fn a_call_that_never_reached_a_node_names_the_addresses_tried() {
        let error = fail(0, &[CallFailure::Unreachable("connection refused".into())]).await;
        assert!(matches!(&error, Err(Error::Unreachable { servers, .. }) if servers == "a:1, b:2"), "{error:?}");
    }

    #[tokio::test]
    async fn silence_makes_the_outcome_unknown_whatever_follows() {
        let no = ApiError::new(ErrorCode::TopicExists, "it exists");
        let error = fail(1000, &[CallFailure::Unknown("silence".into()), CallFailure::Refused(no)]).await;
        assert!(matches!(&error, Err(error) if !error.has_no_side_effects()), "{error:?}");
    }

    #[tokio::test]
    async fn an_attempt_that_the_deadline_cuts_short_does_not_hide_the_reason() {
        let mut attempts = Attempts::new(Call::new("do it", Duration::from_secs(60)));
        let rejected = CallFailure::Refused(ApiError::new(ErrorCode::Overloaded, "it is busy"));
        assert_eq!(attempts.pause(&rejected, String::new).await, Ok(()));
        attempts.timeout = Duration::ZERO;
        let error = attempts.pause(&CallFailure::Unknown("silence".into()), String::new).await;
        let expected = "silence; the attempt before it failed: it is busy";
        assert!(matches!(&error, Err(Error::TimedOut { reason, .. }) if reason == expected), "{error:?}");
    }

    #[tokio::test]
    async fn a_connection_that_the_deadline_cuts_short_does_not_hide_the_reason() {
        for (last, expected) in [("no time", "no time; the attempt before it failed: too old"), ("too old", "too old")]
        {
            let mut attempts = Attempts::new(Call::new("do it", Duration::from_secs(60)));
            assert_eq!(attempts.pause(&CallFailure::Unreachable("too old".into()), String::new).await, Ok(()));
            attempts.timeout = Duration::ZERO;
            let error = attempts.pause(&CallFailure::Unreachable(last.into()), String::new).await;
            assert!(matches!(&error, Err(Error::Unreachable { reason, .. }) if reason == expected), "{error:?}");
        }
    }

    #[test]
    fn a_lost_answer_is_remembered_even_if_nobody_waits_for_the_pause() {
        let mut attempts = Attempts::new(Call::new("do it", Duration::from_secs(1)));
        let lost = CallFailure::Unknown("silence".into());
        {
            let _never_polled = attempts.pause(&lost, String::new);
        }
        assert!(attempts.outcome_unknown());
    }

    #[tokio::test]
    async fn a_plain_refusal_ends_the_call_at_once() {
        let error = fail(1000, &[CallFailure::Refused(ApiError::new(ErrorCode::UnknownTopic, "no such topic"))]).await;
        assert!(matches!(&error, Err(error) if error.has_no_side_effects() && !error.is_retryable()), "{error:?}");
    }

    #[tokio::test]
    async fn time_in_which_the_program_was_stopped_is_not_taken_from_a_call() {
        let mut attempts = Attempts::new(Call::new("do it", Duration::from_secs(1)));
        crate::active_clock::pretend_stop(Duration::from_secs(2));
        attempts.started -= Duration::from_secs(2);
        let left = attempts.deadline().saturating_duration_since(Instant::now());
        assert!(left > Duration::from_millis(500), "{left:?} of 1 s are left");
        let broken = CallFailure::Unknown("the connection broke meanwhile".into());
        assert_eq!(attempts.pause(&broken, String::new).await, Ok(()));
    }

    #[test]
    fn one_try_leaves_time_for_others() {
        assert_eq!(attempt_timeout(Duration::from_secs(9)), Duration::from_secs(3));
        assert_eq!(attempt_timeout(Duration::from_secs(60)), Duration::from_secs(4));
        assert_eq!(attempt_timeout(Duration::ZERO), Duration::from_millis(250));
    }

    #[test]
    fn a_try_lasts_until_the_node_has_given_up_waiting_for_memory() {
        assert!(attempt_timeout(crate::builder::TIMEOUT_DEFAULT) > limits::CLIENT_MEMORY_WAIT_MAX);
    }
}
