//! `quorate topic describe`

use std::time::Duration;

use bytesize::ByteSize;
use clap::Args;
use quorate::{Client, TopicInfo};
use quorate_views::{
    CompactionView, OpenTransactionView, RecoveryView, ReplicaState, ReplicaView, TopicView, open_transactions,
};
use serde::Serialize;

use super::key_index::{self, KeyIndexView};
use super::options;
use crate::args::{TopicArg, UNLIMITED};
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::output::{Columns, View, count, fields, nodes, or_dash, time};

/// The time to wait for the state of compaction if a partition is known to have no leader.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(1);
/// The time to wait for the open transactions of the partitions.
const TRANSACTIONS_TIMEOUT: Duration = Duration::from_secs(2);
const MIRROR_NOTE: &str = "This topic is a read-only mirror. `quorate mirror status` shows its progress, and `quorate \
     mirror promote --from HOST:PORT TOPIC` makes it writable.";

#[derive(Debug, Args)]
#[command(after_help = "\
Prints one line per replica: its role, whether it has all committed records, its log start offset, its log end offset \
on stable storage, its lag in records behind the high watermark, and its log size on disk. The values are those last \
reported by the nodes, usually up to one second old. In large clusters, they can be up to 15 seconds old. During writes, an in-sync replica may show a small lag.

For a compacted topic, a second table has one line per partition: the offset below which each key occurs only once, \
the size of the later, dirty records and their share of the partition, whether a compaction pass is due, overdue or \
running, the end of the last pass, and the reason if a pass has failed.

For a topic with a key index, a table shows how far each leader has indexed its partition, the size of the index files, \
and the offset of a key that belongs to another partition.

If transactions are open, another table lists them with the last stable offset of their partition, at which readers \
of committed records stop.

Examples:
  quorate topic describe orders
  quorate topic describe orders --all-configs
  quorate topic describe orders --output json | jq '.partitions[].replicas[] | select(.state != \"in_sync\")'")]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// List all topic options, including those that are not set
    #[arg(long)]
    all_configs: bool,
}

#[derive(Serialize)]
struct DescribedView {
    #[serde(flatten)]
    topic: TopicView,
    cleanup_policy: String,
    /// Present for a compacted topic. It lacks the partitions whose leader does not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    compaction: Option<Vec<CompactionView>>,
    /// Present for a topic with a key index. It lacks the partitions whose leader does not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_index: Option<Vec<KeyIndexView>>,
    /// It lacks the partitions whose leader does not respond.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    open_transactions: Vec<OpenTransactionView>,
    /// Present for a mirror that has not been promoted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_mirror: bool,
    #[serde(skip)]
    has_retention: bool,
    #[serde(skip)]
    follows_source_retention: bool,
}

pub(crate) async fn run(context: &Context, args: DescribeArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let mut info = context.within("fetching the topic", client.topic(&args.topic.topic)).await?;
    context
        .within("fetching the nodes", quorate_views::check_leaders(&client, std::slice::from_mut(&mut info)))
        .await?;
    let options = context.within("fetching the topic", client.topic_options(&info)).await?;
    let view = TopicView::with_options(&info, &options, args.all_configs);
    options::warn_of_size_limit(&info.name, view.warning.as_ref());
    let timeout = TRANSACTIONS_TIMEOUT.min(context.timeout());
    let open_transactions = open_transactions(&client, &info, &info.partitions, timeout).await;
    let key_index = if options.has_key_index() { Some(key_index::views(&client, &info).await) } else { None };
    let mut compaction = None;
    if options.is_compacted() {
        // The rest of the description is needed most when partitions are unavailable.
        let states = compaction_states(&context.renewed(), client, &info).await;
        compaction = Some(states.inspect_err(|failure| warn(&failure.to_string())).unwrap_or_default());
    }
    let cleanup_policy = options::policy(&options).to_owned();
    let has_retention = options.has_retention();
    context.show(&DescribedView {
        topic: view,
        cleanup_policy,
        compaction,
        key_index,
        open_transactions,
        is_mirror: options.is_mirror(),
        has_retention,
        follows_source_retention: options.follows_source_retention(),
    })
}

async fn compaction_states(
    context: &Context,
    mut client: Client,
    info: &TopicInfo,
) -> Result<Vec<CompactionView>, Failure> {
    if info.partitions.iter().any(|partition| partition.leader.is_none()) {
        client = context.with_timeout_max(LEADERLESS_TIMEOUT).connect().await?;
    }
    let states = context.within("fetching the state of compaction", client.compaction(&info.name)).await?;
    let errors: Vec<_> = states.iter().filter_map(|(_, state)| state.as_ref().err()).collect();
    if let Some(error) = errors.first() {
        warn(&format!("the state of compaction is unknown in {}: {error}", count(errors.len() as u64, "partition")));
    }
    Ok(states
        .iter()
        .filter_map(|(partition, state)| Some(CompactionView::new(*partition, state.as_ref().ok()?)))
        .collect())
}

fn compaction_table(views: &[CompactionView]) -> String {
    let headers = ["PARTITION", "CLEAN TO", "DIRTY SIZE", "DIRTY RATIO", "COMPACTION", "LAST PASS", "FAILURE"];
    let mut columns = Columns::new(&headers).right(&[0, 1, 2, 3]);
    for view in views {
        let running = view.pass.map(|pass| format!("running {}%", pass.read_bytes * 100 / pass.total_bytes.max(1)));
        let state = match (running, view.is_overdue) {
            (Some(running), true) => format!("{running}, overdue"),
            (Some(running), false) => running,
            (None, true) => "overdue".to_owned(),
            (None, false) => if view.is_due { "due" } else { "idle" }.to_owned(),
        };
        columns.row([
            view.partition.to_string(),
            view.clean_to.to_string(),
            ByteSize(view.dirty_bytes).to_string(),
            format!("{:.2}", view.dirty_ratio),
            state,
            or_dash(view.last_pass_ms.map(time)),
            view.failure.clone().unwrap_or_default(),
        ]);
    }
    columns.text()
}

fn transaction_table(views: &[OpenTransactionView]) -> String {
    let headers = ["PARTITION", "LAST STABLE OFFSET", "OPEN TRANSACTION", "FIRST OFFSET", "SINCE"];
    let mut columns = Columns::new(&headers).right(&[0, 1, 3]);
    for view in views {
        columns.row([
            view.partition.to_string(),
            view.last_stable_offset.to_string(),
            view.id.clone().unwrap_or_else(|| format!("(producer {})", view.producer_id)),
            view.first_offset.to_string(),
            time(view.started_at_ms),
        ]);
    }
    if views.is_empty() { String::new() } else { columns.text() }
}

/// Returns the table of the options that are set, or of all options if the view has them.
fn option_table(view: &TopicView) -> String {
    if let Some(all) = &view.all_options {
        let mut columns = Columns::new(&["OPTION", "VALUE", "SOURCE", "CLASS"]);
        for option in all {
            let source = if option.is_set { "topic" } else { "default" };
            columns.row([option.name, option.value.as_str(), source, option.class].map(str::to_owned));
        }
        return columns.text();
    }
    let mut columns = Columns::new(&["OPTION", "VALUE"]);
    for (name, value) in &view.options {
        columns.row([name.clone(), value.clone()]);
    }
    if view.options.is_empty() { String::new() } else { columns.text() }
}

fn recovery(view: &RecoveryView) -> String {
    format!(
        "{}: partition {} was recovered from node {} alone, with log end offset {} and unconfirmed records from offset \
         {}; abandoned: {}",
        time(view.decided_at_ms),
        view.partition,
        view.node,
        view.log_end_offset,
        view.high_watermark,
        nodes(&view.lost_nodes),
    )
}

/// The number, or a dash if the replica has not reported it.
fn known(replica: &ReplicaView, number: impl ToString) -> String {
    or_dash((replica.state != ReplicaState::Unknown).then_some(number))
}

impl DescribedView {
    fn limit(&self, bound: Option<u64>, show: impl Fn(u64) -> String) -> String {
        if self.follows_source_retention {
            return "follows the source".to_owned();
        }
        let unused = if self.has_retention { "" } else { " (not applied: the cleanup policy lacks delete)" };
        bound.map_or_else(|| UNLIMITED.to_owned(), |bound| show(bound) + unused)
    }
}

impl View for DescribedView {
    fn text(&self) -> String {
        let topic = &self.topic;
        let head = fields([
            ("Topic", topic.name.clone()),
            ("ID", topic.id.to_string()),
            ("Partitions", topic.partition_count.to_string()),
            ("Replication factor", topic.replication_factor.to_string()),
            ("Segment size", ByteSize(topic.segment_bytes).to_string()),
            ("Cleanup policy", options::policy_text(&self.cleanup_policy)),
            (
                "Retention time",
                self.limit(topic.retention_time_ms, |ms| {
                    quorate_cluster_config::format_period(Duration::from_millis(ms))
                }),
            ),
            ("Retention size", self.limit(topic.retention_bytes, |bytes| ByteSize(bytes).to_string())),
        ]);
        let headers = [
            "PARTITION",
            "LEADER",
            "EPOCH",
            "HIGH WATERMARK",
            "REPLICA",
            "NODE",
            "ROLE",
            "STATE",
            "LOG START",
            "LOG END",
            "LAG",
            "LOG SIZE",
            "FAILURE",
        ];
        let mut columns = Columns::new(&headers).right(&[0, 1, 2, 3, 4, 5, 8, 9, 10, 11]);
        for partition in &topic.partitions {
            for (position, replica) in partition.replicas.iter().enumerate() {
                // Values of the partition appear only in its first row.
                let of_partition = |text: String| if position == 0 { text } else { String::new() };
                columns.row([
                    of_partition(partition.partition.to_string()),
                    of_partition(or_dash(partition.leader)),
                    of_partition(partition.leader_epoch.to_string()),
                    of_partition(partition.high_watermark.to_string()),
                    replica.id.to_string(),
                    replica.node.to_string(),
                    replica.role.to_owned(),
                    replica.state.to_string(),
                    known(replica, replica.log_start_offset),
                    known(replica, replica.log_end_offset),
                    known(replica, replica.lag_records),
                    known(replica, ByteSize(replica.log_bytes)),
                    replica.failure.clone().unwrap_or_default(),
                ]);
            }
        }
        let recoveries: Vec<String> = topic.recoveries.iter().map(recovery).collect();
        let compaction = self.compaction.as_deref().map(compaction_table).unwrap_or_default();
        let transactions = transaction_table(&self.open_transactions);
        let key_index = self.key_index.as_deref().map(key_index::table).unwrap_or_default();
        let mirror = if self.is_mirror { MIRROR_NOTE.to_owned() } else { String::new() };
        let parts = [
            head,
            mirror,
            option_table(topic),
            columns.text(),
            compaction,
            key_index,
            transactions,
            recoveries.join("\n"),
        ];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
    }
}

#[cfg(test)]
mod tests {
    use quorate::{CompactionInfo, NodeId, PartitionInfo, PassProgress, ReplicaId, ReplicaInfo, ReplicaRole};

    use super::*;

    fn replica(role: ReplicaRole, log_end_offset: u64) -> ReplicaView {
        let id = ReplicaId(1);
        let node = NodeId(1);
        let replica = ReplicaInfo { id, node, role, log_start_offset: 0, log_end_offset, log_bytes: 7, detail: None };
        let partition =
            PartitionInfo { index: 0, leader: None, leader_epoch: 0, high_watermark: 9, replicas: Vec::new() };
        ReplicaView::new(&partition, &replica)
    }

    #[test]
    fn a_pass_is_shown_with_its_progress_and_its_failure() {
        let info = CompactionInfo {
            clean_bytes: 1,
            dirty_bytes: 3,
            last_pass_ms: Some(0),
            pass: Some(PassProgress { read_bytes: 1, total_bytes: 4 }),
            is_overdue: true,
            failure: Some("disk\nfull".to_owned()),
            ..CompactionInfo::default()
        };
        let table = compaction_table(&[CompactionView::new(0, &info)]);
        assert!(table.ends_with("0.75  running 25%, overdue  1970-01-01T00:00:00Z  disk\\nfull"), "{table}");
    }

    #[test]
    fn what_was_not_reported_is_a_dash() {
        let unknown = replica(ReplicaRole::Unknown, 0);
        assert_eq!(known(&unknown, unknown.lag_records), "-");
        let follower = replica(ReplicaRole::Follower, 4);
        let lag = known(&follower, follower.lag_records);
        assert_eq!((lag, follower.state.to_string()), ("5".into(), "catching up 44%".into()));
    }
}
