//! The audit records of appends.

use std::sync::Arc;

use quorate_cluster_config::TopicId;
use quorate_metadata::{AuditOutcome, MetadataState};

use super::AppendRejection;
use crate::access::{Access, outcome_of_error};

/// Records the last known outcome of an append when it is dropped, also if its client has disconnected.
pub(super) struct WriteAudit {
    /// Absent if nothing is audited.
    writer: Option<(Arc<Access>, Arc<MetadataState>)>,
    topic: TopicId,
    pub(super) outcome: Option<AuditOutcome>,
}

impl WriteAudit {
    pub(super) fn new(access: &Arc<Access>, topic: TopicId, state: impl FnOnce() -> Arc<MetadataState>) -> Self {
        Self { writer: access.audit().is_on().then(|| (access.clone(), state())), topic, outcome: None }
    }

    /// Takes over the record of an append that may succeed from now on.
    pub(super) fn begin(&mut self) -> Self {
        Self { writer: self.writer.take(), topic: self.topic, outcome: Some(AuditOutcome::Unknown) }
    }

    pub(super) fn reject(&mut self, rejection: &AppendRejection) {
        self.outcome = match rejection {
            AppendRejection::Refused(error) => outcome_of_error(error),
            _ => Some(AuditOutcome::Refused),
        };
    }
}

impl Drop for WriteAudit {
    fn drop(&mut self) {
        if let Some(((access, state), outcome)) = self.writer.as_ref().zip(self.outcome) {
            access.audit_write(state, self.topic, outcome);
        }
    }
}
