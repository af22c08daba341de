//! The safety net against hanging transactions: participants ask about the transactions that stay open, and abort those
//! that will get no marker. That happens after a request that arrived too late, and after a recovery with data loss.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use quorate_cluster_config::{GroupId, PartitionId, TopicName};
use quorate_coordinator::coordinator_of_number;
use quorate_node_cluster::{JoinedNode, every};
use quorate_raft::Marker;
use tokio::time::Instant;

use super::TransactionService;

/// The interval between rounds. A transaction is asked about from its second round on.
const INTERVAL: Duration = Duration::from_secs(5);

/// The maximum number of transactions in one request.
const ASKED_MAX: usize = 10_000;

/// The markers that would abort the open transactions, by number and participant.
type Open = BTreeMap<(u64, PartitionId), Marker>;

impl TransactionService {
    /// Resolves the old transactions of the participants that this node leads.
    pub(crate) async fn resolve_old_transactions(self: Arc<Self>, joined: Arc<JoinedNode>) {
        let mut ticks = every(INTERVAL);
        let mut before = Open::new();
        loop {
            ticks.tick().await;
            if joined.metadata.state().topic_named(&TopicName::transactions()).is_none() {
                continue;
            }
            #[cfg(feature = "planted-bugs")]
            if quorate_planted_bugs::PlantedBug::LateBatchReopens.is_planted() {
                return;
            }
            let open = self.open_here(&joined).await;
            let mut old: BTreeMap<_, BTreeSet<u64>> = BTreeMap::new();
            for (number, _) in open.keys().filter(|key| before.contains_key(key)) {
                old.entry(coordinator_of_number(*number)).or_default().insert(*number);
            }
            let mut finished = BTreeSet::new();
            for (index, numbers) in old {
                for numbers in Vec::from_iter(numbers).chunks(ASKED_MAX) {
                    finished.extend(self.finished(&joined, index, numbers.to_vec()).await);
                }
            }
            // If the coordinator's marker has arrived meanwhile, this one has no effect.
            for ((number, partition), marker) in open.iter().filter(|((number, _), _)| finished.contains(number)) {
                if self.mark_here(&joined, *partition, *marker).await == Ok(true) {
                    tracing::warn!(
                        %partition, number, producer_id = marker.producer_id,
                        "aborted a transaction that its coordinator has finished or lost; after a recovery, other \
                         partitions may have committed it"
                    );
                }
            }
            before = open;
        }
    }

    async fn open_here(&self, joined: &Arc<JoinedNode>) -> Open {
        let mut open = Open::new();
        let mut add = |partition, number, producer_id, epoch| {
            open.insert((number, partition), Marker { number, producer_id, epoch, commit: false })
        };
        for replica in joined.replicas.in_transactions().iter().filter(|replica| replica.check_leader().is_ok()) {
            let GroupId::Partition(partition) = replica.raft().group_id() else { continue };
            for transaction in replica.open_transactions() {
                add(partition, transaction.number, transaction.producer_id, transaction.epoch);
            }
        }
        let groups = joined
            .metadata
            .state()
            .topic_named(&TopicName::consumer_groups())
            .map(|topic| (topic.id, topic.config.partitions));
        let Some((topic, count)) = groups else { return open };
        for partition in (0..count).map(|index| PartitionId { topic, index }) {
            let pending = self
                .groups
                .call(joined, partition, Instant::now() + INTERVAL, |state, _, _| state.pending_transactions());
            for (number, producer_id) in pending.await.unwrap_or_default() {
                add(partition, number, producer_id, 0);
            }
        }
        open
    }
}
