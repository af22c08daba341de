//! The flags of `topic create` and `topic alter` for the archive and for tiering.

use std::time::Duration;

use bytesize::ByteSize;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use quorate::TopicOptionChanges;
use quorate::topic_options::{ARCHIVE, LOCAL_RETENTION_BYTES, LOCAL_RETENTION_MS, REMOTE_STORAGE_ENABLE};

use crate::args::{self, Limit};
use crate::error::Failure;

#[derive(Debug, Args)]
pub(super) struct ArchiveOptions {
    /// Whether the cluster's archive has the topic's records; it does unless this is off
    #[arg(long, value_parser = PossibleValuesParser::new(["on", "off"]).map(|value| value == "on"))]
    archive: Option<bool>,
    /// How long records stay on disk; older ones are read from the archive. The topic becomes tiered permanently
    #[arg(long, value_name = "DURATION|unlimited", value_parser = args::duration_limit)]
    local_time: Option<Limit<Duration>>,
    /// How much data each replica of a partition keeps on disk. The topic becomes tiered permanently
    #[arg(long, value_name = "SIZE|unlimited", value_parser = args::size_limit)]
    local_size: Option<Limit<ByteSize>>,
}

impl ArchiveOptions {
    pub(super) fn add_to(&self, mut changes: TopicOptionChanges) -> Result<TopicOptionChanges, Failure> {
        let time = self.local_time.map(|Limit(time)| time.map(|time| time.as_millis()));
        let size = self.local_size.map(|Limit(size)| size.map(|size| u128::from(size.as_u64())));
        for (name, limit) in [(LOCAL_RETENTION_MS, time), (LOCAL_RETENTION_BYTES, size)] {
            changes.extend(limit.map(|limit| (name.to_owned(), limit.map(|limit| limit.to_string()))));
        }
        if time.flatten().or(size.flatten()).is_some() && !changes.names(REMOTE_STORAGE_ENABLE) {
            changes = changes.set(REMOTE_STORAGE_ENABLE, true);
        }
        changes.extend(self.archive.map(|is_on| (ARCHIVE.to_owned(), (!is_on).then(|| false.to_string()))));
        changes.checked().map_err(|error| Failure::Usage(error.to_string()))
    }
}
