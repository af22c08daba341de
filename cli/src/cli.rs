//! The top-level parser: the global flags and the command tree.

use std::sync::LazyLock;

use clap::{
    Parser,
    builder::styling::{Style, Styles},
};
use quorate_cluster_config::{built_from, version_output};

use crate::{args::GlobalArgs, commands::Command};

static VERSION: LazyLock<String> = LazyLock::new(|| {
    let commit = built_from(option_env!("QUORATE_COMMIT"), env!("CARGO_MANIFEST_DIR"));
    version_output(env!("CARGO_PKG_VERSION"), commit)
});

/// Plain text with bold headings. clap drops the bold if stdout is not a terminal.
const STYLES: Styles = Styles::plain().header(Style::new().bold()).usage(Style::new().bold());

const EXAMPLES: &str = "\
Examples:
  quorate local start --detach
  quorate topic create orders --partitions 4
  echo hello | quorate produce orders
  quorate consume orders

Exit codes:
  0  success
  1  failure; one line on stderr: what failed, why, and what to do
     (with --output json, one object: {\"error\":{\"message\",\"code\",\"retryable\"}})
  2  usage error (the message is always plain text)";

/// Command-line client for Quorate, a replicated, clustered log
#[derive(Debug, Parser)]
#[command(name = "quorate", version = VERSION.as_str(), styles = STYLES, after_help = EXAMPLES, max_term_width = 100)]
#[command(propagate_version = true, subcommand_required = true, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: GlobalArgs,
    #[command(subcommand)]
    pub(crate) command: Command,
}
