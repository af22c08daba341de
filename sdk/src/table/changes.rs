//! Streams of the changes of a table.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use futures::Stream;
use quorate_cluster_config::TopicName;
use quorate_protocol::ErrorCode;
use tokio::sync::mpsc;

use super::entries::size;
use crate::{consumer::ConsumedRecord, error::Error, place::Place};

/// A change of the record that a [`Table`](crate::Table) has for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableChange {
    /// The key.
    pub key: Bytes,
    /// The new record, or `None` if the key was deleted.
    pub entry: Option<ConsumedRecord>,
    /// The record before the change, or `None` if the key is new.
    pub previous: Option<ConsumedRecord>,
}

impl TableChange {
    fn size(&self) -> usize {
        self.entry.iter().chain(&self.previous).map(size).sum()
    }
}

/// A stream of the changes of a [`Table`](crate::Table), in the order in which the table applied them.
///
/// An error ends the stream. Its code is [`ErrorCode::Overloaded`] if the unread changes exceeded
/// [`changes_bytes_max`](crate::TableBuilder::changes_bytes_max); the table is not affected, and
/// [`snapshot_and_changes`](crate::Table::snapshot_and_changes) starts again. Any other error is the one that stopped
/// the table. The stream ends without an error when the table is dropped.
#[derive(Debug)]
#[must_use = "a stream does nothing unless it is polled"]
pub struct TableChanges {
    queue: mpsc::UnboundedReceiver<Result<TableChange, Error>>,
    queued_bytes: Arc<AtomicUsize>,
}

impl Stream for TableChanges {
    type Item = Result<TableChange, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let item = ready!(self.queue.poll_recv(context));
        if let Some(Ok(change)) = &item {
            self.queued_bytes.fetch_sub(change.size(), Relaxed);
        }
        Poll::Ready(item)
    }
}

/// The sending side of a [`TableChanges`]. The queue is bounded by its bytes, not by its length.
#[derive(Debug)]
pub(super) struct Subscriber {
    queue: mpsc::UnboundedSender<Result<TableChange, Error>>,
    queued_bytes: Arc<AtomicUsize>,
}

impl Subscriber {
    pub(super) fn new() -> (Self, TableChanges) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let queued_bytes = Arc::<AtomicUsize>::default();
        (
            Self { queue: sender, queued_bytes: Arc::clone(&queued_bytes) },
            TableChanges { queue: receiver, queued_bytes },
        )
    }

    pub(super) fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    /// Queues a change, or an error if `bytes_max` are already queued. Returns false if the stream has ended.
    pub(super) fn send(&self, change: &TableChange, bytes_max: usize, topic: &TopicName) -> bool {
        if self.queued_bytes.fetch_add(change.size(), Relaxed) <= bytes_max {
            return self.queue.send(Ok(change.clone())).is_ok();
        }
        self.fail(Error::Refused {
            action: format!("follow the changes of the table of topic {topic}"),
            place: Place::of_topic(topic),
            code: ErrorCode::Overloaded,
            message: format!(
                "the reader has fallen behind by more than {bytes_max} bytes of changes; start again from a new \
                 snapshot"
            ),
            outcome_unknown: false,
        });
        false
    }

    pub(super) fn fail(&self, error: Error) {
        // The stream may have been dropped.
        drop(self.queue.send(Err(error)));
    }
}
