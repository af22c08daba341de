//! An in-memory disk with fault injection. Its faults are random but reproducible from a seed.
//!
//! A [`Disk`] is the test's handle; [`Disk::vfs`] gives a process its file system. The disk tracks which changes were
//! synced, and loses the others at a [`PowerCut`]. A [`Fault`] affects the operations that its [`Filter`] selects. A
//! [`Journal`] records all changes, and can restore the disk as it was after any of them.
//!
//! Everything depends only on the seeds and on the order of the operations. With one process and one writing thread,
//! each run is the same.
//!
//! Not simulated: hard links, renames between directories, permissions, and disks that claim to have written data but
//! never do, except by [`Disk::ignore_syncs`].
//!
//! ```
//! use std::{io::IoSlice, path::Path};
//! use quorate_faulty_vfs::{Disk, PowerCut};
//!
//! let disk = Disk::default();
//! disk.record();
//! let vfs = disk.vfs();
//! vfs.create_directory(Path::new("/log"))?;
//! let file = vfs.create(Path::new("/log/a"))?;
//! vfs.sync_directory(Path::new("/log"))?;
//! file.write_all_at(&[IoSlice::new(b"hello")], 0)?;
//! file.sync_data()?;
//! disk.note(1);
//!
//! for (length, disk) in disk.stop_recording().prefixes() {
//!     disk.power_cut(PowerCut::LoseAll);
//!     assert_eq!(disk.paths().is_empty(), length < 3, "the name is lost until its directory is synced");
//!     assert_eq!(disk.contents().iter().any(|(_, bytes)| bytes == b"hello"), length == 5);
//! }
//! # Ok::<(), std::io::Error>(())
//! ```

mod contents;
mod directory;
mod disk;
mod fault;
mod file;
mod filter;
mod gates;
mod image;
mod journal;
mod operation;
mod power_cut;
mod random;
mod rules;
mod state;
mod vfs;

pub use disk::Disk;
pub use fault::{DELAY_MAX, Fault};
pub use filter::{Filter, OperationKind};
pub use image::FILE_BYTES_MAX;
pub use journal::{Journal, Prefixes};
pub use operation::{FileId, Operation, SyncEffect};
pub use power_cut::{PowerCut, SECTOR_BYTES};
pub use random::SplitMix64;
pub use rules::FaultId;
