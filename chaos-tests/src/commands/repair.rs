//! `quorate-chaos repair`.

use std::process::ExitCode;

use clap::Args;
use quorate_chaos_tests::{
    chaos::{Outcome, repair::repair},
    harness::NodeKind,
};
use serde_json::json;

use super::{exit_code, measure};
use crate::Format;

/// The least speed of the repair, in MiB per second.
const RATE_HOLD: f64 = 16.0;
/// The time limit for finding the damage, in seconds. One pass of the scrubber finds it. A pass begins a minute after
/// the node's start and takes seconds.
const FOUND_HOLD: f64 = 75.0;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The amount of data to write before half of the sealed segments of one node is overwritten, in MiB
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u64).range(128..=65_536))]
    mib: u64,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let measured = match measure(NodeKind::Shipped, async |directory| repair(arguments.mib, directory).await) {
        Ok(measured) => measured,
        Err(code) => return code,
    };
    match output {
        Format::Table => say!("{measured}"),
        Format::Json => say!("{}", json!({ "repair": measured, "mib_per_second": measured.mib_per_second() })),
    }
    let holds = measured.whole && measured.found_after_seconds <= FOUND_HOLD && measured.mib_per_second() >= RATE_HOLD;
    exit_code(if holds { Outcome::Passed } else { Outcome::Violated })
}
