//! Table configuration.

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_cluster_config::{PartitionIndex, TopicName};
use quorate_protocol::Isolation;

use super::{Table, state::State};
use crate::{consumer::ConsumerBuilder, error::Error};

/// A builder for a [`Table`]. Awaiting it loads the table and [syncs](Table::sync) it, but does not wait
/// for open transactions. To include the records behind them, call
/// [`Client::wait_until_readable`](crate::Client::wait_until_readable) first.
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until it is awaited"]
pub struct TableBuilder {
    consumer: ConsumerBuilder,
    topic: TopicName,
    has_all_partitions: bool,
    isolation: Isolation,
    key: Option<Bytes>,
    limits: Limits,
}

/// The conditions under which a table or a stream of its changes fails.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) bytes_max: usize,
    pub(super) changes_bytes_max: usize,
    pub(super) skips_unreadable: bool,
}

impl TableBuilder {
    pub(crate) fn new(consumer: ConsumerBuilder, topic: TopicName) -> Self {
        let consumer = consumer.fail_on_missed_delete(true);
        #[cfg(feature = "planted-bugs")]
        let consumer =
            consumer.fail_on_missed_delete(!quorate_planted_bugs::PlantedBug::MissedDeleteUnnoticed.is_planted());
        let limits = Limits { bytes_max: 1 << 30, changes_bytes_max: 64 << 20, skips_unreadable: false };
        Self { consumer, topic, has_all_partitions: true, isolation: Isolation::Committed, key: None, limits }
    }

    /// Restricts the table to these partitions. Default: all, including those that are added later.
    pub fn partitions(self, partitions: Vec<PartitionIndex>) -> Self {
        Self { consumer: self.consumer.partitions(partitions), has_all_partitions: false, ..self }
    }

    /// Restricts the table to one key, in whichever partitions it is. Other keys are read, but take no memory. Default:
    /// all keys.
    pub fn key(self, key: Option<impl AsRef<[u8]>>) -> Self {
        Self { key: key.map(|key| Bytes::copy_from_slice(key.as_ref())), ..self }
    }

    /// Sets the maximum memory of the entries, as [`Table::bytes`] estimates it. A table that exceeds it stops with
    /// [`ErrorCode::LimitReached`](crate::ErrorCode::LimitReached). The new entries of partitions that are being
    /// reloaded may take as much again. Default: 1 GiB.
    pub fn bytes_max(mut self, bytes: usize) -> Self {
        self.limits.bytes_max = bytes;
        self
    }

    /// Sets the memory of unread changes at which a [`TableChanges`](crate::TableChanges) stream ends with an error.
    /// Default: 64 MiB.
    pub fn changes_bytes_max(mut self, bytes: usize) -> Self {
        self.limits.changes_bytes_max = bytes;
        self
    }

    /// Same as [`ConsumerBuilder::fetch_bytes`].
    pub fn fetch_bytes(self, bytes: usize) -> Self {
        Self { consumer: self.consumer.fetch_bytes(bytes), ..self }
    }

    /// Same as [`ConsumerBuilder::isolation`].
    pub fn isolation(self, isolation: Isolation) -> Self {
        Self { consumer: self.consumer.isolation(isolation), isolation, ..self }
    }

    /// Makes the table log and skip [records that cannot be decoded](crate::Unreadable). By default they stop the
    /// table, because they may change any key.
    pub fn skip_unreadable(mut self, skip: bool) -> Self {
        self.limits.skips_unreadable = skip;
        self
    }
}

impl IntoFuture for TableBuilder {
    type Output = Result<Table, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let consumer = self.consumer.build().await?;
            let table = Table::start(consumer, State::new(self.topic, self.key, self.limits), self.has_all_partitions);
            table.sync_to_end(self.isolation).await?;
            Ok(table)
        })
    }
}
