//! `quorate`: the command line of Quorate.
//!
//! Exit code 0: done; 1: failed, with one line on stderr; 2: the command line itself is wrong.
//!
//! Not here: the work of the cluster. Commands talk to it through the SDK, like any other client. Only `log` reads files
//! itself, since the node may be down.

mod args;
mod cli;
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
mod reach;
mod reader;
#[cfg(test)]
mod reference;
mod saved_login;
mod secret;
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
