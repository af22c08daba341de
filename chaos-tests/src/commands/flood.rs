//! `quorate-chaos flood`.

use std::{process::ExitCode, time::Duration};

use clap::{Args, ValueEnum, value_parser};
use quorate_chaos_tests::{
    chaos::flood::{FloodKind, FloodOptions, floods},
    harness::NodeKind,
};
use serde_json::json;

use super::measure;
use crate::Format;

#[derive(Debug, Args)]
#[command(after_help = "The exit code is 1 if the quiet client or a health check is starved, a partition has an \
     election, a node logs an error, or the cluster is not back to normal ten seconds after a flood.")]
pub(crate) struct Arguments {
    /// The floods, separated by commas [default: all]
    #[arg(long, value_delimiter = ',')]
    kind: Vec<FloodKind>,
    /// The number of flooding clients
    #[arg(long, default_value_t = 40, value_parser = value_parser!(u32).range(1..=300))]
    clients: u32,
    /// The number of partitions in the floods of small batches and of metadata requests
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=1_000))]
    partitions: u32,
    /// The duration of each flood
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(1..=600))]
    seconds: u64,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let Arguments { ref kind, clients, partitions, seconds } = *arguments;
    let kinds = if kind.is_empty() { FloodKind::value_variants() } else { kind };
    let options = FloodOptions { clients, partitions, duration: Duration::from_secs(seconds) };
    let measured = match measure(NodeKind::Shipped, async |directory| floods(kinds, options, directory).await) {
        Ok(measured) => measured,
        Err(code) => return code,
    };
    match output {
        Format::Table => say!("{measured}"),
        Format::Json => say!("{}", json!(measured)),
    }
    if measured.defects.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
