//! `quorate-chaos retries`.

use std::{process::ExitCode, time::Duration};

use clap::Args;
use quorate_chaos_tests::{chaos::retries::retries, harness::NodeKind};

use super::{exit_code, measure};
use crate::Format;

#[derive(Debug, Args)]
#[command(
    after_help = "Repeatedly drops responses to clients while nodes are killed, so that producers retry records \
     that were already appended. Every record is its own batch and must be present exactly once. \
     The exit code is 1 if one is not, and 3 if the time limit is reached before there are enough \
     retries."
)]
pub(crate) struct Arguments {
    /// The number of retries of appended records to force
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    retries: u64,
    /// The time limit, in minutes
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=1_440))]
    minutes: u64,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let within = Duration::from_secs(60 * arguments.minutes);
    let measure = measure(NodeKind::PowerLoss, async |directory| retries(arguments.retries, within, directory).await);
    let measured = match measure {
        Ok(measured) => measured,
        Err(code) => return code,
    };
    match output {
        Format::Table => say!("{measured}"),
        Format::Json => say!("{}", serde_json::json!(measured)),
    }
    exit_code(measured.outcome())
}
