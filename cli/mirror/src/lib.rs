//! Copies topics and consumer groups from a Kafka cluster, the *source*, into a Quorate cluster, the *target*. Every
//! record keeps its offset. `docs/internals/mirror.md` has the design and the invariants.
//!
//! * `survey.rs` compares the topics of both clusters, with the help of `configs.rs` and `identity.rs`.
//! * `copier/` applies the result, and runs one task of `partition/` for each partition.
//! * `groups.rs` copies the offsets of consumer groups.
//! * `promotion/` makes mirrors writable.
//!
//! A copier has no state of its own, so it can be killed at any time, and several can run at once. Printing is left to
//! the caller.

mod configs;
mod copier;
mod error;
mod groups;
mod identity;
mod partition;
mod preview;
mod promotion;
mod selection;
mod survey;
mod time;

pub use copier::{Event, Summary};
pub use error::{MirrorError, NO_MATCH};
pub use preview::{Preview, TopicPreview};
pub use promotion::{Forced, ForcedPartition, Promoted, StrandedRange, UncopiedGroups, force_promotion};
pub use selection::Selection;

use quorate::{Client, TopicOptionChanges, limits};
use quorate_kafka_client::KafkaClient;

/// The number of requests about different topics, partitions or groups that are in flight at once.
const REQUESTS_IN_FLIGHT_MAX: usize = 128;

/// Two clusters, and what to copy from one to the other.
#[derive(Clone)]
#[non_exhaustive]
pub struct Mirror {
    /// The cluster to read from. It is never changed.
    pub source: KafkaClient,
    /// The cluster to write to.
    pub target: Client,
    /// The topics and the groups.
    pub selection: Selection,
    /// The options that the mirrors have instead of those of the source. They must be checked.
    pub overrides: TopicOptionChanges,
    /// The replication factor of new mirrors.
    pub replication_factor: u32,
}

impl Mirror {
    /// Creates a mirror without overrides, and with the default replication factor.
    #[must_use]
    pub fn new(source: KafkaClient, target: Client, selection: Selection) -> Self {
        let replication_factor = limits::REPLICATION_FACTOR_DEFAULT;
        Self { source, target, selection, overrides: TopicOptionChanges::new(), replication_factor }
    }
}
