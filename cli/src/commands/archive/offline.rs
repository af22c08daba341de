//! Reads an archive without a cluster. `quorate-node` does the work, because it has the settings and the code for the
//! stores.

use std::{path::Path, process::Stdio};

use clap::Args;
use serde::de::DeserializeOwned;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
};

use crate::{
    error::{Failure, note},
    local::binary,
    variables,
};

#[derive(Debug, Args)]
pub(crate) struct FromArg {
    /// Read this directory or s3:// URL instead of asking the cluster; needs quorate-node, and for a bucket its
    /// QUORATE_ARCHIVE__ variables
    #[arg(long, value_name = "URL")]
    pub(super) from: Option<String>,
}

/// Runs `quorate-node FLAGS archive report ARGUMENTS`. Returns `None` if that build does not have the command.
pub(crate) async fn try_report<T: DeserializeOwned>(
    program: &Path,
    flags: &[String],
    arguments: &[&str],
) -> Result<Option<T>, Failure> {
    let failed = |error: &dyn std::fmt::Display| {
        Failure::message(format!("cannot read the archive with {}, {error}", program.display()))
    };
    let mut command = Command::new(program);
    command.args(flags).args(["archive", "report", "--"]).args(arguments);
    command.env_remove(variables::SERVER).env_remove(variables::TOKEN).env_remove(binary::OVERRIDE_VARIABLE);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(|error| failed(&error))?;
    let stderr = child.stderr.take();
    let last_line = async {
        let mut lines = BufReader::new(stderr?).lines();
        let mut last = None;
        while let Ok(Some(line)) = lines.next_line().await {
            if line.starts_with("checked ") {
                note(&line);
            }
            last = Some(line);
        }
        last
    };
    let (output, last_line) = tokio::join!(child.wait_with_output(), last_line);
    let output = output.map_err(|error| failed(&error))?;
    match (output.status.code(), last_line) {
        (Some(0), _) => quorate::decode_message(&output.stdout).map(Some).map_err(|error| failed(&error)),
        (Some(1), Some(line)) => Err(Failure::message(line.trim_start_matches("quorate-node: "))),
        (Some(2), _) => Ok(None),
        _ => Err(failed(&output.status)),
    }
}

pub(crate) fn older_node() -> Failure {
    Failure::message("the installed quorate-node is older than this command and cannot do that, upgrade it")
}

pub(super) async fn report<T: DeserializeOwned>(kind: &str, url: &str, argument: Option<&str>) -> Result<T, Failure> {
    if url.is_empty() || url.contains("://") && !url.starts_with("s3://") {
        return Err(Failure::message("--from is invalid, give s3://BUCKET/PATH or the path of a directory"));
    }
    let arguments: Vec<_> = [kind, url].into_iter().chain(argument).collect();
    try_report(&binary::find()?, &[], &arguments).await?.ok_or_else(older_node)
}
