//! The history of a run: the operations of all clients with their times and results.
//!
//! It is in memory during the run. Then it is written to `history.jsonl`, one operation per line, which `quorate-chaos
//! check` can read again. The checks are in `checker`.

mod clients;
mod file;
mod keyed;
mod operation;
mod recorder;
mod streams;
mod transactions;
mod value;

pub use clients::{ClientKind, KAFKA_FROM, WITHOUT_LIBRDKAFKA};
pub use file::{HistoryError, read, write};
pub use keyed::{Ages, FinalScan, Keyed, KeyedCall, KeyedRead};
pub use operation::{Call, Digest, LogEntry, Operation, Outcome, PartitionKey, Read, ReplicaLog};
pub(crate) use operation::{FNV_OFFSET, fnv1a};
pub use recorder::{Acknowledged, PendingOperation, Recorder};
pub use streams::{Expected, StreamCall};
pub use transactions::{Ending, LedgerCall, Transacted, Written};
pub use value::Value;
