//! `quorate-chaos pipelining`.

use std::process::ExitCode;

use clap::Args;
use quorate_chaos_tests::{
    chaos::pipelining::{Settings, measure},
    harness::NodeKind,
};
use serde_json::json;

use crate::Format;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The number of producers, each with its own client
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=64))]
    producers: u32,
    /// The size of a full batch, in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 512 * 1024)]
    batch_bytes: usize,
    /// The maximum number of unacknowledged batches per producer
    #[arg(long, value_name = "N", default_value_t = 5)]
    in_flight: usize,
    /// The delay to add to every link between nodes in each direction, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(0..=1_000))]
    delay_ms: u64,
    /// The duration of each of the two measurements, in seconds
    #[arg(long, value_name = "S", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let Arguments { producers, batch_bytes, in_flight, delay_ms, seconds } = *arguments;
    let settings = Settings { producers, batch_bytes, in_flight, delay_ms, seconds };
    let measured = match super::measure(NodeKind::Shipped, async |directory| measure(settings, directory).await) {
        Ok(measured) => measured,
        Err(code) => return code,
    };
    match output {
        Format::Table => say!("{measured}"),
        Format::Json => say!("{}", json!({ "measured": measured, "ratio": measured.ratio() })),
    }
    ExitCode::SUCCESS
}
