//! Alters bytes on disk to simulate silent corruption.

use std::{
    io,
    ops::Range,
    path::{Path, PathBuf},
};

use quorate::ReplicaId;
use quorate_faulty_vfs::SplitMix64;
use quorate_log_engine::{FrameKind, InspectOptions, NextOpen, Vfs, inspect};

use crate::{
    chaos::replica_logs::{log_directory, segment_files, segment_number},
    harness::Node,
};

/// The unit in which a disk reads and writes.
const BLOCK: u64 = 4_096;
/// Smaller files are not altered.
const FILE_BYTES_MIN: u64 = 64 << 10;
/// The number of the last compaction entries that may be altered. Earlier ones are rarely still in use.
const COPIES_MAX: usize = 16;

/// Alters one file of a replica, well before its end: flips a bit, zeroes a block as if it had never been written, or
/// cuts the end of a sealed segment off. Returns whether the next open of the log would cut it off there, like a torn
/// write. That would be a bug, since the log states that these bytes were on stable storage. In a compacted log, it
/// usually flips a bit in a `Survivors` entry or in a table.
///
/// # Errors
/// If no file is large enough, or it cannot be altered.
pub(super) fn alter(node: &Node, replica: ReplicaId, choice: u64) -> Result<bool, String> {
    let mut random = SplitMix64::new(choice);
    let directory = log_directory(&node.data_dir, replica);
    let before = tail(&*node.files(), &directory)?;
    match before.copies.is_empty() || random.chance(1, 4) {
        true => alter_segment(node, &directory, &before, &mut random)?,
        false => alter_copy(node, &directory, &before, &mut random)?,
    }
    Ok(tail(&*node.files(), &directory)?.torn_bytes > before.torn_bytes)
}

fn alter_copy(node: &Node, directory: &Path, before: &Tail, random: &mut SplitMix64) -> Result<(), String> {
    let last = &before.copies[before.copies.len().saturating_sub(COPIES_MAX)..];
    let (segment, bytes) = &last[random.below(last.len() as u64) as usize];
    let files = segment_files(&*node.files(), directory).map_err(|error| error.to_string())?;
    let path = files.iter().find(|path| segment_number(path) == Some(*segment)).ok_or("the segment has no file")?;
    let position = bytes.start + random.below(bytes.end - bytes.start);
    let bit = random.below(8);
    let done = node.alter_file(path, |bytes| bytes[position as usize] ^= 1 << bit);
    done.map_err(|error| format!("{}: {error}", path.display()))
}

fn alter_segment(node: &Node, directory: &Path, before: &Tail, random: &mut SplitMix64) -> Result<(), String> {
    let files = segments(&*node.files(), directory, before).map_err(|error| error.to_string())?;
    if files.is_empty() {
        return Err("no segment is large enough".to_owned());
    }
    // The last segment is preferred, because only there can damage be mistaken for a torn write.
    let index = random.below(2 * files.len() as u64) as usize;
    let Segment { path, sound, finished } = &files[index.min(files.len() - 1)];
    // Spares the header: damage there shows nothing that damage after it does not.
    let anywhere = BLOCK + random.below(sound - BLOCK);
    // A random position rarely hits the header of a large frame, and only that interrupts the scan of the next open.
    let header = before.frames.iter().rfind(|frame| (BLOCK..=anywhere).contains(*frame));
    let position = header.filter(|_| !finished && random.chance(1, 2)).map_or(anywhere, |header| *header) as usize;
    let kind = random.below(3);
    let bit = random.below(8);
    let block = BLOCK as usize;
    let done = node.alter_file(path, |bytes| match kind {
        0 => bytes[position] ^= 1 << bit,
        1 if *finished => bytes.truncate(position),
        _ => bytes[position / block * block..][..block].fill(0),
    });
    done.map_err(|error| format!("{}: {error}", path.display()))
}

/// The end of a log.
#[derive(Default)]
struct Tail {
    /// The last segment that is not empty. The log may have prepared another file after it.
    segment: u64,
    /// The position in that segment up to which everything was on stable storage. A frame at least one block after it
    /// says so.
    durable: u64,
    /// The positions of the frames in that segment.
    frames: Vec<u64>,
    /// The segments and bytes of the durable `Survivors` and `Compaction` entries in the whole log.
    copies: Vec<(u64, Range<u64>)>,
    /// Torn and stale bytes that the next open would cut off; 0 if it would refuse the log.
    torn_bytes: u64,
}

fn tail(vfs: &dyn Vfs, directory: &Path) -> Result<Tail, String> {
    let mut tail = Tail::default();
    let inspected = inspect(vfs, directory, InspectOptions { verify: false }, &mut |frame| {
        if frame.on_chain {
            if frame.segment != tail.segment {
                tail = Tail { segment: frame.segment, copies: std::mem::take(&mut tail.copies), ..Tail::default() };
            }
            let told = frame.header.durable_position.min(frame.position.saturating_sub(2 * BLOCK));
            tail.durable = tail.durable.max(told);
            tail.frames.push(frame.position);
            if matches!(frame.header.kind, FrameKind::Survivors | FrameKind::Compaction) {
                tail.copies.push((frame.segment, frame.position..frame.position + frame.bytes));
            }
        }
        Ok(())
    });
    let inspected = inspected.map_err(|error| format!("{}: {error}", directory.display()))?;
    tail.copies.retain(|(segment, bytes)| *segment < tail.segment || bytes.end <= tail.durable);
    if let Some(NextOpen::Opens { torn_bytes, .. }) = inspected.next_open {
        let active =
            inspected.segments.iter().find(|segment| segment.state == quorate_log_engine::SegmentState::Active);
        tail.torn_bytes = torn_bytes + active.map_or(0, |active| active.stale_bytes);
    }
    Ok(tail)
}

struct Segment {
    path: PathBuf,
    /// Only bytes before this position may be altered.
    sound: u64,
    /// True if another segment follows.
    finished: bool,
}

/// The segments that are large enough. The last one counts only up to its durable position.
fn segments(vfs: &dyn Vfs, directory: &Path, tail: &Tail) -> io::Result<Vec<Segment>> {
    let mut found = Vec::new();
    for path in segment_files(vfs, directory)? {
        let Some(number) = segment_number(&path).filter(|number| *number <= tail.segment) else {
            continue;
        };
        let file = vfs.open_read_only(&path)?;
        let mut bytes = vec![0; file.size()? as usize];
        // After a short read, the rest only counts as unused.
        file.read_at(&mut bytes, 0)?;
        let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or_default() as u64;
        let finished = number < tail.segment;
        let sound = if finished { used / 2 } else { tail.durable.min(used / 2) };
        if used >= FILE_BYTES_MIN && sound > BLOCK {
            found.push(Segment { path, sound, finished });
        }
    }
    Ok(found)
}
