//! The rules of tiered topics. The metadata state machine runs this code, so its results must never change.

use std::time::Duration;

use super::{
    ARCHIVE, LOCAL_RETENTION_BYTES, LOCAL_RETENTION_MS, REMOTE_STORAGE_ENABLE, TopicOptionError, TopicOptions,
};

impl TopicOptions {
    /// Returns true unless `archive` is `false`.
    #[must_use]
    pub fn is_archived(&self) -> bool {
        self.get(ARCHIVE) != Some("false")
    }

    /// Returns true if `remote.storage.enable` is set.
    #[must_use]
    pub fn is_tiered(&self) -> bool {
        self.get(REMOTE_STORAGE_ENABLE) == Some("true")
    }

    /// Returns `local.retention.ms`: the time for which a tiered topic keeps a record on disk.
    #[must_use]
    pub fn local_time(&self) -> Option<Duration> {
        self.time_limit(LOCAL_RETENTION_MS)
    }

    /// Returns `local.retention.bytes`: the bytes that a replica of a tiered topic keeps on disk.
    #[must_use]
    pub fn local_bytes(&self) -> Option<u64> {
        self.get(LOCAL_RETENTION_BYTES)?.parse().ok()
    }

    pub(super) fn check_tiering(&self, was_tiered: bool) -> Result<(), TopicOptionError> {
        Err(TopicOptionError::Tiered(match self.is_tiered() {
            false if was_tiered => {
                "stays tiered, because records may exist only in the archive; to keep new records on disk, remove its \
                 local limits"
            }
            true if self.is_compacted() => {
                "cannot be compacted; such topics keep all records on disk, and are only backed up"
            }
            true if !self.is_archived() => "needs the archive for its old records; omit archive=false",
            _ => return Ok(()),
        }))
    }
}
