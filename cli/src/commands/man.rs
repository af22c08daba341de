//! `quorate man`: generates the man pages, for packaging.

use std::path::PathBuf;

use clap::{Args, CommandFactory};

use crate::cli::Cli;
use crate::error::Failure;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  quorate man /usr/local/share/man/man1")]
pub(crate) struct ManArgs {
    /// The output directory, which must exist
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(crate) fn run(args: &ManArgs) -> Result<(), Failure> {
    clap_mangen::generate_to(Cli::command(), &args.directory).map_err(|error| {
        let directory = args.directory.display();
        Failure::message(format!("cannot write man pages to {directory}, {error}, specify an existing directory"))
    })
}
