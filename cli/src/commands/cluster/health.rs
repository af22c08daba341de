//! `quorate cluster health`

use std::time::Duration;

use clap::Args;
use quorate::Client;
use quorate_cluster_config::visible;
use quorate_views::{Health, LastResort};
use tokio::time::Instant;

use crate::context::Context;
use crate::error::Failure;
use crate::interrupt::interrupted;
use crate::output::View;

/// The polling interval of `--watch`.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
#[command(after_help = "\
The cluster is healthy if clients can write and read, and all replicas are in sync. It is unhealthy (exit \
code 1) if a node is down, a replica has failed or is corrupt, a partition is leaderless or under-replicated, the \
metadata group has no leader, or a node reports a condition that prevents it from working, such as a full disk. Other \
conditions are printed as notes and do not affect the exit code. They include topics with fewer replicas than \
the nodes allow, and, with three or more racks, topics that the loss of one would stop.

With --watch, the status is printed each time it changes. With --watch and --exit-when-healthy, the command exits once \
the cluster is healthy, and fails if that takes longer than --timeout.

Examples:
  quorate cluster health && deploy
  quorate cluster health --watch --exit-when-healthy --timeout 5m && restart-the-next-node")]
pub(crate) struct HealthArgs {
    /// Keep checking, and print the status each time it changes
    #[arg(long)]
    watch: bool,
    /// Exit once the cluster is healthy
    #[arg(long, requires = "watch")]
    exit_when_healthy: bool,
}

/// Fetches the health of the cluster.
pub(crate) async fn ask(context: &Context, client: &Client) -> Result<Health, Failure> {
    let info = context.within("fetching cluster information", client.cluster_info()).await?;
    let mut conditions = context.within("fetching node conditions", client.conditions()).await?;
    conditions.extend(client.address_conditions(&info).await);
    Ok(Health::new(&info, conditions))
}

pub(crate) async fn run(context: &Context, args: HealthArgs) -> Result<(), Failure> {
    if args.watch {
        return watch(context, args.exit_when_healthy).await;
    }
    let client = context.connect().await?;
    let health = ask(context, &client).await?;
    context.show(&health)?;
    if health.healthy { Ok(()) } else { Err(unhealthy(&health.reasons)) }
}

fn unhealthy(reasons: &[String]) -> Failure {
    Failure::message(format!(
        "the cluster is unhealthy, {}, check `quorate node list` and `quorate topic describe TOPIC`",
        reasons.join(", ")
    ))
}

/// Prints each change, indefinitely or until the cluster is healthy. An unresponsive cluster counts as unhealthy.
async fn watch(context: &Context, exit_when_healthy: bool) -> Result<(), Failure> {
    let client = context.connect().await?;
    let mut last: Option<Health> = None;
    loop {
        let asked = ask(&context.renewed(), &client).await;
        let health = asked.unwrap_or_else(|failure| Health::unknown(failure.to_string()));
        if !last.is_some_and(|last| last.is_like(&health)) {
            context.show(&health)?;
        }
        if exit_when_healthy && health.healthy {
            return Ok(());
        }
        if exit_when_healthy && Instant::now() + WATCH_INTERVAL >= context.deadline() {
            return Err(unhealthy(&health.reasons));
        }
        last = Some(health);
        tokio::select! {
            () = tokio::time::sleep(WATCH_INTERVAL) => {}
            interrupted = interrupted() => return interrupted,
        }
    }
}

impl View for Health {
    fn text(&self) -> String {
        let state = if self.healthy { "healthy" } else { "unhealthy" };
        let notes = self.notes().into_iter().map(|note| format!("note: {note}"));
        // Each condition that a node reports is kept on one line.
        let line = |indent: &str, text: &str| format!("\n{indent}{}", visible(text, ""));
        let mut lines = String::new();
        for trouble in &self.troubles {
            lines.push_str(&line("  ", &trouble.what));
            lines.extend(trouble.advice().map(|advice| line("    ", &advice)));
            if let Some(LastResort { when, cost, command }) = &trouble.last_resort {
                lines.push_str(&line("    ", &format!("only if {when}: `{command}` ({cost})")));
            }
        }
        lines.extend(notes.map(|note| line("  ", &note)));
        format!("{state}{lines}")
    }
}

#[cfg(test)]
mod tests {
    use quorate_views::{ConditionView, Trouble};

    use super::*;

    #[test]
    fn harmless_advice_comes_first() {
        let last_resort =
            Some(LastResort { when: "it is lost".into(), cost: "records".into(), command: "remove".into() });
        let remedy = Some("start it".into());
        let command = Some("watch".into());
        let troubles = vec![Trouble { what: "it is down".into(), meanwhile: None, remedy, command, last_resort }];
        assert_eq!(
            Health { troubles, ..Health::unknown(String::new()) }.text(),
            "unhealthy\n  it is down\n    start it (`watch`)\n    only if it is lost: `remove` (records)"
        );
    }

    #[test]
    fn a_node_cannot_speak_for_another() {
        let message = "well\n  node 2: its disk is full".to_owned();
        let forged = ConditionView { node: 1, kind: "warm".to_owned(), unhealthy: false, message };
        let summary = String::new();
        let conditions = vec![forged];
        let forged = Health { healthy: true, summary, reasons: Vec::new(), troubles: Vec::new(), conditions };
        assert_eq!(forged.text(), "healthy\n  note: node 1: well\\n  node 2: its disk is full");
    }
}
