//! `quorate-chaos crowd`.

use std::process::ExitCode;

use clap::Args;
use quorate_chaos_tests::{
    chaos::{crowd::crowd, overload::allow},
    harness::NodeKind,
};
use serde_json::json;

use super::{fail, measure};
use crate::Format;

#[derive(Debug, Args)]
#[command(after_help = "All clients log in, use TLS, and write to one partition. Its leader is killed, and they all \
     reconnect at the same time.")]
pub(crate) struct Arguments {
    /// The number of clients that lose their leader at the same time
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    clients: u32,
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    if let Err(why) = allow(arguments.clients) {
        return fail(&why);
    }
    match measure(NodeKind::Shipped, async |directory| crowd(arguments.clients, directory).await) {
        Ok(measured) => match output {
            Format::Table => say!("{measured}"),
            Format::Json => say!("{}", json!({ "crowd": measured })),
        },
        Err(code) => return code,
    }
    ExitCode::SUCCESS
}
