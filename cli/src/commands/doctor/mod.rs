//! `quorate doctor`

mod checks;
mod cluster;

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use self::checks::{Finding, Verdict};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, count};

#[derive(Debug, Args)]
#[command(after_help = "\
Makes no changes, except that it writes, syncs and deletes a 1 MiB file in the directory. The exit code is 1 if the \
machine has a problem that must be fixed before running a node; warnings do not affect it.

With --server or --context, the health of that cluster is also checked.

Examples:
  quorate doctor --dir /var/lib/quorate
  quorate doctor --dir /var/lib/quorate --server 10.0.0.1:7101
  quorate doctor --output json | jq '.findings[] | select(.verdict != \"ok\")'")]
pub(crate) struct DoctorArgs {
    /// The directory that holds, or will hold, the node's data
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
}

#[derive(Serialize)]
struct DoctorView {
    findings: Vec<Finding>,
}

pub(crate) async fn run(context: &Context, args: &DoctorArgs) -> Result<(), Failure> {
    let directory = std::path::absolute(&args.dir)
        .map_err(|error| Failure::message(format!("cannot access {}, {error}, correct --dir", args.dir.display())))?;
    if directory.exists() && !directory.is_dir() {
        return Err(Failure::message(format!("{} is not a directory, correct --dir", directory.display())));
    }
    let mut view = DoctorView { findings: checks::all(&directory) };
    if context.names_cluster() {
        view.findings.extend(cluster::look(context).await);
    }
    context.show(&view)?;
    let bad = |finding: &&Finding| finding.verdict == Verdict::Bad;
    let (of_cluster, of_machine): (Vec<_>, Vec<_>) =
        view.findings.iter().filter(bad).partition(|finding| finding.check == cluster::CLUSTER);
    match (of_machine.len(), of_cluster.len()) {
        (0, 0) => Ok(()),
        (0, _) => Err(Failure::message("the cluster is not healthy, follow the advice in the table")),
        (bad, _) => Err(Failure::message(format!(
            "found {} that must be fixed before running a node, follow the advice in the table",
            count(bad as u64, "problem")
        ))),
    }
}

impl View for DoctorView {
    fn text(&self) -> String {
        let mut columns = Columns::new(&["CHECK", "VERDICT", "FOUND", "WHAT TO DO"]);
        for finding in &self.findings {
            columns.row([
                finding.check.to_owned(),
                finding.verdict.to_string(),
                finding.found.clone(),
                finding.advice.clone().unwrap_or_default(),
            ]);
        }
        columns.text()
    }
}
