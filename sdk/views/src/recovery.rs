//! The views for `quorate topic recover`: the surviving replicas of partitions that have lost their majority.

use quorate::{OutlookInfo, PartitionIndex, SurvivorInfo, TopicName};
use serde::Serialize;
use utoipa::ToSchema;

/// The plan or the result of recovering the partitions of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct RecoverView {
    /// The topic.
    pub topic: String,
    /// The partitions of the topic.
    pub partitions: Vec<OutlookView>,
    /// True if any partition was recovered.
    pub recovered: bool,
}

/// A recovery, with the transactions that it affects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct RecoveryPlanView {
    /// The partitions.
    #[serde(flatten)]
    pub recovery: RecoverView,
    /// The transactions that may be aborted in a recovered partition even if they were committed elsewhere; `null` if
    /// unknown.
    pub open_transactions: Option<Vec<crate::OpenTransactionView>>,
}

/// The recovery options for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct OutlookView {
    /// The partition.
    pub partition: PartitionIndex,
    /// The recoverability of the partition.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// The nodes whose replicas are missing.
    pub missing_nodes: Vec<u64>,
}

/// The recoverability of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Verdict {
    /// The partition has a majority of its replicas.
    Healthy,
    /// The partition can be recovered from this replica, or already has been if `recovered` is true.
    Recoverable {
        /// The replica.
        replica: u64,
        /// The node that hosts the replica.
        node: u64,
        /// The end offset of the replica. Records from this offset on, which only the missing replicas had, are lost.
        log_end_offset: u64,
        /// The last stable offset of the replica. Later records remain in the partition, although they may never have
        /// been acknowledged. Those of transactions without an outcome in this replica may be aborted.
        high_watermark: u64,
        /// True if the log of the replica is damaged.
        damaged: bool,
        /// True if the partition was recovered from this replica.
        recovered: bool,
        /// The other surviving replicas.
        others: Vec<SurvivorView>,
    },
    /// The partition has no surviving replica.
    Lost,
}

/// A surviving replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct SurvivorView {
    /// The replica.
    pub replica: u64,
    /// The node that hosts the replica.
    pub node: u64,
    /// The end offset of the replica.
    pub log_end_offset: u64,
    /// The last stable offset of the replica. Later records may never have been acknowledged, or belong to open
    /// transactions.
    pub high_watermark: u64,
    /// True if the log of the replica is damaged.
    pub damaged: bool,
}

impl RecoverView {
    /// Creates the view of a recovery that has not been performed yet.
    #[must_use]
    pub fn new(topic: &TopicName, outlooks: &[OutlookInfo]) -> Self {
        let partitions = outlooks.iter().map(OutlookView::new).collect();
        Self { topic: topic.to_string(), partitions, recovered: false }
    }
}

impl OutlookView {
    /// Creates the view of one partition. The first survivor is the best one to recover from.
    #[must_use]
    pub fn new(outlook: &OutlookInfo) -> Self {
        let verdict = match outlook.survivors.first() {
            _ if outlook.has_majority => Verdict::Healthy,
            None => Verdict::Lost,
            Some(best) => Verdict::Recoverable {
                replica: best.replica.0,
                node: best.node.0,
                log_end_offset: best.log_end_offset,
                high_watermark: best.high_watermark,
                damaged: best.damaged,
                recovered: false,
                others: outlook.survivors.iter().skip(1).map(SurvivorView::from).collect(),
            },
        };
        let missing_nodes = outlook.missing.iter().map(|missing| missing.node.0).collect();
        Self { partition: outlook.partition, verdict, missing_nodes }
    }

    /// Marks the partition as recovered from its best replica.
    pub fn note_recovery(&mut self) {
        if let Verdict::Recoverable { recovered, .. } = &mut self.verdict {
            *recovered = true;
        }
    }
}

impl From<&SurvivorInfo> for SurvivorView {
    fn from(info: &SurvivorInfo) -> Self {
        let SurvivorInfo { replica, node, log_end_offset, high_watermark, damaged } = *info;
        Self { replica: replica.0, node: node.0, log_end_offset, high_watermark, damaged }
    }
}
