//! `quorate topic restore`

use std::time::SystemTime;

use clap::Args;
use quorate::{PartitionId, RestoreTopicRequest, TopicName};
use quorate_cluster_config::moment;
use serde::Serialize;

use crate::args::TopicArg;
use crate::commands::archive::{WaitArg, wait_for_restores};
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::output::{View, count, time};

#[derive(Debug, Args)]
#[command(after_help = "\
Creates a topic from the cluster's archive, with the same records at the same offsets, and with unlimited retention. \
Without --to, it uses the newest point that has the topic, so it also brings back a deleted topic.

Examples:
  quorate topic restore orders --groups
  quorate topic restore orders --to @-2h --as orders-before")]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// The time up to which the topic is restored, such as 2027-01-31T12:00 or @-2h
    #[arg(long, value_name = "TIME", value_parser = |text: &str| moment::parse(text.trim_start_matches('@'), SystemTime::now()))]
    to: Option<i64>,
    /// The name of the new topic [default: the same name]
    #[arg(long = "as", value_name = "TOPIC")]
    new_name: Option<TopicName>,
    /// Also use partial points, which are written while any partition has no leader; a transaction may be incomplete
    #[arg(long)]
    partial: bool,
    /// Also commit the offsets that consumer groups had in the topic; the groups must have no members
    #[arg(long)]
    groups: bool,
    #[command(flatten)]
    wait: WaitArg,
}

#[derive(Serialize)]
struct RestoredView {
    restored: String,
    time_ms: i64,
    groups: Vec<String>,
}

pub(super) async fn run(context: &Context, args: RestoreArgs) -> Result<(), Failure> {
    let (client, name) = (context.connect().await?, args.new_name.as_ref().unwrap_or(&args.topic.topic));
    let request = RestoreTopicRequest {
        name: args.topic.topic.clone(),
        new_name: name.clone(),
        time_ms: args.to,
        allows_partial: args.partial,
    };
    let restored = context.within("restoring the topic", client.restore_topic(request)).await?;
    if restored.has_newer_partial {
        warn("a newer point may have more records, but is partial; --partial uses it");
    }
    let topic = context.renewed().within("fetching the topic", client.topic(name)).await?.id;
    let (mut groups, mut failures) = (Vec::new(), Vec::new());
    // Before the partitions are available, so that no consumer starts without its offsets.
    for of_group in restored.offsets.iter().filter(|_| args.groups) {
        let offsets: Vec<_> =
            of_group.offsets.iter().map(|&(index, offset)| (PartitionId { topic, index }, Some(offset))).collect();
        match client.reset_group(&of_group.group, &offsets).await {
            Ok(()) => groups.push(of_group.group.to_string()),
            Err(error) => failures.push(error.to_string()),
        }
    }
    wait_for_restores(context, &client, Some(name), args.wait.wait).await?;
    context.show(&RestoredView { restored: name.to_string(), time_ms: restored.time_ms, groups })?;
    let Some(first) = failures.first() else { return Ok(()) };
    Err(Failure::message(format!(
        "the offsets of {} were not restored: {first}",
        count(failures.len() as u64, "group")
    )))
}

impl View for RestoredView {
    fn text(&self) -> String {
        let groups = if self.groups.is_empty() {
            String::new()
        } else {
            format!(", with the offsets of {}", count(self.groups.len() as u64, "group"))
        };
        format!("restored topic {} as of {}{groups}", self.restored, time(self.time_ms))
    }
}
