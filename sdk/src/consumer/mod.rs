//! The consumer: one prefetching task per partition, with decoding done by the polling task.
//!
//! A consumer reads the given partitions from the given positions. Consumer groups are in `crate::group`.

mod builder;
mod chunk;
mod compacted;
mod engine;
mod fetch_task;
mod handle;
mod partition_watcher;
mod position;
mod read;
mod recovered;
mod time_kind;
mod unreadable;

pub use builder::ConsumerBuilder;
pub(crate) use builder::{FetchSettings, OFFSETS_IN_FLIGHT_MAX};
pub(crate) use chunk::{Chunk, Stop};
pub(crate) use engine::{AbortOnDrop, Engine, Start};
pub(crate) use handle::not_read;
pub use handle::{ConsumedRecord, Consumer, RawBatches};
pub use position::{OnTruncated, Position};
pub use read::{ReadBatches, ReadRecords};
pub use time_kind::TimeKind;
pub use unreadable::Unreadable;
