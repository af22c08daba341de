//! `quorate group describe`

use std::collections::BTreeMap;

use clap::Args;
use quorate::{TopicId, TopicName};
use quorate_views::{GroupPartitionView, GroupView};
use tokio::time::Instant;

use super::GroupArg;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, count, fields, or_dash};

/// The fraction of the remaining time that may be spent on computing the lag.
const LAG_SHARE: f64 = 0.8;

#[derive(Debug, Args)]
#[command(after_help = "\
The lag of a partition is the number of retained records after the group's committed offset; BEHIND is the time since the first of \
them arrived, regardless of its timestamp. The lag is 0 exactly if the group has nothing to read. Otherwise it includes the gaps that \
compaction and transactions have left. It is unknown if the partition has no leader, or ends before the committed offset. A * marks a \
member that has not yet released a revoked partition.

Examples:
  quorate group describe billing
  quorate group describe billing --output json | jq '[.partitions[].lag] | add'")]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    group: GroupArg,
}

pub(crate) async fn run(context: &Context, args: DescribeArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let group = context.within("fetching the group", client.group(&args.group.name())).await?;
    let topics = context.within("fetching the topics", client.topics()).await?;
    let names: BTreeMap<TopicId, TopicName> = topics.into_iter().map(|topic| (topic.id, topic.name)).collect();
    // Partitions whose lag is not known by then are shown without it.
    let left = context.deadline().saturating_duration_since(Instant::now()).mul_f64(LAG_SHARE);
    let lags = client.group_lag(&group, left).await;
    context.show(&GroupView::new(&group, &names, &lags))
}

impl View for GroupView {
    fn text(&self) -> String {
        let head = fields([
            ("group", self.name.clone()),
            ("state", self.state.clone()),
            ("epoch", self.epoch.to_string()),
            ("lag", total_lag(&self.partitions)),
        ]);
        let mut members = Columns::new(&["MEMBER", "CLIENT", "INSTANCE", "PARTITIONS"]).right(&[3]);
        for member in &self.members {
            members.row([
                short(&member.id),
                member.client.clone(),
                or_dash(member.instance.clone()),
                member.partitions.to_string(),
            ]);
        }
        let headers = ["TOPIC", "PARTITION", "COMMITTED", "LAG", "BEHIND", "MEMBER"];
        let mut partitions = Columns::new(&headers).right(&[1, 2, 3, 4]);
        for partition in &self.partitions {
            let mark = if partition.revoking { "*" } else { "" };
            partitions.row([
                partition
                    .topic
                    .clone()
                    .unwrap_or_else(|| format!("(id {}, deleted or not visible to you)", partition.topic_id)),
                partition.partition.to_string(),
                or_dash(partition.committed),
                or_dash(partition.lag),
                or_dash(partition.lag_ms.map(behind)),
                or_dash(partition.member.as_deref().map(|member| format!("{}{mark}", short(member)))),
            ]);
        }
        let tables = [members, partitions].map(|columns| columns.text());
        format!("{head}\n\n{}", tables.join("\n\n"))
    }
}

/// Returns the sum of the known lags, with the number of partitions whose lag is unknown.
fn total_lag(partitions: &[GroupPartitionView]) -> String {
    let known: Vec<u64> = partitions.iter().filter_map(|partition| partition.lag).collect();
    let sum: u64 = known.iter().sum();
    match partitions.len() - known.len() {
        0 => sum.to_string(),
        unknown => format!("{sum} (unknown for {})", count(unknown as u64, "partition")),
    }
}

/// The first characters of a member's id, enough to tell members apart.
fn short(id: &str) -> String {
    id.chars().take(8).collect()
}

fn behind(ms: u64) -> String {
    let rounded = if ms < 1_000 { ms } else { ms / 1_000 * 1_000 };
    humantime::format_duration(std::time::Duration::from_millis(rounded)).to_string()
}
