//! The format of the keyed store: a build refuses a format that it does not know.
//!
//! ```text
//! key 'n' 'v'   value u32 big-endian, the format; written with the first start, before anything else
//! ```
//! Format 1: rows and records in bincode, each kind with a key family of its own. New kinds of rows belong to new levels of the
//! metadata; a new format is only for changes of existing rows.
//!
//! Format 2: the same, and a journal of the logs is in force ([`crate::journal`]). Builds that know no journal refuse it. A clean
//! stop brings back format 1.

use std::sync::Arc;

use quorate_raft::{FAMILY_NODE, KvBatch, KvError, KvStore};

use crate::error::NodeError;

const KEY: &[u8] = &[FAMILY_NODE, b'v'];
const FORMAT: u32 = 1;
const FORMAT_WITH_JOURNAL: u32 = 2;

/// Checks the format of a store; saves it in a new store. Blocks.
///
/// # Errors
/// When the store fails, or is of another format.
pub(crate) fn check(store: &Arc<dyn KvStore>, used: bool) -> Result<(), NodeError> {
    let found = match read(store)? {
        Some(found) => found,
        // The store is older than the formats.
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
        "is of format {found}, which is not supported (this build: {FORMAT} and {FORMAT_WITH_JOURNAL}); use the build that wrote it"
    );
    Err(NodeError::StoreFormat(reason))
}

/// Whether a journal of the logs is in force. Blocks.
pub(crate) fn has_journal(store: &Arc<dyn KvStore>) -> Result<bool, KvError> {
    Ok(read(store)? == Some(FORMAT_WITH_JOURNAL))
}

/// Notes durably whether a journal of the logs is in force. Blocks.
pub(crate) fn set_journal(store: &Arc<dyn KvStore>, in_force: bool) -> Result<(), KvError> {
    write(store, if in_force { FORMAT_WITH_JOURNAL } else { FORMAT })
}

fn read(store: &Arc<dyn KvStore>) -> Result<Option<u32>, KvError> {
    let malformed = |_| KvError("the format of the store is malformed".to_owned());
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
    fn a_store_of_another_format_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let store: Arc<dyn KvStore> = Arc::new(RocksStore::open(directory.path()).unwrap());
        assert!(
            check(&store, true).unwrap_err().to_string().contains("format 0"),
            "one that was used before there was a format"
        );
        check(&store, false).unwrap();
        check(&store, true).unwrap();
        store.write(KvBatch::default().put(KEY.to_vec(), 3_u32.to_be_bytes().to_vec())).unwrap();
        let refused = check(&store, true).unwrap_err().to_string();
        assert!(refused.contains("format 3") && refused.contains("this build: 1"), "{refused}");
    }

    #[test]
    fn a_build_without_journals_refuses_a_store_while_one_is_in_force() {
        let directory = tempfile::tempdir().unwrap();
        let store: Arc<dyn KvStore> = Arc::new(RocksStore::open(directory.path()).unwrap());
        check(&store, false).unwrap();
        // Build 8424bcc takes this value and no other.
        let known = |store: &Arc<dyn KvStore>| store.get(KEY).unwrap() == Some(1_u32.to_be_bytes().to_vec());
        assert!(known(&store) && !has_journal(&store).unwrap());
        set_journal(&store, true).unwrap();
        check(&store, true).unwrap();
        assert!(!known(&store) && has_journal(&store).unwrap());
        set_journal(&store, false).unwrap();
        assert!(known(&store) && !has_journal(&store).unwrap());
    }
}
