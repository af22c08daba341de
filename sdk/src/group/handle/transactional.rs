//! A member whose positions only transactions commit.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::PartitionId;
use quorate_protocol::{ErrorCode, InTransaction, TRANSACTIONS_SINCE, TransactionOffsets, coordinator_of};

use super::{GroupConsumer, no_member};
use crate::{
    connection::NodeApi,
    consumer::Position,
    error::Error,
    producer::TransactionScope,
    transaction::{AbortCount, not_upgraded},
};

/// A member's link to a transactional producer.
#[derive(Debug)]
pub(in crate::group) struct Binding {
    aborts: AbortCount,
    /// The value of `aborts` at the last rewind.
    aborts_seen: u64,
    progress: Progress,
}

/// The state of what a member has read since its last rewind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// No record was returned, and no position was added to a transaction.
    None,
    /// Transactions have the positions of all returned records.
    Added,
    /// Some returned records have no position in a transaction yet, although their results may be in one.
    Pending,
    /// The member lost its partitions while records were pending. Another member will process them again.
    Lost,
}

impl Binding {
    pub(in crate::group) fn new(aborts: AbortCount) -> Self {
        Self { aborts_seen: aborts.get(), aborts, progress: Progress::None }
    }

    pub(super) fn must_rewind(&self) -> bool {
        self.aborts.get() != self.aborts_seen
    }

    /// Returns true if releasing a partition now would force the open transaction to abort.
    pub(super) fn delays_rebalance(&self) -> bool {
        self.progress == Progress::Pending
    }

    pub(super) fn note_returned(&mut self) {
        if self.progress != Progress::Lost {
            self.progress = Progress::Pending;
        }
    }

    pub(super) fn note_lost(&mut self) {
        if self.progress == Progress::Pending {
            self.progress = Progress::Lost;
        }
    }
}

impl GroupConsumer {
    /// Returns to the committed offsets if a transaction was aborted. The coordinator reports them only once no
    /// transaction has offsets pending, so this is also correct after a commit with an unknown outcome.
    pub(super) async fn rewind_after_abort(&mut self) -> Result<(), Error> {
        let Some(binding) = self.settings.binding.as_ref().filter(|binding| binding.must_rewind()) else {
            return Ok(());
        };
        let rewound = Binding::new(binding.aborts.clone());
        if binding.progress != Progress::None {
            let shared = Arc::clone(self.shared());
            let partitions = self.assignment();
            let from = self.settings.from;
            let committed = shared.client.committed(&shared.group, Some(partitions.clone())).await?;
            let committed: BTreeMap<_, _> = committed.into_iter().map(|(id, at)| (id, at.offset)).collect();
            for id in partitions {
                let committed = committed.get(&id).copied();
                let position = committed.map_or(from, Position::Offset);
                let offset = position.resolve(&shared.client, id, self.engine.settings()).await?;
                self.engine.seek(id, offset, from == Position::First && committed.unwrap_or(0) == 0);
            }
            self.handed_out.clear();
            self.processed.clear();
        }
        self.settings.binding = Some(rewound);
        Ok(())
    }

    /// Returns the positions that no transaction has yet, for a transaction of the producer that counts `aborts`.
    pub(crate) fn positions_for(&mut self, aborts: &AbortCount) -> Result<Vec<(PartitionId, u64)>, Error> {
        let group = &self.membership.shared.group;
        let Some(binding) = self.settings.binding.as_ref().filter(|binding| binding.aborts.is_same(aborts)) else {
            return Err(Error::InvalidArgument(format!(
                "the member of consumer group {group} is not bound to this producer; build it with \
                 transactional(&producer)"
            )));
        };
        let message = match binding.progress {
            Progress::Lost => "the member was removed from the group after it had returned records; poll again",
            Progress::Added | Progress::Pending if binding.must_rewind() => {
                "the member has not polled since a transaction was aborted; poll to read its records again"
            }
            _ => {
                self.note_processed();
                let offsets = self.offsets_to_commit();
                // After a seek, returned records may have no position to commit.
                if offsets.is_empty() && self.delays_rebalance() {
                    self.note_added();
                }
                return Ok(offsets);
            }
        };
        Err(Error::Refused {
            action: format!("commit offsets for consumer group {group}"),
            place: Box::default(),
            code: ErrorCode::MemberFenced,
            message: message.to_owned(),
            outcome_unknown: false,
        })
    }

    /// Adds the result of [`positions_for`](Self::positions_for) to a transaction.
    pub(crate) async fn commit_in_transaction(
        &mut self,
        scope: &TransactionScope,
        offsets: Vec<(PartitionId, u64)>,
    ) -> Result<(), Error> {
        let shared = Arc::clone(self.shared());
        let client = &shared.client;
        let group = shared.group.clone();
        let Some((member, member_epoch)) = self.followed else { return Err(no_member(&group)) };
        let coordinator = PartitionId { topic: client.coordinators().await?, index: coordinator_of(&group) };
        let call = client.call(format!("commit offsets for consumer group {group}")).about(Box::default());
        let request =
            TransactionOffsets { producer: scope.producer, coordinator, group, member, member_epoch, offsets };
        let request = &InTransaction { id: scope.id.clone(), request };
        let ask = |api: NodeApi, context| async move {
            match api.version {
                TRANSACTIONS_SINCE.. => api.commit_in_transaction(context, request.clone()).await,
                _ => Ok(Err(not_upgraded())),
            }
        };
        let sent = client.router().change_at_leader(coordinator.topic, coordinator.index, call, ask).await;
        // The heartbeat task must notice a removal soon, or the member reads the same records in vain again.
        sent.inspect_err(|_| shared.changed.notify_one())?;
        self.note_added();
        Ok(())
    }

    fn note_added(&mut self) {
        self.processed.clear();
        if let Some(binding) = &mut self.settings.binding {
            binding.progress = Progress::Added;
        }
        // A rebalance may have waited for this.
        self.shared().notify();
    }
}
