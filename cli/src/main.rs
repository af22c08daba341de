//! `quorate`: the command-line client of Quorate.
//!
//! Exit codes: 0 for success, 1 for a failure (with one line on stderr), 2 for a usage error.
//!
//! Commands access the cluster through the SDK, like any other client. Only `log` reads files directly, since the node
//! may be down.

mod args;
mod cli;
mod closed_pipe;
mod commands;
mod confirm;
mod context;
mod contexts;
mod error;
mod format;
mod interrupt;
mod lines;
mod local;
mod moment;
mod output;
mod progress;
#[cfg(test)]
mod recommendations;
#[cfg(test)]
mod reference;
mod saved_login;
mod search;
mod secret;
mod target;
mod variables;

use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    let cli = match cli::Cli::try_parse() {
        Ok(cli) => cli,
        Err(usage) => return error::usage_exit(&usage),
    };
    let format = cli.global.output;
    match commands::run(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(format),
    }
}
