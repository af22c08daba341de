//! The format version of the key-value store. A build rejects formats that it does not support.
//!
//! ```text
//! key 'n' 'v'   value u32 big-endian, the format; written on the first start, before anything else
//! ```
//! Format 1: rows and records in bincode, with one key family per kind. New kinds of rows require a new metadata level.
//! Only a change to existing rows requires a new format.
//!
//! Format 2: the same as format 1, but the journal is active ([`crate::journal`]). Builds without journal support
//! reject it. A clean shutdown reverts to format 1.

use std::sync::Arc;

use quorate_metadata::Levels;
use quorate_raft::{FAMILY_NODE, KvBatch, KvError, KvStore, unsupported_level};

use crate::error::NodeError;

const KEY: &[u8] = &[FAMILY_NODE, b'v'];
const FORMAT: u32 = 1;
const FORMAT_WITH_JOURNAL: u32 = 2;

/// Checks the format of a store, or records it if the store is new. Blocks.
///
/// # Errors
/// Fails if the store fails or has an unsupported format.
pub(crate) fn check(store: &Arc<dyn KvStore>, used: bool) -> Result<(), NodeError> {
    let found = match read(store)? {
        Some(found) => found,
        // The store predates format versions.
        None if used => 0,
        None => {
            write(store, FORMAT)?;
            FORMAT
        }
    };
    if [FORMAT, FORMAT_WITH_JOURNAL].contains(&found) {
        return Ok(());
    }
    let reason = format!(
        "has format {found}, which is not supported (this build: {FORMAT} and {FORMAT_WITH_JOURNAL}); use the build \
         that wrote it"
    );
    Err(NodeError::StoreFormat(reason))
}

/// Checks the level of the stored metadata. Call it before the journal is replayed, which changes files. Blocks.
///
/// # Errors
/// Fails if the store fails or has a level outside of `levels`.
pub(crate) fn check_level(store: &dyn KvStore, levels: Levels) -> Result<(), NodeError> {
    match unsupported_level(store, levels)? {
        Some(reason) => Err(NodeError::StoreFormat(format!("was left unchanged: {reason}"))),
        None => Ok(()),
    }
}

/// Returns true if the journal is active. Blocks.
pub(crate) fn has_journal(store: &Arc<dyn KvStore>) -> Result<bool, KvError> {
    Ok(read(store)? == Some(FORMAT_WITH_JOURNAL))
}

/// Durably records whether the journal is active. Blocks.
pub(crate) fn set_journal(store: &Arc<dyn KvStore>, active: bool) -> Result<(), KvError> {
    write(store, if active { FORMAT_WITH_JOURNAL } else { FORMAT })
}

fn read(store: &Arc<dyn KvStore>) -> Result<Option<u32>, KvError> {
    let malformed = |_| KvError("the format version is malformed".to_owned());
    store.get(KEY)?.map(|value| value.try_into().map(u32::from_be_bytes).map_err(malformed)).transpose()
}

fn write(store: &Arc<dyn KvStore>, format: u32) -> Result<(), KvError> {
    store.write(KvBatch::default().put(KEY.to_vec(), format.to_be_bytes().to_vec()))?;
    store.flush()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_raft::RocksStore;

    use super::*;

    #[test]
    fn an_unsupported_format_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let store: Arc<dyn KvStore> = Arc::new(RocksStore::open(directory.path()).unwrap());
        assert!(
            check(&store, true).unwrap_err().to_string().contains("format 0"),
            "one that was used before there was a format"
        );
        check(&store, false).unwrap();
        check(&store, true).unwrap();
        store.write(KvBatch::default().put(KEY.to_vec(), 3_u32.to_be_bytes().to_vec())).unwrap();
        let error = check(&store, true).unwrap_err().to_string();
        assert!(error.contains("format 3") && error.contains("this build: 1"), "{error}");
    }

    #[test]
    fn a_build_without_journal_support_rejects_a_store_with_an_active_journal() {
        let directory = tempfile::tempdir().unwrap();
        let store: Arc<dyn KvStore> = Arc::new(RocksStore::open(directory.path()).unwrap());
        check(&store, false).unwrap();
        // Builds without journal support accept only this value.
        let known = |store: &Arc<dyn KvStore>| store.get(KEY).unwrap() == Some(1_u32.to_be_bytes().to_vec());
        assert!(known(&store) && !has_journal(&store).unwrap());
        set_journal(&store, true).unwrap();
        check(&store, true).unwrap();
        assert!(!known(&store) && has_journal(&store).unwrap());
        set_journal(&store, false).unwrap();
        assert!(known(&store) && !has_journal(&store).unwrap());
    }
}
