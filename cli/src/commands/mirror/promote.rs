//! `quorate mirror promote`

use std::time::Duration;

use clap::Args;
use quorate_cluster_config::visible;
use quorate_mirror::{Forced, MirrorError, StrandedRange, UncopiedGroups, force_promotion};
use serde::Serialize;

use super::{SourceArgs, delay_text, names};
use crate::args::duration;
use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::output::{Columns, View, milliseconds};

#[derive(Debug, Args)]
#[command(after_help = "\
Stop the applications first, revoke their write permission in the source, and leave `quorate mirror run` running. The \
command promotes all topics or none. It requires that no transaction is open in the source, that no consumer group \
reads the topics there, that the source does not change for the quiet time, and that all records, configs and group \
offsets are copied. It then checks the source once more. It is safe to repeat.

With --force, the command does not contact the source, and says what may be missing. A transaction that spans several \
partitions may then be incomplete. If the source returns, run the command without --force to list the offsets that \
were not copied; it fails if there are any.

A promotion cannot be undone. Afterward, restart the applications with the addresses of this cluster.

Examples:
  quorate mirror promote --from kafka:9092 orders 'price*'
  quorate mirror promote --force orders 'price*'")]
pub(crate) struct PromoteArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The time for which the source must not change
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration, conflicts_with = "force")]
    quiet_time: Duration,
    /// Promote without the source, although records may be missing
    #[arg(long)]
    force: bool,
}

#[derive(Serialize)]
struct PromotedView {
    /// The topics that this command has promoted.
    topics: Vec<String>,
    promoted_earlier: Vec<String>,
    /// The groups that continue where they stopped in the source.
    groups: Vec<String>,
    /// The groups with an offset beyond the end of a partition. They continue at that end.
    groups_beyond_end: Vec<String>,
    /// The groups that keep offsets which they have committed in this cluster.
    local_groups: Vec<String>,
}

#[derive(Serialize)]
struct ForcedView {
    topics: Vec<String>,
    partitions: Vec<ForcedPartitionView>,
}

#[derive(Serialize)]
struct ForcedPartitionView {
    topic: String,
    partition: u32,
    /// The first offset that was not copied.
    end_offset: u64,
    /// The number of further offsets that the source is known to have had.
    missing_offsets: u64,
    /// The time for which the source may have accepted records that were not copied; null if it is unknown.
    delay_ms: Option<u64>,
    problem: Option<String>,
}

#[derive(Serialize)]
struct StrandedView {
    not_copied: Vec<StrandedRangeView>,
}

#[derive(Serialize)]
struct StrandedRangeView {
    topic: String,
    partition: u32,
    first_offset: u64,
    last_offset: u64,
    /// True if the source has lost or replaced copied records.
    has_diverged: bool,
}

pub(super) async fn run(context: &Context, args: PromoteArgs) -> Result<(), Failure> {
    if args.force {
        let forced = force_promotion(&context.connect().await?, &args.source.selection()).await?;
        warn_of_losses(&forced);
        return context.show(&ForcedView::new(&forced));
    }
    let mirror = args.source.connect(context).await?;
    let quiet_time = humantime::format_duration(args.quiet_time);
    let waiting = |groups: &UncopiedGroups| {
        for group in &groups.unselected {
            warn(&format!(
                "group {group} is not selected, so it keeps the offsets that it has here, which may be outdated"
            ));
        }
        for group in &groups.local {
            warn(&format!(
                "group {group} was used in this cluster, so it keeps its own offsets; to take those of the source \
                 instead, interrupt this command, and first delete the group here"
            ));
        }
        note(&format!("checking that the source does not change for {quiet_time}"));
    };
    let promoted = mirror.promote(args.quiet_time, warn, waiting).await;
    if let Err(MirrorError::Stranded { ranges, .. }) = &promoted {
        // The failure and its exit code matter more than a failure to print.
        drop(context.show(&StrandedView::new(ranges)));
    }
    let promoted = promoted?;
    context.show(&PromotedView {
        topics: names(&promoted.topics),
        promoted_earlier: names(&promoted.promoted_earlier),
        groups: names(&promoted.groups),
        groups_beyond_end: names(&promoted.groups_beyond_end),
        local_groups: names(&promoted.local_groups),
    })
}

fn warn_of_losses(forced: &[Forced]) {
    for topic in forced.iter().filter(|topic| topic.is_compacted) {
        if topic.partitions.iter().any(|partition| partition.delay.is_none()) {
            warn(&format!("topic {} is compacted and was never complete, so it may lack any key", topic.name));
        }
    }
    if !forced.is_empty() {
        warn(
            "records from the listed end offsets on may be missing, transactions may be incomplete, and groups may read \
             records again; make sure that no application writes to the source any more",
        );
    }
}

impl View for PromotedView {
    fn text(&self) -> String {
        let lines = [
            ("promoted", &self.topics),
            ("already writable", &self.promoted_earlier),
            ("groups that continue where they stopped", &self.groups),
            ("groups with an offset beyond the end, which continue at the end", &self.groups_beyond_end),
            ("groups that keep their own offsets", &self.local_groups),
        ];
        let lines = lines.iter().filter(|(_, names)| !names.is_empty());
        lines
            .map(|(label, names)| format!("{label}: {}", visible(&names.join(", "), "")))
            .collect::<Vec<_>>()
            .join("\n")
    }
}

impl StrandedView {
    fn new(ranges: &[StrandedRange]) -> Self {
        let view = |range: &StrandedRange| StrandedRangeView {
            topic: range.topic.to_string(),
            partition: range.partition,
            first_offset: range.offsets.start,
            last_offset: range.offsets.end - 1,
            has_diverged: range.has_diverged,
        };
        Self { not_copied: ranges.iter().map(view).collect() }
    }
}

impl View for StrandedView {
    fn text(&self) -> String {
        let mut columns = Columns::new(&["TOPIC", "PARTITION", "NOT COPIED FROM", "TO", "DIVERGED"]).right(&[1, 2, 3]);
        for range in &self.not_copied {
            columns.row([
                range.topic.clone(),
                range.partition.to_string(),
                range.first_offset.to_string(),
                range.last_offset.to_string(),
                if range.has_diverged { "yes" } else { "no" }.to_owned(),
            ]);
        }
        columns.text()
    }
}

impl ForcedView {
    fn new(forced: &[Forced]) -> Self {
        let mut view = Self { topics: Vec::new(), partitions: Vec::new() };
        for topic in forced {
            view.topics.push(topic.name.to_string());
            view.partitions.extend(topic.partitions.iter().map(|partition| ForcedPartitionView {
                topic: topic.name.to_string(),
                partition: partition.partition,
                end_offset: partition.end_offset,
                missing_offsets: partition.missing_offsets,
                delay_ms: partition.delay.map(milliseconds),
                problem: partition.problem.clone(),
            }));
        }
        view
    }
}

impl View for ForcedView {
    fn text(&self) -> String {
        if self.topics.is_empty() {
            return "the selected topics are already writable".to_owned();
        }
        let headers = ["TOPIC", "PARTITION", "END", "KNOWN MISSING", "DELAY", "LAST PROBLEM"];
        let mut columns = Columns::new(&headers).right(&[1, 2, 3, 4]);
        for partition in &self.partitions {
            columns.row([
                partition.topic.clone(),
                partition.partition.to_string(),
                partition.end_offset.to_string(),
                partition.missing_offsets.to_string(),
                delay_text(partition.delay_ms),
                partition.problem.clone().unwrap_or_else(|| "-".to_owned()),
            ]);
        }
        format!("promoted: {}\n\n{}", self.topics.join(", "), columns.text())
    }
}
