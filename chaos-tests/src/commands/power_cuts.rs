//! `quorate-chaos power-cuts`.

use std::process::ExitCode;

use clap::Args;
use quorate_chaos_tests::{chaos::power_cuts::power_cuts, harness::NodeKind};
use serde_json::json;

use super::{exit_code, measure};
use crate::Format;

#[derive(Debug, Args)]
#[command(after_help = "The nodes run in this process, with in-memory disks. A power cut loses, tears or reorders \
     unsynced writes, as determined by the seed. The next cut follows when every partition \
     acknowledges records again. The exit code is 1 unless each record is present exactly once, at \
     its acknowledged offset.")]
pub(crate) struct Arguments {
    /// The number of times that all nodes lose power
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    cuts: u64,
    /// The seed that determines when the power fails and which writes survive
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let measured = match measure(NodeKind::PowerLoss, async |_| power_cuts(arguments.cuts, arguments.seed).await) {
        Ok(measured) => measured,
        Err(code) => return code,
    };
    match output {
        Format::Table => say!("{measured}"),
        Format::Json => say!("{}", json!(measured)),
    }
    exit_code(measured.outcome())
}
