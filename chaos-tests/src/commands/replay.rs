//! `quorate-chaos replay`.

use std::{path::PathBuf, process::ExitCode};

use clap::Args;
use quorate_chaos_tests::chaos::RunOptions;

use super::{
    fail,
    run::{default_results, run_all},
};
use crate::Format;

#[derive(Debug, Args)]
#[command(after_help = "The same faults occur at the same times and target the same roles. But the processes are \
     scheduled differently each time, so use --times to repeat the run.

Example:
  quorate-chaos replay results/2026-11-23T15-49-38.852Z-seed-1 --times 5")]
pub(crate) struct Arguments {
    /// The results directory of a run
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The number of times to repeat the run
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    times: u16,
    /// The parent directory for the results of each run [default: quorate-chaos in the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    results: Option<PathBuf>,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let results = arguments.results.clone().unwrap_or_else(default_results);
    match RunOptions::of_run(&arguments.directory, results) {
        Ok(options) => run_all(vec![options; usize::from(arguments.times)], output),
        Err(why) => fail(&why),
    }
}
