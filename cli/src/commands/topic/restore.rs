//! `quorate topic restore`

use std::time::SystemTime;

use clap::Args;
use quorate::{Client, ErrorCode, PartitionId, RestoreRequest, RestoreTopicRequest, RestoredOffsets, TopicName};
use quorate_cluster_config::moment;
use serde::Serialize;

use crate::args::TopicArg;
use crate::commands::archive::{PlanView, SEARCH_TIMEOUT, WaitArg, wait_for_restores};
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::output::{View, count};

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
    /// Show what would be restored, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitArg,
}

#[derive(Serialize)]
struct RestoredView {
    restored: String,
    time_ms: i64,
    groups: Vec<String>,
    warnings: Vec<String>,
}

pub(super) async fn run(context: &Context, args: RestoreArgs) -> Result<(), Failure> {
    let context = context.with_timeout_default(SEARCH_TIMEOUT);
    let client = context.connect().await?;
    let name = args.new_name.as_ref().unwrap_or(&args.topic.topic);
    let mut request = RestoreRequest::from(RestoreTopicRequest {
        name: args.topic.topic.clone(),
        new_name: name.clone(),
        time_ms: args.to,
        allows_partial: args.partial,
    });
    request.with_groups = args.groups;
    request.is_dry_run = true;
    let (time_ms, offsets, warnings) =
        match context.within("planning the restore", client.restore(request.clone())).await {
            Err(failure) if failure.is(ErrorCode::NotUpgraded) && !args.dry_run => {
                let (time_ms, offsets) =
                    context.within("restoring the topic", restore_unplanned(&client, request)).await?;
                (time_ms, offsets, Vec::new())
            }
            planned => {
                let plan = planned?;
                plan.warnings.iter().for_each(|warning| warn(warning));
                if args.dry_run {
                    return context.show(&PlanView::from(&plan));
                }
                request.point = plan.point;
                request.is_dry_run = false;
                context.renewed().within("restoring the topic", client.restore(request)).await?;
                (plan.time_ms, plan.offsets, plan.warnings)
            }
        };
    wait_for_restores(&context, &client, Some(name), args.wait.wait).await?;
    let groups = offsets.iter().filter(|_| args.groups).map(|of_group| of_group.group.to_string()).collect();
    context.show(&RestoredView { restored: name.to_string(), time_ms, groups, warnings })
}

/// Restores a topic while a node runs an older build. Returns the time of the point, and its offsets.
async fn restore_unplanned(client: &Client, request: RestoreRequest) -> Result<(i64, Vec<RestoredOffsets>), Failure> {
    let restored = client.restore_topic(request.topic.clone()).await?;
    let name = &request.topic.new_name;
    if restored.has_newer_partial {
        warn("a newer point may have more records, but is partial; --partial uses it");
    }
    let topic = client.topic(name).await?.id;
    for RestoredOffsets { group, offsets } in restored.offsets.iter().filter(|_| request.with_groups) {
        let offsets: Vec<_> =
            offsets.iter().map(|&(index, offset)| (PartitionId { topic, index }, Some(offset))).collect();
        let advice =
            |error| format!("{error}; topic {name} lacks offsets: stop its consumers, delete it, and restore it again");
        client.reset_group(group, &offsets).await.map_err(|error| Failure::message(advice(error)))?;
    }
    Ok((restored.time_ms, restored.offsets))
}

impl View for RestoredView {
    fn text(&self) -> String {
        let groups = if self.groups.is_empty() {
            String::new()
        } else {
            format!(", with the offsets of {}", count(self.groups.len() as u64, "group"))
        };
        format!("restored topic {} as of {}{groups}", self.restored, moment::format(self.time_ms))
    }
}
