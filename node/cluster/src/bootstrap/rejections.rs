//! The retry limit for a node whose connections are rejected by a cluster with mutual TLS. The caller passes in the
//! time.

use std::time::Duration;

use quorate_cluster_config::Address;
use tokio::time::Instant;

/// The time to keep retrying. A peer that has just started has not loaded the invitations yet and rejects all unknown
/// nodes.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// The start of the current run of consecutive rounds with a rejection.
#[derive(Debug, Default)]
pub(super) struct Rejections(Option<Instant>);

impl Rejections {
    /// Records a round and the node that rejected this node in it, if any. Returns that node once it is time to give
    /// up.
    pub(super) fn record(&mut self, by: Option<&Address>, now: Instant) -> Option<Address> {
        let Some(by) = by else {
            self.0 = None;
            return None;
        };
        let since = *self.0.get_or_insert(now);
        (now - since >= RETRY_TIMEOUT).then(|| by.clone())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_node_gives_up_once_nobody_has_let_it_in_for_long() {
        let mut rejections = Rejections::default();
        let began = Instant::now();
        let by = Address::parse("node1:1").unwrap();
        let after = |seconds| began + Duration::from_secs(seconds);
        assert_eq!(rejections.record(Some(&by), began), None);
        assert_eq!(rejections.record(Some(&by), after(9)), None);
        assert_eq!(rejections.record(None, after(10)), None, "the node responded");
        assert_eq!(rejections.record(Some(&by), after(11)), None);
        assert_eq!(rejections.record(Some(&by), after(21)), Some(by));
    }
}
