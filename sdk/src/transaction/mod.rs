//! Transactions: records in several partitions and the offsets of a consumer group, written all or nothing.
//!
//! A transaction sends its records through one [`Producer`](crate::Producer) per topic, which lives as long as the
//! transaction: every transaction has its own epoch, in which sequences begin at 0.

mod admin;
mod builder;
mod ending;
mod error;
mod handle;
mod held_back;
mod producer;

pub(crate) use admin::not_upgraded;
pub use builder::TransactionalProducerBuilder;
pub use error::{AbortCause, TransactionError, UnknownCommit};
pub use handle::Transaction;
pub(crate) use producer::AbortCount;
pub use producer::TransactionalProducer;
