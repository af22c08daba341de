//! `quorate bench disk`

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytesize::ByteSize;
use clap::Args;
use serde::Serialize;

use super::disk_files::{self, Blocks, FILE_BYTES};
use super::report::Milliseconds;
use crate::args;
use crate::context::Context;
use crate::error::Failure;
use crate::interrupt::interrupted;
use crate::output::{View, fields};

#[derive(Debug, Args)]
#[command(after_help = "\
Writes several files in parallel. Each step is a write followed by an fdatasync, and both are timed together. By \
default, steps overwrite previously written blocks, which gives the upper bound for a log with that many replicas on \
this disk. With --growing, steps fill new blocks, which are preallocated 64 MiB at a time within the measured time. \
Each file uses 64 MiB and is deleted afterward.

Examples:
  quorate bench disk --dir /var/lib/quorate
  quorate bench disk --files 1 --step 4KiB --output json")]
pub(crate) struct DiskArgs {
    /// A directory on the disk to measure
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// Number of files to write in parallel
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=64))]
    files: u32,
    /// Bytes to write before each sync
    #[arg(long, value_name = "SIZE", value_parser = args::size, default_value = "256KiB")]
    step: ByteSize,
    /// Write sequentially to preallocated blocks that were never written
    #[arg(long)]
    growing: bool,
    /// Duration of the run, in seconds
    #[arg(long, value_name = "S", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    seconds: u64,
}

/// The result of a run. Megabytes are 10⁶ bytes.
#[derive(Debug, Serialize)]
struct DiskReport {
    system: &'static str,
    workload: &'static str,
    files: u32,
    step_bytes: usize,
    growing: bool,
    seconds: f64,
    steps: u64,
    mb_per_s_per_file: f64,
    step_ms: Milliseconds,
}

pub(crate) async fn run(context: &Context, args: DiskArgs) -> Result<(), Failure> {
    let step = usize::try_from(args.step.as_u64()).unwrap_or(usize::MAX);
    if !(1..=FILE_BYTES).contains(&step) {
        return Err(Failure::Usage(format!("--step is {step}, but must be between 1 and {FILE_BYTES} bytes")));
    }
    let stop = Arc::new(AtomicBool::new(false));
    let mut writing = tokio::task::spawn_blocking({
        let stop = Arc::clone(&stop);
        let DiskArgs { dir, files, seconds, growing, .. } = args;
        let blocks = if growing { Blocks::Reserved } else { Blocks::Written };
        move || disk_files::write_and_sync(&dir, files, step, blocks, Duration::from_secs(seconds), &stop)
    });
    let stopped = |error| Failure::message(format!("the measurement stopped, {error}"));
    let (measured, took) = tokio::select! {
        written = &mut writing => written.map_err(stopped)??,
        interrupted = interrupted() => {
            stop.store(true, Ordering::Relaxed);
            // The measurement removes its files before it returns.
            let _ = writing.await;
            return interrupted.and(Err(Failure::message("interrupted")));
        }
    };
    let steps = measured.latencies.len();
    let seconds = took.as_secs_f64().max(1e-9);
    context.show(&DiskReport {
        system: "disk",
        workload: "write and fdatasync",
        files: args.files,
        step_bytes: step,
        growing: args.growing,
        seconds,
        steps,
        mb_per_s_per_file: steps as f64 * step as f64 / 1e6 / seconds / f64::from(args.files),
        step_ms: Milliseconds::of(&measured.latencies),
    })
}

impl View for DiskReport {
    fn text(&self) -> String {
        let growing = if self.growing { " (growing)" } else { "" };
        let files = if self.files == 1 { "1 file".to_owned() } else { format!("{} files in parallel", self.files) };
        fields([
            ("Workload", format!("{files}{growing}, steps of {}, each synced", ByteSize(self.step_bytes as u64))),
            ("Time", format!("{:.3} s, {} steps", self.seconds, self.steps)),
            ("Throughput", format!("{:.1} MB/s per file", self.mb_per_s_per_file)),
            ("Step", self.step_ms.text()),
        ])
    }
}
