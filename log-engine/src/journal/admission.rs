//! The rules for using a journal. Its writer thread has a copy, because another thread may be committing a round.

use std::{os::unix::ffi::OsStrExt, path::PathBuf, sync::Arc};

use super::{JournalStatus, WriteSizes};
use crate::{Vfs, shared::Shared};

#[derive(Clone, Debug)]
pub(crate) struct Admission {
    pub(super) vfs: Arc<dyn Vfs>,
    /// The directory to which the paths of the logs are relative.
    pub(super) root: PathBuf,
    pub(crate) sizes: WriteSizes,
    pub(crate) status: Arc<JournalStatus>,
}

impl Admission {
    /// Returns true if this log's writes may use the journal.
    pub(crate) fn serves(&self, log: &Shared) -> bool {
        self.log_path(log).is_some()
    }

    pub(super) fn log_path<'a>(&self, log: &'a Shared) -> Option<&'a [u8]> {
        let relative = || log.directory.strip_prefix(&self.root).ok().filter(|_| Arc::ptr_eq(&self.vfs, &log.vfs));
        log.path_in_journal.get_or_init(|| Some(relative()?.as_os_str().as_bytes().into())).as_deref()
    }
}
