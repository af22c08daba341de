//! `quorate-chaos failover`.

use std::process::ExitCode;

use clap::Args;
use quorate_chaos_tests::{
    chaos::failover::{Failover, failover},
    harness::NodeKind,
};
use serde_json::json;

use super::measure;
use crate::Format;

#[derive(Debug, Args)]
#[command(after_help = "Each round kills a node that leads exactly a third of the partitions. The cluster balances \
     leadership slowly, so this may take a while. After two minutes, a node that leads nearly a \
     third is killed. The results list both cases separately.")]
pub(crate) struct Arguments {
    /// The number of partitions, each with a replica on all three nodes
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u32).range(3..=1_000))]
    partitions: u32,
    /// The number of times to kill a leader
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(0..=1_000))]
    rounds: u32,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let measure = measure(NodeKind::Shipped, async |_| failover(arguments.partitions, arguments.rounds).await);
    let measured = match measure {
        Ok(measured) => measured,
        Err(code) => return code,
    };
    match output {
        Format::Table => say!("{measured}"),
        Format::Json => {
            let third = measured.of_a_third();
            let all = measured.of_all();
            let Failover { idle_share, kills, .. } = measured;
            say!("{}", json!({ "idle_share": idle_share, "gaps": kills, "of_a_third": third, "of_all": all }));
        }
    }
    ExitCode::SUCCESS
}
