//! The metrics of the archive.

use quorate_archive::Operation;
use quorate_node_broker::Broker;
use quorate_node_cluster::JoinedNode;

use super::{catalog, samples::Samples};

pub(super) fn collect(samples: &mut Samples, broker: &Broker, joined: &JoinedNode) {
    if let Some((lag, backlog)) = broker.archive.lag(joined) {
        samples.add(&catalog::ARCHIVE_LAG_SECONDS, &[], lag.as_secs_f64());
        samples.add(&catalog::ARCHIVE_BACKLOG_ENTRIES, &[], backlog as f64);
    }
    for (operation, name) in Operation::ALL {
        let traffic = joined.replicas.environment().archives.traffic(operation);
        samples.add(&catalog::ARCHIVE_REQUESTS, &[name], traffic.requests);
        samples.add(&catalog::ARCHIVE_ERRORS, &[name], traffic.errors);
        if matches!(operation, Operation::Put | Operation::Get) {
            samples.add(&catalog::ARCHIVE_BYTES, &[name], traffic.bytes);
        }
    }
}
