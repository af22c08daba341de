//! The advice in errors that prevent a node from starting.
//!
//! A full disk makes intact files fail to open. Such an error must never suggest replacing the node's data.

use std::fmt::Display;

use quorate_log_engine::Shortage;

/// The remedy for a lost key-value store. A node restored from a backup would have forgotten its votes.
pub const REPLACE_NODE: &str = "do not restore a backup: if the other nodes have a majority, start this node with an \
    empty data directory and --join, then run `quorate node remove OLD_ID --dead`";

/// Returns the remedy if the error reports a lack of disk space or file descriptors, and `otherwise` if not.
pub fn for_shortage(error: &impl Display, otherwise: impl Display) -> String {
    match Shortage::told_by(&error.to_string()) {
        Some(Shortage::Room) => {
            "this does not mean that data is damaged: free some space on that disk or raise its quota, \
            without deleting anything in the data directory, and start the node again"
                .to_owned()
        }
        Some(Shortage::Files) => {
            "this does not mean that data is damaged: raise the open-file limit or free some memory, \
            and start the node again"
                .to_owned()
        }
        None => otherwise.to_string(),
    }
}

/// Returns the remedy for an error of the key-value store.
pub fn for_store(error: &impl Display) -> String {
    for_shortage(
        error,
        format_args!("check the file permissions and the disk; if the store is damaged, {REPLACE_NODE}"),
    )
}
