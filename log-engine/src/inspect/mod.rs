//! Read-only inspection of a log without opening it. It continues past damage and also works while a node has the log
//! open.
//!
//! [`crate::read::Walk`] reads the frames. The outcome of the next open is predicted by a dry run of the recovery code.
//! This module repairs nothing.

mod chain;
mod read_only;
mod report;
mod segment;
mod side_files;
mod totals;
mod walk;

pub use report::{
    CheckpointSummary, Damage, FrameCounts, InspectOptions, InspectedFrame, Inspection, NextOpen, SegmentInspection,
    SegmentSpan, SegmentState, SideFile, Tail,
};

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use chain::Chain;
use read_only::ReadOnly;
use segment::Inspector;
use totals::Totals;

use crate::{
    FrameHeader, OpenError, Vfs,
    format::{BATCH_FRAME_SIZE_MIN, FileKind},
    recover::{DryRun, Listing, check_format, dry_run, nonzero_end},
    vfs::read_at_least,
};

/// The number of reads before an invalid end is reported, and the pause between them: a node may be writing there.
const LOOKS: u32 = 3;
const BETWEEN_LOOKS: Duration = Duration::from_millis(50);

/// Inspects the log in `directory` and changes nothing. Calls `visit` for each frame with an intact header, in the
/// order of the files. Memory is bounded by the size of the report.
///
/// The log may be in use. The report then shows it as it was at some moment during the call, with
/// [`Inspection::in_motion`] set.
///
/// # Errors
/// If the directory cannot be listed, if a segment file cannot be opened, if an index or a checkpoint has the format of
/// another build, or if `visit` returns an error. Any other problem is in the report.
pub fn inspect(
    vfs: &dyn Vfs,
    directory: &Path,
    options: InspectOptions,
    visit: &mut dyn FnMut(&InspectedFrame) -> io::Result<()>,
) -> io::Result<Inspection> {
    let vfs = &ReadOnly(vfs);
    let listing = Listing::read(vfs, directory)?;
    let before = pulse(vfs, directory, &listing)?;
    let heads = chain::heads(vfs, directory, &listing);
    let chain = Chain::find(vfs, directory, &listing, &heads);
    let on_chain = chain.numbers();
    let mut totals = Totals::begin(vfs, directory, &listing, &chain);
    let mut inspector = Inspector { vfs, directory, listing: &listing, options, totals: &mut totals, visit };
    let mut segments = Vec::new();
    let mut links = chain.links.iter().peekable();
    for number in listing.segments.union(&on_chain) {
        segments.extend(match (links.next_if(|link| link.extent.number == *number), heads.get(number)) {
            (Some(link), _) => inspector.on_chain(link, links.peek().copied())?,
            (None, Some(head)) => inspector.off_chain(*number, head, chain.newest_number())?,
            (None, None) => None,
        });
    }
    let unsupported = |error: OpenError| io::Error::new(io::ErrorKind::Unsupported, error);
    for damage in totals.damage.iter().filter(|damage| damage.path.extension().is_some_and(|kind| kind != "log")) {
        check_format(vfs, damage.path.clone()).map_err(unsupported)?;
    }
    let prediction = dry_run(vfs, directory, &totals.open_options(&chain));
    // Make no prediction for a log in use, because its end keeps changing.
    totals.in_motion |= pulse(vfs, directory, &Listing::read(vfs, directory)?)? != before;
    totals.in_motion |= totals.tail == Tail::Clean && segments.iter().any(|segment| has_grown(vfs, segment));
    totals.judge_the_start(directory, &chain, &mut segments);
    let next_open = match prediction {
        _ if totals.in_motion => None,
        Ok(DryRun { torn_bytes, scanned_from }) => Some(NextOpen::Opens { scanned_from, torn_bytes }),
        Err(error) => Some(NextOpen::Refused(error.to_string())),
    };
    let leftover = listing.leftover(directory, &on_chain);
    let files = side_files::total(vfs, directory, &listing);
    Ok(totals.report(directory, &chain, segments, leftover, files, next_open))
}

/// Values that change with every write to a log: its segments, and where the newest two end (the last one may be
/// created ahead of its roll).
fn pulse(vfs: &dyn Vfs, directory: &Path, listing: &Listing) -> io::Result<(BTreeSet<u64>, Vec<u64>)> {
    let end = |number: &u64| match vfs.open_read_only(&segment_path(directory, *number)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        opened => opened.and_then(|file| nonzero_end(&*file, 0, file.size()?)),
    };
    let ends = listing.segments.iter().rev().take(2).map(end).collect::<io::Result<_>>()?;
    Ok((listing.segments.clone(), ends))
}

/// Returns true if a frame now follows those that were read. Unlike [`pulse`], this also notices writes to a recycled
/// file.
fn has_grown(vfs: &dyn Vfs, segment: &SegmentInspection) -> bool {
    let (SegmentState::Active, Some(header), Some(span)) = (segment.state, segment.header, segment.span) else {
        return false;
    };
    let mut head = [0; BATCH_FRAME_SIZE_MIN];
    let read =
        vfs.open_read_only(&segment.path).and_then(|file| read_at_least(&*file, &mut head, span.end_position, 0));
    let (_, salt) = header.encode();
    read.is_ok() && FrameHeader::decode(&head, salt, u64::MAX).is_ok()
}

/// The path of a segment.
fn segment_path(directory: &Path, number: u64) -> PathBuf {
    FileKind::Segment.path(directory, number)
}
