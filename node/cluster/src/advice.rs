//! The advice in errors that prevent a node from starting.
//!
//! A full disk, a read-only mount or a wrong owner makes intact files fail to open. Such an error must never suggest
//! replacing the node's data.

use std::fmt::Display;

use quorate_log_engine::Shortage;

/// The remedy for a lost key-value store. A node restored from a backup would have forgotten its votes.
pub const REPLACE_NODE: &str = "do not restore a backup: if the other nodes have a majority, start this node with an \
    empty data directory and --join, then run `quorate node remove OLD_ID --dead`; keep the old directory, because \
    records without another replica exist only there";

/// Returns the remedy if the error reports a lack of disk space, file descriptors or write access, and `otherwise` if
/// not.
pub fn for_shortage(error: &impl Display, otherwise: impl Display) -> String {
    match Shortage::from_message(&error.to_string()) {
        Some(Shortage::DiskSpace) => {
            "this does not mean that data is damaged: free some space on that disk or raise its quota, \
            without deleting anything in the data directory, and start the node again"
                .to_owned()
        }
        Some(Shortage::Files) => {
            "this does not mean that data is damaged: raise the open-file limit or free some memory, \
            and start the node again"
                .to_owned()
        }
        None => for_access(error).map_or_else(|| otherwise.to_string(), str::to_owned),
    }
}

/// Returns the remedy if the error reports that files may not be read or written. RocksDB reports only the text of the
/// operating system.
pub fn for_access(error: &impl Display) -> Option<&'static str> {
    let text = error.to_string();
    if text.contains("Read-only file system") {
        Some("mount the file system read-write, and start the node again")
    } else if text.contains("Permission denied") {
        Some(
            "give the user that runs the node read and write access to the data directory and everything in it, and \
             start the node again",
        )
    } else {
        None
    }
}

/// Returns the remedy for an error of the key-value store.
pub fn for_store(error: &impl Display) -> String {
    for_shortage(error, format_args!("check the disk; if the store is damaged, {REPLACE_NODE}"))
}
