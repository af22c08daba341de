//! An outbox for the audit records of metadata changes, until they are written to the topic `_quorate/audit`.
//!
//! A change and its record are one command, so neither exists without the other. The metadata leader appends the
//! records to the topic and then removes them here. If it fails in between, the next leader sends them again with the
//! same ids.
//!
//! The node handles events outside the metadata, such as logins, and the format of the records in the topic.

use quorate_cluster_config::{NodeId, limits};
use serde::{Deserialize, Serialize};

use super::{Map, MetadataState, RecoverMetadata, Row};
use crate::{
    access::Identity,
    command::{MetadataRefusal, MetadataReply, RecordedCommand},
};

/// The level that introduces audit records.
const AUDIT: u32 = 5;

/// The outcome of an audited action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AuditOutcome {
    /// The action succeeded.
    Done,
    /// The action was rejected.
    Refused,
    /// The request timed out: the action may have succeeded.
    Unknown,
}

/// An audit record. Nodes of different builds exchange it, so its layout must never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// A unique id. It repeats only if the record was sent twice.
    pub id: u128,
    /// The time of the action, in milliseconds since 1970 in cluster time.
    pub at_ms: i64,
    /// The node that received the request.
    pub node: NodeId,
    /// The requester; `None` for the cluster itself and for unidentified clients.
    pub by: Option<Identity>,
    /// The client's address; empty if unknown.
    pub address: String,
    /// The action, such as `topic.create`.
    pub action: String,
    /// The resource, such as `topic:orders`.
    pub resource: String,
    /// Human-readable details.
    pub detail: String,
    /// The outcome.
    pub outcome: AuditOutcome,
    /// The number of occurrences.
    pub count: u64,
}

/// A pending audit record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditedRow {
    /// The metadata index of the change.
    pub index: u64,
    /// The record.
    pub record: AuditRecord,
}

/// Counts of records that were evicted before they reached the topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRecords {
    /// The total number of lost records.
    pub count: u64,
    /// The number already reported in the topic.
    pub told: u64,
}

/// The pending records, by the metadata index of their changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Audit {
    waiting: Map<u64, AuditRecord>,
    lost: LostRecords,
}

impl Audit {
    pub(super) fn load(&mut self, AuditedRow { index, record }: AuditedRow) {
        self.waiting.insert_mut(index, record);
    }

    pub(super) fn unload(&mut self, index: u64) {
        self.waiting.remove_mut(&index);
    }

    pub(super) fn load_lost(&mut self, lost: LostRecords) {
        self.lost = lost;
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = Row> {
        let lost = (self.lost.count > 0).then_some(Row::RecordsLost(self.lost));
        lost.into_iter().chain(self.waiting().map(Row::Audited))
    }

    fn waiting(&self) -> impl Iterator<Item = AuditedRow> {
        self.waiting.iter().map(|(index, record)| AuditedRow { index: *index, record: record.clone() })
    }
}

impl AuditRecord {
    /// The record of a metadata recovery, which is decided on a stopped node. All nodes and all future builds must
    /// produce the same record.
    pub(super) fn of_recovery(recovery: &RecoverMetadata, index: u64) -> Self {
        let lost: Vec<String> = recovery.lost.iter().map(NodeId::to_string).collect();
        Self {
            id: u128::from(recovery.decided_at_ms.cast_unsigned()) << 64 | u128::from(index),
            at_ms: recovery.decided_at_ms,
            node: recovery.survivor,
            by: Some(Identity::Owner),
            address: String::new(),
            action: "cluster.recover".to_owned(),
            resource: "cluster".to_owned(),
            detail: format!("without the nodes {}", lost.join(", ")),
            outcome: AuditOutcome::Done,
            count: 1,
        }
    }
}

impl MetadataState {
    /// Returns true if auditing is enabled. It starts with the first user or the first change of permissions, and never
    /// stops.
    ///
    /// A cluster without authentication and without users cannot attribute actions to anyone.
    #[must_use]
    pub fn is_audited(&self) -> bool {
        self.understands_records() && self.users_revision() > 0
    }

    /// Returns true if all nodes support commands with an audit record.
    #[must_use]
    pub fn understands_records(&self) -> bool {
        self.level() >= AUDIT
    }

    /// Returns the records that are not yet known to be in the audit log, oldest first.
    pub fn records_waiting(&self) -> impl Iterator<Item = AuditedRow> {
        self.audit.waiting()
    }

    /// Returns the counts of records that were lost because too many were pending.
    #[must_use]
    pub fn records_lost(&self) -> LostRecords {
        self.audit.lost
    }

    /// Applies a requested command. If nothing changes, no record is kept.
    pub(super) fn apply_as(
        &mut self,
        record: &AuditRecord,
        command: &RecordedCommand,
        index: u64,
    ) -> Result<(MetadataReply, Vec<Row>), MetadataRefusal> {
        let Some(command) = command.decode() else {
            return Err(MetadataRefusal::Invalid("the recorded change is not a single command".to_owned()));
        };
        let (reply, mut rows) = self.apply(&command, index);
        if !rows.is_empty() {
            rows.extend(self.keep_record(index, record));
        }
        Ok((reply, rows))
    }

    /// Stores a record if auditing is enabled. Evicts the oldest one if there are too many.
    pub(super) fn keep_record(&mut self, index: u64, record: &AuditRecord) -> Vec<Row> {
        if !self.is_audited() {
            return Vec::new();
        }
        let is_full = self.audit.waiting.size() >= limits::AUDIT_RECORDS_WAITING_MAX;
        let oldest = self.audit.waiting.first().map(|(index, _)| *index).filter(|_| is_full);
        let mut rows = Vec::new();
        if let Some(oldest) = oldest {
            let LostRecords { count, told } = self.audit.lost;
            rows.extend([Row::AuditedGone(oldest), Row::RecordsLost(LostRecords { count: count + 1, told })]);
        }
        rows.push(Row::Audited(AuditedRow { index, record: record.clone() }));
        self.load(rows.clone());
        rows
    }

    /// Removes the records up to a metadata index, and stores how many lost records the topic has reported.
    pub(super) fn forget_records(&mut self, until: u64, lost: u64) -> (MetadataReply, Vec<Row>) {
        let gone = self.audit.waiting.keys().take_while(|index| **index <= until);
        let mut rows: Vec<Row> = gone.map(|index| Row::AuditedGone(*index)).collect();
        let LostRecords { count, told } = self.audit.lost;
        if lost > told {
            rows.push(Row::RecordsLost(LostRecords { count, told: lost.min(count) }));
        }
        self.load(rows.clone());
        (MetadataReply::RecordsForgotten, rows)
    }
}

#[cfg(test)]
mod tests;
