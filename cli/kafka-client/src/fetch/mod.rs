//! Subscriptions to partitions, multiplexed over one connection and one fetch session per broker.
//!
//! `fetcher` has the task that does the I/O. `session` decides what to request, and hands each part of a response to a
//! `slot`. That finds the next offset with `batches`, and queues the result in the `inbox` of its `subscription`.

mod batches;
mod fetcher;
mod inbox;
mod session;
mod slot;
mod subscription;

pub(crate) use fetcher::Fetchers;
pub use inbox::{AbortedTransaction, Fetched};
pub(crate) use session::{PARTITION_BYTES_MAX, PROBE_BYTES_MAX};
pub use subscription::Subscription;
