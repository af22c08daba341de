//! Tests storage that is idle or has returned an error.

use std::io::{self, IoSlice};

use quorate_log_engine::{FailureKind, StorageFailure};
use quorate_raft::{Environment, KvBatch, KvError};

/// The file in the directory of the logs. Its contents have no meaning. It is hidden, so that `replicas/*` matches only
/// logs.
const PROBE: &str = ".probe";

/// Writes, syncs and reads one block. Blocks.
pub(super) fn logs(environment: &Environment) -> Result<(), StorageFailure> {
    let vfs = &environment.vfs;
    let path = environment.directory.join(PROBE);
    let mut block = [0; 512];
    let file = match vfs.open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => vfs.create(&path),
        opened => opened,
    };
    let probed = file.and_then(|file| {
        file.write_all_at(&[IoSlice::new(&block)], 0)?;
        file.sync_data()?;
        file.read_at(&mut block, 0)
    });
    match probed {
        // A file of another user says nothing about the disk.
        Err(error) if error.kind() != io::ErrorKind::PermissionDenied => {
            Err(FailureKind::of(&error).with(format!("{}: {error}", environment.directory.display())))
        }
        _ => Ok(()),
    }
}

/// Flushes the key-value store, which reopens it after an error, and reads all of it. Blocks.
pub(super) fn store(environment: &Environment) -> Result<(), KvError> {
    environment.store.write(KvBatch::default())?;
    environment.store.flush()?;
    environment.store.scan(&[]).map(drop)
}
