//! Makes the tail of a log durable before the log is used, by rewriting and syncing it.

use std::io::{self, IoSlice};

use super::scan::SegmentScan;
use crate::{
    VfsFile,
    format::{ALIGNMENT, BLOCK_BYTES, RECYCLED_TRAILER},
    vfs::{read_at_least, read_exact_at},
};

/// Bytes per read or write.
const CHUNK: u64 = 1 << 20;

/// The position after the last byte in `from..to` that is not zero; `from` if all are zero.
pub(crate) fn nonzero_end(file: &dyn VfsFile, from: u64, to: u64) -> io::Result<u64> {
    let mut end = to;
    let mut buffer = vec![0; CHUNK.min(to.saturating_sub(from)) as usize];
    while end > from {
        let start = end.saturating_sub(CHUNK).max(from);
        let chunk = &mut buffer[..(end - start) as usize];
        // The file of a running node may have become shorter.
        let count = read_at_least(file, chunk, start, 0)?;
        if let Some(last) = chunk[..count].iter().rposition(|byte| *byte != 0) {
            return Ok(start + last as u64 + 1);
        }
        end = start;
    }
    Ok(from)
}

/// Returns the size of the torn write at `end`. In a recycled file, only that in the last block can be told from stale
/// bytes.
pub(crate) fn torn_bytes(file: &dyn VfsFile, end: u64, size: u64) -> io::Result<u64> {
    let mut trailer = [0; RECYCLED_TRAILER.len()];
    if size > end {
        read_at_least(file, &mut trailer, size.saturating_sub(RECYCLED_TRAILER.len() as u64), 0)?;
    }
    let limit = if trailer == RECYCLED_TRAILER { end.next_multiple_of(BLOCK_BYTES).min(size) } else { size };
    Ok(nonzero_end(file, end, limit)? - end)
}

/// Truncates a torn or stale tail and rewrites all bytes after the last durable mark. After a failed `fsync`, the page
/// cache may mark pages clean that never reached the disk. Returns the number of bytes torn and the number rewritten.
pub(super) fn rewrite_tail(file: &dyn VfsFile, size: u64, scanned: &SegmentScan) -> io::Result<(u64, u64)> {
    // Zeros after the end are not a torn tail. They were written ahead and are kept.
    let written_end = nonzero_end(file, scanned.end, size)?;
    let torn = torn_bytes(file, scanned.end, written_end)?;
    if written_end > scanned.end {
        file.truncate(scanned.end)?;
    }
    let from = scanned.durable_position.min(scanned.end) / ALIGNMENT * ALIGNMENT;
    let mut position = from;
    while position < scanned.end {
        let mut buffer = vec![0; CHUNK.min(scanned.end - position) as usize];
        read_exact_at(file, &mut buffer, position)?;
        file.write_all_at(&[IoSlice::new(&buffer)], position)?;
        position += buffer.len() as u64;
    }
    file.sync_data()?;
    Ok((torn, scanned.end - from))
}
