//! `quorate log inspect`

use std::io;
use std::path::PathBuf;

use clap::Args;
use quorate_log_engine::{InspectOptions, InspectedFrame, Inspection, NextOpen, RealVfs};

use super::directory::no_log;
use super::frames::FrameWriter;
use super::view::LogView;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Format, count};

#[derive(Debug, Args)]
#[command(after_help = "\
Reads the files of one replica's log. It is read-only and does not need a cluster. Frames that follow a corrupt region \
are also shown. The log of a running node can be inspected; the output indicates whether the node wrote to it in the \
meantime. A torn tail left by a crash is not corruption. \"Next open\" predicts the result of opening the log, \
assuming that the replica treats everything on stable storage as settled. Corruption before the latest checkpoint does \
not prevent the log from opening.

In a compacted partition, \"survivors\" frames hold copies of the records that compaction has kept, and \"compaction\" \
frames record its steps. Neither takes new offsets, so the partition may have records below the offset in \"Start\".

Exit code: 0 if the log is intact, 1 if it is corrupt or a replica would fail to open it. The output is complete in \
both cases.

With --output json, the result is one object. If --entries is also given, the output is JSON Lines: {\"frame\":{…}} \
for each frame, then {\"log\":{…}} with the object that is printed without --entries. Times are in milliseconds since \
the Unix epoch, and positions in bytes from the start of the file.

Examples:
  quorate log inspect /var/lib/quorate/replicas/replica-3
  quorate log inspect --verify --output json replica-3 | jq .damage
  quorate log inspect --entries --output json replica-3 | jq 'select(.frame.rejected)'")]
pub(crate) struct InspectArgs {
    /// The log: a node's DATA-DIR/replicas/replica-N
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Read and verify all records; by default, only headers and the newest segment are read
    #[arg(long)]
    verify: bool,
    /// List every frame: entries, votes and log starts
    #[arg(long)]
    entries: bool,
}

pub(super) fn run(context: &Context, args: &InspectArgs) -> Result<(), Failure> {
    let mut writer = FrameWriter::new(context.format);
    let mut broken = None;
    let mut visit = |frame: &InspectedFrame| match args.entries.then(|| writer.write(frame)) {
        None | Some(Ok(())) => Ok(()),
        Some(Err(error)) => {
            let kind = error.kind();
            broken = Some(error);
            Err(io::Error::from(kind))
        }
    };
    let inspected =
        quorate_log_engine::inspect(&RealVfs, &args.dir, InspectOptions { verify: args.verify }, &mut visit);
    if let Some(error) = broken {
        return Err(Failure::Output(error));
    }
    let found = match inspected {
        Ok(found) if found.segments.is_empty() => return Err(no_log(&args.dir)),
        Ok(found) => found,
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Err(no_log(&args.dir));
        }
        Err(error) if error.kind() == io::ErrorKind::Unsupported => return Err(Failure::message(error.to_string())),
        Err(error) => {
            return Err(Failure::message(format!(
                "cannot read the log in {}, {error}, check the permissions and the disk",
                args.dir.display()
            )));
        }
    };
    let view = LogView::new(&found, args.verify);
    match (args.entries, context.format) {
        (false, _) => context.show(&view)?,
        (true, Format::Json) => writer.finish_json(&view)?,
        (true, Format::Table) => {
            writer.finish_table()?;
            context.show(&view)?;
        }
    }
    // The journal is next to the replicas directory. The log may be specified by a relative path or a link.
    let lacks = quorate_log_engine::journal_is_needed(&RealVfs, &args.dir.join("../../journal"));
    verdict(&found, lacks).map_or(Ok(()), Err)
}

/// Returns an error that describes the first corruption, or why the log would fail to open. `journaled` is true if the
/// node's journal may contain data that is missing from the log.
fn verdict(found: &Inspection, journaled: bool) -> Option<Failure> {
    let advice = match journaled {
        true => {
            "start the node and inspect again: after a crash, its journal contains the data missing from the \
             log"
        }
        false => "do not modify the files, and let the other replicas serve the partition",
    };
    let dir = found.directory.display();
    if let Some(first) = found.damage.first() {
        let places = count(found.damage.len() as u64 + found.damage_left_out, "place");
        return Some(Failure::message(format!(
            "the log in {dir} is corrupt in {places}, first in {} at byte {}: {}, {advice}",
            first.path.file_name().unwrap_or_default().display(),
            first.position,
            first.reason
        )));
    }
    match &found.next_open {
        Some(NextOpen::Refused(reason)) => {
            Some(Failure::message(format!("the log in {dir} would fail to open, {reason}, {advice}")))
        }
        _ => None,
    }
}
