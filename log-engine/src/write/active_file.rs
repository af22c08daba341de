//! The handle of an active segment. It combines small journaled writes, which would each cost a system call.
//!
//! Only bytes that end in the file's last block are buffered. ext4 and XFS have already reserved that block, so neither
//! writing them later nor replaying them from the journal needs disk space.

use std::{
    io::{self, IoSlice},
    ops::Range,
    sync::Arc,
    thread,
    time::Instant,
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::{VfsFile, format::BLOCK_BYTES, vfs::TRUNCATION_STEP};

/// A file whose last bytes may still be in memory. Reads include them, and writes and syncs flush them.
#[derive(Debug)]
pub(crate) struct ActiveFile {
    file: Arc<dyn VfsFile>,
    buffer: Mutex<Buffer>,
    /// The end of the stale tail of a [recycled](super::recycling) file, or 0. Locked before `buffer`, during a write
    /// or a truncation.
    stale_end: Mutex<u64>,
}

#[derive(Debug, Default)]
struct Buffer {
    /// The end of the last write to the file, at which `bytes` begin.
    position: u64,
    bytes: Vec<u8>,
}

impl Buffer {
    fn end(&self) -> u64 {
        self.position + self.bytes.len() as u64
    }
}

impl ActiveFile {
    pub(crate) fn new(file: Arc<dyn VfsFile>) -> Arc<Self> {
        Arc::new(Self { file, buffer: Mutex::default(), stale_end: Mutex::default() })
    }

    pub(super) fn set_stale_end(&self, end: u64) {
        *self.stale_end.lock() = end;
    }

    pub(super) fn stale_end(&self) -> u64 {
        *self.stale_end.lock()
    }

    /// Truncates the blocks that have not been overwritten. Writes may continue meanwhile.
    pub(super) fn truncate_stale(&self) -> io::Result<()> {
        let mut stale_end = self.stale_end.lock();
        loop {
            let used = self.buffer.lock().end().next_multiple_of(BLOCK_BYTES).max(BLOCK_BYTES);
            if *stale_end <= used {
                return Ok(());
            }
            let size = stale_end.saturating_sub(TRUNCATION_STEP).max(used);
            let began = Instant::now();
            self.file.truncate(size)?;
            *stale_end = size;
            if size > used {
                // Freeing blocks can delay all syncs of the file system, so it gets at most half of the time.
                MutexGuard::unlocked(&mut stale_end, || thread::sleep(began.elapsed()));
            }
        }
    }

    /// Buffers a write if it continues the last one and ends in the same block. Returns false otherwise.
    pub(crate) fn buffer(&self, parts: &[Bytes], range: Range<u64>) -> bool {
        let mut buffer = self.buffer.lock();
        let fits = range.start == buffer.end() && range.end <= buffer.position.next_multiple_of(BLOCK_BYTES);
        if fits {
            buffer.bytes.reserve((range.end - range.start) as usize);
            parts.iter().for_each(|part| buffer.bytes.extend_from_slice(part));
        }
        fits
    }

    /// Writes the buffered bytes to the file. If that fails, they stay buffered.
    pub(crate) fn flush(&self) -> io::Result<()> {
        let mut buffer = self.buffer.lock();
        if !buffer.bytes.is_empty() {
            self.file.write_all_at(&[IoSlice::new(&buffer.bytes)], buffer.position)?;
            *buffer = Buffer { position: buffer.end(), bytes: Vec::new() };
        }
        Ok(())
    }

    /// The file without the buffered bytes.
    pub(crate) fn file(&self) -> &dyn VfsFile {
        &*self.file
    }
}

impl VfsFile for ActiveFile {
    fn write_all_at(&self, slices: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        let stale_end = self.stale_end.lock();
        let mut buffer = self.buffer.lock();
        let end = position + slices.iter().map(|slice| slice.len() as u64).sum::<u64>();
        // Before it overwrites a part of a block, the kernel would have to read the block.
        let padding = end.next_multiple_of(BLOCK_BYTES).min(*stale_end).saturating_sub(end) as usize;
        let padded = (padding > 0).then(|| [slices, &[IoSlice::new(&[0; BLOCK_BYTES as usize][..padding])]].concat());
        let slices = padded.as_deref().unwrap_or(slices);
        if buffer.bytes.is_empty() {
            // Only one thread writes. A log with large writes has no buffered bytes, so its readers do not wait.
            MutexGuard::unlocked(&mut buffer, || self.file.write_all_at(slices, position))?;
        } else {
            assert_eq!(position, buffer.end(), "the writes of a segment are adjacent");
            self.file.write_all_at(&[&[IoSlice::new(&buffer.bytes)], slices].concat(), buffer.position)?;
        }
        *buffer = Buffer { position: end, bytes: Vec::new() };
        Ok(())
    }

    fn read_at(&self, into: &mut [u8], position: u64) -> io::Result<usize> {
        let buffer = self.buffer.lock();
        let mut size = into.len();
        if !buffer.bytes.is_empty() && position < buffer.end() {
            if let Some(skipped) = position.checked_sub(buffer.position) {
                return io::Read::read(&mut &buffer.bytes[skipped as usize..], into);
            }
            size = size.min((buffer.position - position) as usize);
        }
        drop(buffer);
        self.file.read_at(&mut into[..size], position)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.flush().and_then(|()| self.file.sync_data())
    }

    fn will_not_need(&self, bytes: Range<u64>) {
        self.file.will_not_need(bytes);
    }

    fn size(&self) -> io::Result<u64> {
        let end = self.buffer.lock().end();
        Ok(self.file.size()?.max(end))
    }

    fn truncate(&self, _: u64) -> io::Result<()> {
        Err(io::Error::other("the frames of an active segment are never truncated"))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::{RealVfs, Vfs, vfs::read_exact_at};

    #[test]
    fn buffered_bytes_stay_within_a_block_and_are_read_like_the_others() {
        let directory = tempfile::tempdir().unwrap();
        let file = ActiveFile::new(RealVfs.create(&directory.path().join("segment")).unwrap());
        let buffer = |byte, range: Range<u64>| file.buffer(&[vec![byte; range.clone().count()].into()], range);
        assert!(!buffer(1, 0..4_000), "the block does not exist yet");
        file.write_all_at(&[IoSlice::new(&[1; 4_000])], 0).unwrap();
        assert!(buffer(2, 4_000..4_002) && !buffer(9, 4_003..4_004) && buffer(3, 4_002..4_096));
        assert!(!buffer(9, 4_096..4_097));
        assert_eq!((file.size().unwrap(), file.file().size().unwrap()), (4_096, 4_000));
        let read = |file: &dyn VfsFile| {
            let mut bytes = [0; 5];
            read_exact_at(file, &mut bytes, 3_998).map(|()| bytes).ok()
        };
        assert_eq!([read(&*file), read(file.file())], [Some([1, 1, 2, 2, 3]), None]);
        file.write_all_at(&[IoSlice::new(&[4])], 4_096).unwrap();
        assert_eq!((read(file.file()), file.file().size().unwrap()), (Some([1, 1, 2, 2, 3]), 4_097));
    }
}
