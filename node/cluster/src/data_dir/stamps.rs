//! The proof that `journal/` and `replicas/` belong to the key-value store, and are as recent as it is.
//!
//! Each has a *stamp*: an empty file whose name has the cluster, the node and a generation. The generation advances at
//! every startup and clean shutdown, so a disk that has missed one of them is recognized, and so is a store that has.
//!
//! ```text
//! journal/CLUSTER-NODE-GENERATION.journal-stamp
//! replicas/.CLUSTER-NODE-GENERATION.stamp
//! key 'n' 's' ('j' or 'r')   value: the lowest and the highest generation that the stamp may have, u64 big-endian each
//! ```
//! Generation 0 stands for no stamp, as in a new node or one that an earlier release has run.

#[cfg(test)]
mod tests;

use std::{
    io::{self, ErrorKind},
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::Arc,
};

use quorate_cluster_config::{ClusterId, NodeId};
use quorate_log_engine::{Shortage, Vfs, journal_is_needed};
use quorate_raft::{FAMILY_NODE, KvBatch, KvError, KvStore};

use super::{DataDirError, JOURNAL, REPLICAS};

/// A subdirectory that has a stamp.
#[derive(Debug, PartialEq, Eq)]
struct Part {
    directory: &'static str,
    key: [u8; 3],
    prefix: &'static str,
    suffix: &'static str,
}

/// A rejoin sets this stamp aside with the journal files, in earlier releases too.
const OF_JOURNAL: Part =
    Part { directory: JOURNAL, key: [FAMILY_NODE, b's', b'j'], prefix: "", suffix: ".journal-stamp" };
/// This stamp is hidden, so that `replicas/*` matches only logs.
const OF_REPLICAS: Part = Part { directory: REPLICAS, key: [FAMILY_NODE, b's', b'r'], prefix: ".", suffix: ".stamp" };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stamp {
    cluster: ClusterId,
    node: NodeId,
    generation: u64,
}

impl Part {
    fn name(&self, stamp: Stamp) -> String {
        format!("{}{:032x}-{}-{}{}", self.prefix, stamp.cluster.0, stamp.node.0, stamp.generation, self.suffix)
    }

    fn parse(&self, name: &str) -> Option<Stamp> {
        let mut fields = name.strip_prefix(self.prefix)?.strip_suffix(self.suffix)?.split('-');
        let stamp = Stamp {
            cluster: ClusterId(u128::from_str_radix(fields.next()?, 16).ok()?),
            node: NodeId(fields.next()?.parse().ok()?),
            generation: fields.next()?.parse().ok()?,
        };
        (self.name(stamp) == name).then_some(stamp)
    }

    fn refusal(&self, root: &Path, problem: String) -> DataDirError {
        DataDirError::Io { path: root.join(self.directory), source: io::Error::new(ErrorKind::InvalidData, problem) }
    }

    fn find(&self, vfs: &dyn Vfs, root: &Path) -> Result<Vec<Stamp>, DataDirError> {
        let path = root.join(self.directory);
        match vfs.list(&path) {
            Ok(names) => Ok(names.iter().filter_map(|name| self.parse(name)).collect()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            Err(source) => Err(DataDirError::Io { path, source }),
        }
    }
}

/// Checks that no directory has the stamp of another node. It needs no store, which may be corrupt. Blocks.
pub(crate) fn verify_owner(vfs: &dyn Vfs, root: &Path, cluster: ClusterId, node: NodeId) -> Result<(), DataDirError> {
    for part in [&OF_REPLICAS, &OF_JOURNAL] {
        let stamps = part.find(vfs, root)?;
        if let Some(other) = stamps.iter().find(|stamp| stamp.cluster != cluster || stamp.node != node) {
            let problem = format!(
                "it belongs to cluster {} and node {}, but this is node {node} of cluster {cluster}: is the right disk \
                 mounted?",
                other.cluster, other.node
            );
            return Err(part.refusal(root, problem));
        }
    }
    Ok(())
}

/// Checks that a node without an identity has no journal. It would get an ID from the cluster, and then be unable to
/// start. Blocks.
///
/// # Errors
/// If the journal has a stamp, or cannot be listed.
pub fn verify_journal_is_unused(vfs: &dyn Vfs, root: &Path) -> Result<(), DataDirError> {
    let Some(Stamp { cluster, node, .. }) = OF_JOURNAL.find(vfs, root)?.pop() else { return Ok(()) };
    let problem = format!(
        "it belongs to cluster {cluster} and node {node}, but store/ is empty; mount the other disks of that node, or, \
         if they are lost, empty this directory too"
    );
    Err(OF_JOURNAL.refusal(root, problem))
}

/// An error of [`Stamps`].
#[derive(Debug, thiserror::Error)]
pub enum StampError {
    /// The key-value store has failed.
    #[error(transparent)]
    Store(#[from] KvError),
    /// A directory cannot be used, or does not belong to the store.
    #[error(transparent)]
    Directory(#[from] DataDirError),
}

impl StampError {
    /// Returns true if the cause is a lack of disk space.
    #[must_use]
    pub fn is_full_disk(&self) -> bool {
        match self {
            Self::Store(error) => error.shortage() == Some(Shortage::DiskSpace),
            Self::Directory(DataDirError::Io { source, .. }) => Shortage::of(source) == Some(Shortage::DiskSpace),
            Self::Directory(_) => false,
        }
    }
}

/// The stamps of one node. All methods block.
#[derive(Clone, Debug)]
pub struct Stamps {
    /// The file system of the journal and the logs.
    pub vfs: Arc<dyn Vfs>,
    /// The key-value store.
    pub store: Arc<dyn KvStore>,
    /// The data directory.
    pub root: PathBuf,
    /// The cluster that the store names.
    pub cluster: ClusterId,
    /// The node that the store names.
    pub node: NodeId,
    /// The directory of the metadata log, if the store says that it exists.
    pub metadata_log: Option<PathBuf>,
    /// True if the node writes a journal in this run.
    pub uses_journal: bool,
}

impl Stamps {
    /// Checks the directories without changing them. `journal_was_active` is true unless the store has recorded a clean
    /// shutdown.
    ///
    /// # Errors
    /// If one belongs to another node, is older or newer than the store, or is an empty mount point.
    pub fn verify(&self, journal_was_active: bool) -> Result<(), StampError> {
        self.verify_part(&OF_REPLICAS)?;
        let journal = self.root.join(JOURNAL);
        if !journal_was_active && !self.vfs.directory_exists(&journal) {
            // An operator may delete a closed journal. The new one has no stamp at first.
            return match self.generations(&OF_JOURNAL)?.into_inner() {
                (0, _) => Ok(()),
                (_, highest) => Ok(self.save(&[(&OF_JOURNAL, 0..=highest)])?),
            };
        }
        if journal_was_active || self.uses_journal || journal_is_needed(&*self.vfs, &journal) {
            self.verify_part(&OF_JOURNAL)?;
        }
        Ok(())
    }

    fn verify_part(&self, part: &Part) -> Result<(), StampError> {
        let (lowest, highest) = self.generations(part)?.into_inner();
        // A rejoin leaves the hidden stamp, and so may an operator who deletes the logs.
        let is_left_over = |found: &Stamp| {
            let is_of_predecessor = found.cluster == self.cluster && found.node < self.node;
            *part == OF_REPLICAS && lowest == 0 && (self.metadata_log.is_none() || is_of_predecessor)
        };
        let describe = |found: &Stamp| {
            if *found != self.own(found.generation) {
                let Self { cluster, node, .. } = self;
                let owner = format!("cluster {} and node {}", found.cluster, found.node);
                (!is_left_over(found))
                    .then(|| format!("it belongs to {owner}, but store/ to cluster {cluster} and node {node}"))
            } else if found.generation < lowest {
                Some("it is older than store/, so this node has run with another directory in its place".to_owned())
            } else {
                (found.generation > highest).then(|| {
                    "it is newer than store/, so this node has run with another store, or this one has lost writes"
                        .to_owned()
                })
            }
        };
        let problem = match &part.find(&*self.vfs, &self.root)?[..] {
            [] => (lowest > 0).then(|| {
                "it is missing, empty, or not the directory that this node last used: is its disk mounted?".to_owned()
            }),
            found => found.iter().find_map(describe),
        };
        let Some(problem) = problem else { return Ok(()) };
        let problem = format!("{problem} (expected the stamp {})", part.name(self.own(highest)));
        Err(part.refusal(&self.root, problem).into())
    }

    /// Advances the generation of verified directories. A crash at any point leaves stamps that
    /// [`verify`](Self::verify) accepts.
    ///
    /// # Errors
    /// If the store or the file system fails.
    pub fn advance(&self) -> Result<(), StampError> {
        // The startup is about to fail. A stamp on the empty mount point would make the real disk look old.
        if self.metadata_log.as_ref().is_some_and(|log| !self.vfs.directory_exists(log)) {
            return Ok(());
        }
        let mut steps = Vec::new();
        for part in [&OF_REPLICAS].into_iter().chain(self.uses_journal.then_some(&OF_JOURNAL)) {
            let known = self.generations(part)?;
            steps.push((part, *known.start()..=known.end().saturating_add(1)));
        }
        self.save(&steps)?;
        for (part, generations) in &mut steps {
            let next = *generations.end();
            self.write(part, self.own(next))?;
            *generations = next..=next;
        }
        Ok(self.save(&steps)?)
    }

    fn own(&self, generation: u64) -> Stamp {
        Stamp { cluster: self.cluster, node: self.node, generation }
    }

    fn write(&self, part: &Part, stamp: Stamp) -> Result<(), DataDirError> {
        let directory = self.root.join(part.directory);
        let path_of = |stamp| directory.join(part.name(stamp));
        let found = part.find(&*self.vfs, &self.root)?;
        let replace = || {
            if found.is_empty() {
                self.vfs.create_directory(&directory)?;
                self.vfs.create(&path_of(stamp))?.sync_data()?;
            }
            found.iter().try_for_each(|old| self.vfs.rename(&path_of(*old), &path_of(stamp)))?;
            self.vfs.sync_directory(&directory)
        };
        replace().map_err(|source| DataDirError::Io { path: directory.clone(), source })
    }

    fn generations(&self, part: &Part) -> Result<RangeInclusive<u64>, KvError> {
        let Some(value) = self.store.get(&part.key)? else { return Ok(0..=0) };
        match value.as_chunks() {
            ([lowest, highest], []) => Ok(u64::from_be_bytes(*lowest)..=u64::from_be_bytes(*highest)),
            _ => Err(KvError(format!("the generation of {}/ is malformed", part.directory))),
        }
    }

    fn save(&self, rows: &[(&Part, RangeInclusive<u64>)]) -> Result<(), KvError> {
        let mut batch = KvBatch::default();
        for (part, generations) in rows {
            batch = batch
                .put(part.key.to_vec(), [generations.start().to_be_bytes(), generations.end().to_be_bytes()].concat());
        }
        self.store.write(batch)?;
        self.store.flush()
    }
}
