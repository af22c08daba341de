//! `quorate-chaos overload`.

use std::{process::ExitCode, time::Duration};

use clap::Args;
use quorate_chaos_tests::{
    chaos::overload::{allow, overload},
    harness::NodeKind,
};
use serde_json::json;

use super::{exit_code, fail, measure};
use crate::Format;

/// A node may use at most this many times its allowed memory.
const HOLD: f64 = 1.2;

#[derive(Debug, Args)]
#[command(after_help = "Runs three loads: four producers at full speed, then forty, then forty together with readers \
     that request more than they can receive. A node may use its idle memory plus 120% of the \
     memory that its settings allow. All records stay on disk until the end, in three copies: \
     about 10 GB. Linux only.")]
pub(crate) struct Arguments {
    /// The number of readers
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    readers: u32,
    /// The duration of each of the three loads, in seconds
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(5..=600))]
    seconds: u64,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let each = Duration::from_secs(arguments.seconds);
    if let Err(why) = allow(arguments.readers) {
        return fail(&why);
    }
    let measured =
        match measure(NodeKind::Shipped, async |directory| overload(arguments.readers, each, directory).await) {
            Ok(measured) => measured,
            Err(code) => return code,
        };
    match output {
        Format::Table => say!("{measured}"),
        Format::Json => say!("{}", json!({ "overload": measured, "of_budget": measured.of_budget() })),
    }
    exit_code(measured.outcome(HOLD))
}
