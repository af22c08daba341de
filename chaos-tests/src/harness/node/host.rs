//! The interface of what runs a node: a process, or threads of this one.

use std::{fmt::Debug, io, path::Path, process::ExitStatus, sync::Arc};

use quorate_faulty_vfs::Disk;
use quorate_log_engine::Vfs;

use crate::node_faults::NodeFaults;

/// Everything that a node is started with.
pub(super) struct Launch<'a> {
    /// Settings from the command line: keys and values.
    pub(super) flags: Vec<(&'static str, String)>,
    /// Environment variables.
    pub(super) variables: Vec<(String, String)>,
    /// The file of the network namespace.
    pub(super) namespace: Option<&'a str>,
    /// The file to which the log is appended.
    pub(super) log: std::fs::File,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Signal {
    Kill,
    Terminate,
    Pause,
    Resume,
}

pub(super) trait Host: Debug + Send + Sync {
    fn start(&mut self, launch: Launch<'_>) -> io::Result<()>;
    /// Returns true from the start until the node is killed or reaped, even if it has exited.
    fn is_running(&self) -> bool;
    /// Returns the id of a real process.
    fn pid(&self) -> Option<u32>;
    fn signal(&self, signal: Signal) -> io::Result<()>;
    fn exit_status(&mut self) -> io::Result<Option<ExitStatus>>;
    /// Kills the node unless it has exited, and reaps it.
    fn kill(&mut self) -> io::Result<()>;
    fn hold_sync(&self, is_held: bool) -> io::Result<()>;
    fn set_faults(&self, faults: NodeFaults) -> io::Result<()>;
    /// Returns a file system for reading the logs, without injected faults.
    fn files(&self) -> Arc<dyn Vfs>;
    /// Changes the bytes of a file durably.
    fn alter_file(&self, path: &Path, alter: &dyn Fn(&mut Vec<u8>)) -> io::Result<()>;
    /// Returns the disk, if it is in memory.
    fn disk(&self) -> Option<&Disk> {
        None
    }
    /// Returns the number of rows in the key-value store, if it is in memory and readable.
    fn store_rows(&self) -> Option<usize> {
        None
    }
    /// Deletes the data that is kept outside of the data directory.
    fn wipe(&mut self) {}
}
