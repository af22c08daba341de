//! The `quorate group reset` command.

use std::time::SystemTime;

use clap::Args;
use quorate::{ErrorCode, Isolation, TimeKind, TopicName};
use quorate_cluster_config::visible;
use quorate_views::{ResetError, ResetView, apply_reset, committed_offsets, plan_reset, readable_offset};
use serde::Serialize;

use super::GroupArg;
use crate::commands::consume::From;
use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::output::{Columns, View, time};
use crate::{confirm, moment};

#[derive(Debug, Args)]
#[command(after_help = format!("\
The group must have no active members. Offsets that are out of range and times in the future are rejected. With \
--to -20, the group reads the last 20 records of the selected partitions together.

{times}

Examples:
  quorate group reset billing --topic orders --to @-1h
  quorate group reset billing --topic orders --to 2026-01-31 --by timestamp
  quorate group reset billing --topic orders --to first --dry-run
  quorate group reset billing --topic orders --partition 2 --to 1500 --yes", times = moment::HELP))]
pub(crate) struct ResetArgs {
    #[command(flatten)]
    group: GroupArg,
    /// The topic
    #[arg(long, value_name = "TOPIC")]
    topic: TopicName,
    /// Reset this partition only; may be repeated [default: all]
    #[arg(long, value_name = "N")]
    partition: Vec<u32>,
    /// The new position of the group: first, last, an offset, the last N records or a time
    #[arg(long, value_name = "first|last|OFFSET|-N|TIME", allow_hyphen_values = true)]
    to: From,
    #[command(flatten)]
    by: moment::ByArg,
    /// Do not ask for confirmation; required if stdin is not a terminal
    #[arg(long)]
    yes: bool,
    /// Show the new offsets without committing them
    #[arg(long)]
    dry_run: bool,
}

/// A reset that was planned but not applied.
#[derive(Serialize)]
struct DryRunView {
    #[serde(flatten)]
    reset: ResetView,
    dry_run: bool,
}

pub(crate) async fn run(context: &Context, args: ResetArgs) -> Result<(), Failure> {
    let ResetArgs { group, topic, partition, to, by, yes, dry_run } = args;
    let group = group.name();
    let by = by.kind(to.is_time())?;
    let not_done = format!("group {group} was not reset");
    if !yes && !dry_run {
        confirm::require_somebody(&not_done)?;
    }
    if let From::AtTime(ms) = to
        && let Some(ahead) = moment::ahead(ms, SystemTime::now())
    {
        return Err(Failure::Usage(format!(
            "{not_done}, {ahead} and would skip all records, correct --to, or use --to last to skip them"
        )));
    }
    let client = context.connect().await?;
    if !dry_run {
        context.within("checking the permissions", super::require_manage(&client, &group)).await?;
    }
    let info = context.within("fetching the topic", client.topic(&topic)).await?;
    let partitions = crate::commands::consume::partitions(&info, &partition)?;
    let plan = async |position: From| {
        let positions = position.positions(&client, &info, &partitions, Isolation::Committed).await?;
        let lookup = |partition, query| readable_offset(&client, &info, partition, (query, by), Isolation::Committed);
        let planned = plan_reset(positions, lookup).await;
        planned.map_err(|error| match error {
            ResetError::Lookup(error) => error.into(),
            ResetError::OutOfRange { partition, offset, first, end } => Failure::message(format!(
                "{not_done}, offset {offset} is out of range for partition {partition}, use an offset between {first} \
                 and {end} or select partitions with --partition"
            )),
        })
    };
    // Needed only to detect a time that precedes all retained records.
    let first_offsets = match to {
        From::AtTime(_) => context.within("fetching the offsets", plan(From::First)).await?,
        From::First | From::Last | From::Offset(_) | From::Newest(_) => Vec::new(),
    };
    let offsets = context.within("fetching the offsets", plan(to)).await?;
    let committed = context.within("fetching the group", committed_offsets(&client, &group)).await?;
    let view = ResetView::new(&group, &info, &committed, &offsets);
    // With timestamps, earlier records may still follow the first one.
    if let (From::AtTime(ms), TimeKind::Arrival) = (to, by)
        && offsets.iter().zip(&first_offsets).all(|((_, offset), (_, first))| offset <= first)
    {
        let before = time(ms);
        let will = if dry_run { "would" } else { "will" };
        note(&format!(
            "topic {topic} has no records from before {before}: group {group} {will} resume at the first record"
        ));
    }
    if dry_run {
        match context.within("fetching the group", client.group(&group)).await {
            Ok(found) if !found.members.is_empty() => {
                warn(&format!("group {group} has active members, stop them before resetting it"));
            }
            Err(failure) if !failure.is(ErrorCode::UnknownGroup) => return Err(failure),
            _ => {}
        }
        return context.show(&DryRunView { reset: view, dry_run });
    }
    if !yes {
        confirm::ask(&format!("{}\nReset group {group} to these offsets?", view.text()), &not_done)?;
    }
    let context = context.renewed();
    context.within("resetting the group", apply_reset(&client, &group, &info, &offsets)).await?;
    context.show(&view)
}

impl View for DryRunView {
    fn text(&self) -> String {
        format!("{}\ndry run: group {} was not reset", self.reset.text(), visible(&self.reset.group, ""))
    }
}

impl View for ResetView {
    fn text(&self) -> String {
        let mut columns = Columns::new(&["TOPIC", "PARTITION", "BEFORE", "NOW"]).right(&[1, 2, 3]);
        for partition in &self.partitions {
            columns.row([
                self.topic.clone(),
                partition.partition.to_string(),
                crate::output::or_dash(partition.before),
                partition.now.to_string(),
            ]);
        }
        columns.text()
    }
}
