//! The producer: batching, partitioning, and ordered exactly-once delivery.
//!
//! [`Producer::send`] adds a record to the open batch of its partition. One task per partition takes the batches that
//! are full or have lingered long enough, assigns their sequences, and keeps up to `in_flight` of them in flight.
//!
//! [`Append`] appends a single batch without a producer, for applications that write only occasionally.

mod accumulator;
mod append;
mod builder;
mod delivery;
mod error;
mod handle;
mod linger;
mod partition_task;
mod partitioner;
mod partitions;
mod producer_state;
mod record_limits;
mod sent_batch;
mod spare_producers;
mod transaction_scope;
mod window;

pub use append::{Append, Appended};
pub use builder::ProducerBuilder;
pub(crate) use builder::Settings;
pub use delivery::{Delivery, RecordMetadata};
pub use error::ProduceError;
pub use handle::{Producer, ProducerRecord};
pub(crate) use linger::LingerDeadlines;
pub use partitioner::partition_of_key;
pub use record_limits::{large_record_advice, record_bytes_max};
pub(crate) use spare_producers::SpareProducers;
pub(crate) use transaction_scope::TransactionScope;
pub use transaction_scope::Written;
