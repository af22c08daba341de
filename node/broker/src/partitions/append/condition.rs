//! Appends with a condition on the last record of their key.

use std::sync::Arc;

use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ErrorCode, ProduceResponse};
use quorate_raft::{AppendError, AppendKind, AppendTicket, KeyCheck, LookupError};
use tokio::time::{Instant, timeout_at};

use super::{ADMISSION_MAX, Admitted, AppendRejection, Author, Checked, RESPONSE_WAIT_MAX, WriteAudit};
use crate::{
    errors,
    partitions::keys::{reject_misplaced, require_index, too_slow},
};

impl Checked {
    /// Appends the batch if the last record of its key is at `expected`, or if the key has none, and waits for a
    /// majority.
    ///
    /// It may wait for other batches with the key, so it must not be in the queue of its connection. If it
    /// `may_be_retry`, a conflict reads the log, to rule out that an earlier attempt has succeeded.
    pub async fn append_if(
        mut self,
        joined: &Arc<JoinedNode>,
        expected: Option<u64>,
        may_be_retry: bool,
        deadline: Instant,
    ) -> Result<ProduceResponse, AppendRejection> {
        let mut audit = self.audit.begin();
        let admitted = self.admit_if(joined, expected, may_be_retry, &mut audit, deadline).await;
        Ok(admitted.inspect_err(|rejection| audit.reject(rejection))?.finish().await?)
    }

    async fn admit_if(
        mut self,
        joined: &Arc<JoinedNode>,
        expected: Option<u64>,
        may_be_retry: bool,
        audit: &mut WriteAudit,
        deadline: Instant,
    ) -> Result<Admitted, AppendRejection> {
        let (Author::Keyed(supported), None) = (self.author, self.request.expected_end_offset) else {
            let message =
                "a batch with a condition on its key must have an idempotency key, and no expected end offset";
            return Err(ApiError::new(ErrorCode::InvalidRequest, message).into());
        };
        self.take_turn().await?;
        let id = self.partition;
        let arrived = self.arrived;
        let timeout = self.request.timeout.min(RESPONSE_WAIT_MAX);
        let background = self.background.clone();
        let mut admitted = |ticket, batch_bytes| Admitted {
            partition: id,
            ticket,
            timeout,
            batch_bytes,
            arrived,
            background: background.clone(),
            append_time: None,
            audit: audit.begin(),
        };
        let validated = async {
            let partitions = require_index(joined, id).await?;
            self.rules.indexed_partitions = Some(partitions);
            let key = self.validate(&mut Instant::now()).await?.only_key.ok_or_else(|| {
                let message =
                    "a condition applies to one key, but the records have several keys or none; give all the same key";
                ApiError::new(ErrorCode::InvalidRequest, message)
            })?;
            reject_misplaced(joined, id, partitions).await?;
            Ok::<_, AppendRejection>((partitions, key))
        };
        let (partitions, key) = match validated.await {
            Ok(validated) => validated,
            // Options change, so an earlier attempt may have passed the same checks.
            Err(rejection) => {
                let earlier = self.earlier_attempt(self.kind()).await?.ok_or(rejection)?;
                return Ok(admitted(AppendTicket::Known(Ok(earlier)), 0));
            }
        };
        let batch_bytes = self.request.batch.len() as u64;
        let ticket = match timeout_at(
            deadline,
            self.replica.check_key(partitions, &key, expected, &self.header, may_be_retry),
        )
        .await
        {
            Ok(Ok(KeyCheck::Holds { term, lock })) => {
                let kind = AppendKind::Conditional { term, supported };
                let time_ms = self.replica.now_ms();
                self.submit(kind, lock, time_ms, Instant::now() + ADMISSION_MAX).await?
            }
            Ok(Ok(KeyCheck::Duplicate(appended))) => AppendTicket::Known(Ok(appended)),
            Ok(Ok(KeyCheck::Refused(outcome))) => AppendTicket::Known(Err(AppendError::Refused(outcome))),
            Ok(Ok(KeyCheck::Fails(Some(found))))
                if expected.is_none() && timeout_at(deadline, self.replica.is_tombstone(found)).await == Ok(true) =>
            {
                let message = format!(
                    "the key has its last record at offset {found}, which is a tombstone; to use a deleted key again, \
                     make its version the condition"
                );
                return Err(ApiError::new(ErrorCode::EndOffsetMismatch, message).into());
            }
            Ok(Ok(KeyCheck::Fails(found))) => return Err(conflict(expected, found).into()),
            // Unlike the usual codes, this one tells the client that nothing was appended.
            Ok(Err(error @ LookupError::Fetch(_))) => {
                return Err(ApiError { code: ErrorCode::NotReady, ..errors::of_lookup(id, &error) }.into());
            }
            Ok(Err(error)) => return Err(errors::of_lookup(id, &error).into()),
            Err(_) => {
                let cause = "the key has records in flight or in an open transaction; try again, or see `quorate \
                     transaction list`";
                return Err(too_slow(&self.replica, id, Some(partitions), cause).await.into());
            }
        };
        Ok(admitted(ticket, batch_bytes))
    }
}

fn conflict(expected: Option<u64>, found: Option<u64>) -> ApiError {
    let found =
        found.map_or_else(|| "has no record".to_owned(), |offset| format!("has its last record at offset {offset}"));
    let expected = expected.map_or_else(|| "none".to_owned(), |offset| format!("offset {offset}"));
    let message = format!("the key {found}, but the condition expects {expected}; read the key again, and retry");
    ApiError::new(ErrorCode::EndOffsetMismatch, message)
}
