//! Finds the damaged ranges of a segment, in order of position.

use std::ops::Range;

use quorate_record::BatchHeader;

use super::{RepairError, Target, error::unread};
use crate::{FrameHeader, ReadError, read::Walk};

/// A range of lost bytes.
#[derive(Debug)]
pub(super) struct Gap {
    /// From the end of the last intact frame to the next intact frame header, or to the end of the segment.
    pub(super) positions: Range<u64>,
    /// The log indexes of the lost entries. Empty if only local frames are lost.
    pub(super) indexes: Range<u64>,
    /// The checksum of the frame header before the gap.
    pub(super) previous_checksum: u32,
    /// The checksum that the last frame header in the gap must have, because the next frame references it.
    pub(super) end_checksum: u32,
    /// If only the payload of one entry is lost: its frame header, and its batch header if it is a batch.
    pub(super) kept: Option<(FrameHeader, Option<BatchHeader>)>,
}

impl Gap {
    /// Finds the next gap to fill and moves past it; `None` at the end of the segment. Gaps before the start of the log
    /// are skipped: no one needs those entries, and no peer has them anymore.
    ///
    /// The caller must set `walk.offset` to the end offset after the gap, or the offset at the next gap will be wrong.
    pub(super) fn find(walk: &mut Walk<'_>, target: &Target) -> Result<Option<Self>, RepairError> {
        while let Some(gap) = Self::find_any(walk, target)? {
            if gap.indexes.end > target.first.index || gap.indexes.start >= target.first.index {
                return Ok(Some(gap));
            }
        }
        Ok(None)
    }

    fn find_any(walk: &mut Walk<'_>, target: &Target) -> Result<Option<Self>, RepairError> {
        let path = &target.file.path;
        loop {
            let found = match walk.find_frame() {
                Ok(None) => return Ok(None),
                Ok(Some(found)) => found,
                Err(ReadError::Damaged { .. }) => {
                    if let Some(format) = walk.foreign().map_err(|error| unread(path, error))? {
                        let reason = format!("log index {} was written by another build (format {format})", walk.index);
                        return Err(RepairError::Unfit { path: path.clone(), reason });
                    }
                    break;
                }
                Err(error) => return Err(unread(path, error)),
            };
            let header = found.header;
            match walk.payload(&found) {
                Ok(_) => walk.skip(&found),
                // The kind of the local frame does not matter.
                Err(ReadError::Damaged { .. }) if !header.kind.is_entry() => break,
                Err(ReadError::Damaged { .. }) => {
                    walk.skip(&found);
                    return Ok(Some(Self {
                        positions: found.position..walk.position,
                        indexes: header.index..walk.index,
                        previous_checksum: header.previous_checksum,
                        end_checksum: header.checksum,
                        kept: Some((header, found.batch)),
                    }));
                }
                Err(error) => return Err(unread(path, error)),
            }
        }
        let start = walk.position;
        let index = walk.index;
        let checksum = walk.checksum();
        let end_checksum = Self::resynchronise(walk, target)?;
        let end_index = if end_checksum.is_some() { walk.index } else { target.end_index };
        Ok(Some(Self {
            positions: start..walk.position,
            indexes: index..end_index.max(index),
            // If the previous frame was not seen, the gap begins with the segment's first frame.
            previous_checksum: checksum.unwrap_or(target.extent.head_checksum),
            end_checksum: end_checksum.unwrap_or(target.extent.end_checksum),
            kept: None,
        }))
    }

    /// Moves to the next frame with an intact header that fits the segment. Returns the previous checksum it
    /// references; `None` at the end.
    fn resynchronise(walk: &mut Walk<'_>, target: &Target) -> Result<Option<u32>, RepairError> {
        let path = &target.file.path;
        while walk.resynchronise().map_err(|error| unread(path, error))? {
            let found = match walk.find_frame() {
                Ok(Some(found)) if found.header.index <= target.end_index => found,
                Ok(_) | Err(ReadError::Damaged { .. }) => continue,
                Err(error) => return Err(unread(path, error)),
            };
            // A local frame with a damaged payload is of no use. The header of an entry helps to restore it.
            match if found.header.kind.is_entry() { Ok(()) } else { walk.payload(&found).map(drop) } {
                Ok(()) => return Ok(Some(found.header.previous_checksum)),
                Err(ReadError::Damaged { .. }) => {}
                Err(error) => return Err(unread(path, error)),
            }
        }
        Ok(None)
    }
}
