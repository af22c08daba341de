//! Generates `docs/reference/cli.md` from the help of all commands. `make expectations` writes the file.

use std::fmt::Write;
use std::path::Path;

use clap::{Command, CommandFactory};

use crate::cli::Cli;

/// Writes the help of a command and of its subcommands.
fn write(text: &mut String, command: &mut Command, name: &str) {
    let help = command.clone().bin_name(name).disable_help_subcommand(true).render_long_help().to_string();
    let mut is_global = false;
    let lines: Vec<&str> = help
        .lines()
        .map(str::trim_end)
        .filter(|line| {
            // The global options appear only once, at the top.
            if !line.is_empty() && !line.starts_with(' ') {
                is_global = *line == "Global options:" && name.contains(' ');
            }
            !is_global
        })
        .collect();
    let _ = write!(text, "\n## {name}\n\n```text\n{}\n```\n", lines.join("\n").trim_end());
    for below in command.get_subcommands_mut().filter(|below| below.get_name() != "help" && !below.is_hide_set()) {
        let name = format!("{name} {}", below.get_name());
        write(text, below, &name);
    }
}

#[test]
fn the_reference_says_what_the_commands_say() {
    let mut command = Cli::command().term_width(100);
    command.build();
    let mut text =
        "# Command-line reference\n\nGenerated from the `--help` output; do not edit. The global options of \
                    `quorate` apply to all commands.\n"
            .to_owned();
    write(&mut text, &mut command, "quorate");
    assert!(text.matches("\n## ").count() > 40, "{text}");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/cli.md");
    snapbox::assert_data_eq!(text, snapbox::Data::read_from(&path, None).raw());
}
