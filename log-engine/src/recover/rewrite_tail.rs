//! Makes the tail of a log durable before the log is used, by rewriting and syncing it.

use std::io::{self, IoSlice};

use super::scan::SegmentScan;
use crate::{VfsFile, format::ALIGNMENT, vfs::read_exact_at};

/// Bytes per read or write.
const CHUNK: u64 = 1 << 20;

/// The position after the last byte in `from..to` that is not zero; `from` if all are zero.
pub(crate) fn nonzero_end(file: &dyn VfsFile, from: u64, to: u64) -> io::Result<u64> {
    let mut end = to;
    let mut buffer = vec![0; CHUNK.min(to.saturating_sub(from)) as usize];
    while end > from {
        let start = end.saturating_sub(CHUNK).max(from);
        let chunk = &mut buffer[..(end - start) as usize];
        read_exact_at(file, chunk, start)?;
        if let Some(last) = chunk.iter().rposition(|byte| *byte != 0) {
            return Ok(start + last as u64 + 1);
        }
        end = start;
    }
    Ok(from)
}

/// Truncates a torn tail and rewrites all bytes after the last durable mark. After a failed `fsync`, the page cache may
/// mark pages clean that never reached the disk. Returns the number of bytes torn and the number rewritten.
pub(super) fn rewrite_tail(file: &dyn VfsFile, size: u64, scanned: &SegmentScan) -> io::Result<(u64, u64)> {
    // Zeros after the end are not a torn tail. They were written ahead and are kept.
    let torn = nonzero_end(file, scanned.end, size)? - scanned.end;
    if torn > 0 {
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
