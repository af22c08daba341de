//! A journal of a disk's changes, to replay them up to any point.

use std::path::Path;

use crate::{
    disk::Disk,
    filter::{Filter, OperationKind},
    image::Image,
    operation::{Operation, SyncEffect},
    rules::Rules,
};

/// All operations that changed a disk since [`Disk::record`], and what the test noted in between.
///
/// If a process dies after `n` changes, the disk is as after the journal's first `n` operations: what a process does up
/// to then does not depend on later events. So one run of a workload is enough to test a crash at every point.
#[derive(Clone, Debug, Default)]
pub struct Journal {
    start: Image,
    operations: Vec<Operation>,
    /// The notes, each with the number of operations before it.
    notes: Vec<(usize, u64)>,
}

impl Journal {
    pub(crate) fn new(start: Image) -> Self {
        Self { start, ..Self::default() }
    }

    pub(crate) fn push(&mut self, operation: Operation) {
        self.operations.push(operation);
    }

    pub(crate) fn note(&mut self, note: u64) {
        self.notes.push((self.operations.len(), note));
    }

    /// The number of operations.
    #[must_use]
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Returns true if there are no operations.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// The operations, oldest first.
    #[must_use]
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// The notes made before the operation that follows the first `length` ones, oldest first. This includes notes made
    /// right after the last of these operations.
    pub fn notes(&self, length: usize) -> impl Iterator<Item = u64> {
        let end = self.notes.partition_point(|(after, _)| *after <= length);
        self.notes[..end].iter().map(|(_, note)| *note)
    }

    /// Removes the effect of the matching syncs, counted from the beginning: as if the disk had lied, or the program
    /// had forgotten them. Returns the number of such syncs.
    pub fn ignore_syncs(&mut self, filter: Filter) -> u64 {
        let mut rules = Rules::default();
        let fault = rules.add(filter, crate::Fault::IgnoredSync);
        for operation in &mut self.operations {
            let (kind, path, effect) = match operation {
                Operation::SyncFile { path, effect, .. } => (OperationKind::SyncFile, path, effect),
                Operation::SyncDirectory { path, effect } => (OperationKind::SyncDirectory, path, effect),
                _ => continue,
            };
            let path: &Path = path;
            if rules.strike(kind, [path; 2]).fault.is_some() {
                *effect = SyncEffect::Ignored;
            }
        }
        rules.struck(fault)
    }

    /// The disk's contents after the first `length` operations.
    pub(crate) fn image(&self, length: usize) -> Image {
        let mut image = self.start.clone();
        self.operations[..length].iter().for_each(|operation| image.apply(operation));
        image
    }

    /// The disk after each prefix of the operations, from none to all: see [`Prefixes`].
    #[must_use]
    pub fn prefixes(&self) -> Prefixes<'_> {
        Prefixes { journal: self, image: self.start.clone(), length: 0 }
    }
}

/// Iterates over the prefixes of a journal. Each item is the number of operations and a separate disk as it was after
/// them, before any power cut. For a crash, call [`Disk::power_cut`]; for several, call [`Disk::fork`] first.
///
/// The whole iteration costs as much as performing the operations once, plus one copy of each changed file. Drop each
/// disk before the next one, or more files are copied.
#[derive(Clone, Debug)]
pub struct Prefixes<'a> {
    journal: &'a Journal,
    image: Image,
    length: usize,
}

impl Iterator for Prefixes<'_> {
    type Item = (usize, Disk);

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(last) = self.length.checked_sub(1) {
            self.image.apply(self.journal.operations.get(last)?);
        }
        self.length += 1;
        Some((self.length - 1, Disk::of_image(self.image.clone())))
    }
}
