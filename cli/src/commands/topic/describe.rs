//! `quorate topic describe`

use std::time::Duration;

use bytesize::ByteSize;
use clap::Args;
use quorate_views::{RecoveryView, ReplicaState, ReplicaView, TopicView};

use super::options;
use crate::args::{TopicArg, UNLIMITED};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, fields, nodes, or_dash, time};

#[derive(Debug, Args)]
#[command(after_help = "\
Prints one line per replica: its role, whether it has all committed records, its log start offset, its log end offset \
on stable storage, its lag in records behind the high watermark, and its log size on disk. The values are those last \
reported by the nodes, up to one second old. During writes, an in-sync replica may show a small lag.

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

pub(crate) async fn run(context: &Context, args: DescribeArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let info = context.within("fetching the topic", client.topic(&args.topic.topic)).await?;
    let options = context.within("fetching the topic", client.topic_options(&info)).await?;
    let view = TopicView::with_options(&info, &options, args.all_configs);
    options::warn_of_size_limit(&info.name, view.warning.as_ref());
    context.show(&view)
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

fn limit(bound: Option<u64>, show: impl Fn(u64) -> String) -> String {
    bound.map_or_else(|| UNLIMITED.to_owned(), show)
}

impl View for TopicView {
    fn text(&self) -> String {
        let head = fields([
            ("Topic", self.name.clone()),
            ("ID", self.id.to_string()),
            ("Partitions", self.partition_count.to_string()),
            ("Replication factor", self.replication_factor.to_string()),
            ("Segment size", ByteSize(self.segment_bytes).to_string()),
            (
                "Retention time",
                limit(self.retention_time_ms, |ms| humantime::format_duration(Duration::from_millis(ms)).to_string()),
            ),
            ("Retention size", limit(self.retention_bytes, |bytes| ByteSize(bytes).to_string())),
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
        for partition in &self.partitions {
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
        let recoveries: Vec<String> = self.recoveries.iter().map(recovery).collect();
        let parts = [head, option_table(self), columns.text(), recoveries.join("\n")];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
    }
}

#[cfg(test)]
mod tests {
    use quorate::{NodeId, PartitionInfo, ReplicaId, ReplicaInfo, ReplicaRole};

    use super::*;

    fn replica(role: ReplicaRole, log_end_offset: u64) -> ReplicaView {
        let (id, node) = (ReplicaId(1), NodeId(1));
        let replica = ReplicaInfo { id, node, role, log_start_offset: 0, log_end_offset, log_bytes: 7, detail: None };
        let partition =
            PartitionInfo { index: 0, leader: None, leader_epoch: 0, high_watermark: 9, replicas: Vec::new() };
        ReplicaView::new(&partition, &replica)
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
