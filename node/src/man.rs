//! `quorate-node man`: generates the man pages for packages. They are in section 8, because the pages of `quorate node`
//! have the same names in section 1.

use std::{io, path::Path};

use clap::{Command, CommandFactory};
use clap_mangen::Man;

use crate::args::Args;

const SECTION: &str = "8";

/// Writes the man pages of the binary and its subcommands to a directory.
pub(crate) fn write(directory: &Path) -> io::Result<()> {
    let mut root = Args::command().disable_help_subcommand(true);
    root.build();
    write_all(&root, directory)
}

fn write_all(command: &Command, directory: &Path) -> io::Result<()> {
    Man::new(command.clone()).section(SECTION).generate_to(directory)?;
    command
        .get_subcommands()
        .filter(|subcommand| !subcommand.is_hide_set())
        .try_for_each(|subcommand| write_all(subcommand, directory))
}
