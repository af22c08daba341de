//! The baseline for the engine: a loop that writes chunks to a file and syncs it.

use std::{
    fs::{File, OpenOptions},
    os::unix::fs::FileExt,
    path::Path,
};

/// A file that is written in order.
#[derive(Debug)]
pub(crate) struct PlainFile {
    file: File,
    position: u64,
    /// The size of a file that was filled before and is overwritten again and again. 0 for a file that grows.
    size: u64,
}

impl PlainFile {
    /// An empty file that grows.
    pub(crate) fn growing(path: &Path) -> Self {
        let file = OpenOptions::new().create(true).truncate(true).read(true).write(true).open(path).unwrap();
        Self { file, position: 0, size: 0 }
    }

    /// A file of this size that is already written and synced, so that later writes change no metadata.
    pub(crate) fn written_ahead(path: &Path, size: u64) -> Self {
        let plain = Self { size, ..Self::growing(path) };
        plain.file.write_all_at(&vec![0; size as usize], 0).unwrap();
        plain.file.sync_all().unwrap();
        plain
    }

    pub(crate) fn write(&mut self, chunk: &[u8]) {
        if self.size > 0 && self.position + chunk.len() as u64 > self.size {
            self.position = 0;
        }
        self.file.write_all_at(chunk, self.position).unwrap();
        self.position += chunk.len() as u64;
    }

    pub(crate) fn write_and_sync(&mut self, chunk: &[u8]) {
        self.write(chunk);
        self.file.sync_data().unwrap();
    }

    /// Reads the whole file, one chunk at a time. Returns its size.
    pub(crate) fn read_through(&self, chunk: &mut [u8]) -> u64 {
        let mut position = 0;
        loop {
            match self.file.read_at(chunk, position).unwrap() {
                0 => return position,
                count => position += count as u64,
            }
        }
    }
}
