//! `quorate topic recover`

use std::fmt::Write;
use std::time::Duration;

use clap::Args;
use quorate::{ArchiveRequest, Client, OutlookInfo, PartitionIndex, RestoreRequest, RestoreTopicRequest, TopicName};
use quorate_cluster_config::moment;
use quorate_views::{OutlookView, RecoverView, RecoveryPlanView, Verdict, transactions_at_risk};

use crate::args::TopicArg;
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::output::{View, nodes};

/// The interval for checking whether the partitions have leaders again.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
#[command(after_help = "\
Use this only for partitions that have permanently lost a majority of their replicas. If one of the missing nodes can \
still be started, start it instead. Without --accept-data-loss, the command is a dry run that shows the effect of a \
recovery on each partition. With it, each partition without a majority is recovered from a single replica: the intact \
one with the most records, or the one on the node given by --from. Records that existed only on the missing replicas \
are lost, even if they were acknowledged, and records that were never acknowledged may remain in the partition. \
Transactions whose outcome the replica lacks may be aborted there, even if they were committed elsewhere. If \
missing replicas come back later, their files are kept on their nodes but never read. `quorate topic describe` shows \
past recoveries.

Examples:
  quorate topic recover orders
  quorate topic recover orders --partition 3 --accept-data-loss
  quorate topic recover orders --partition 3 --from 2 --accept-data-loss")]
pub(crate) struct RecoverArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Recover only this partition
    #[arg(long, value_name = "N")]
    partition: Option<PartitionIndex>,
    /// Recover from the replica on this node instead of the one listed first
    #[arg(long, value_name = "NODE", requires = "accept_data_loss")]
    from: Option<u64>,
    /// Perform the recovery, losing records that exist only on the missing replicas
    #[arg(long)]
    accept_data_loss: bool,
}

pub(crate) async fn run(context: &Context, args: RecoverArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let name = &args.topic.topic;
    let mut outlooks = context.within("checking the partitions", client.outlook(name)).await?;
    if let Some(partition) = args.partition {
        outlooks.retain(|outlook| outlook.partition == partition);
        if outlooks.is_empty() {
            return Err(Failure::message(format!("topic {name} has no partition {partition}")));
        }
    }
    if let Some(node) = args.from {
        outlooks.iter_mut().for_each(|outlook| outlook.survivors.sort_by_key(|survivor| survivor.node.0 != node));
        let elsewhere = |outlook: &&OutlookInfo| {
            !outlook.has_majority && outlook.survivors.first().is_none_or(|survivor| survivor.node.0 != node)
        };
        if let Some(OutlookInfo { partition, .. }) = outlooks.iter().find(elsewhere) {
            return Err(Failure::message(format!(
                "node {node} has no replica of partition {partition} to recover from"
            )));
        }
    }
    warn_if_archived(context, &client, name, &outlooks).await;
    let open_transactions = transactions_at_risk(&client, name, &outlooks).await;
    let mut view = RecoverView::new(name, &outlooks);
    let mut decided = Ok(());
    if args.accept_data_loss {
        for (outlook, partition) in outlooks.iter().zip(&mut view.partitions) {
            decided = recover(&context.renewed(), &client, name, outlook, partition).await;
            if decided.is_err() {
                break;
            }
        }
        if decided.is_ok() {
            decided = wait_for_leaders(&context.renewed(), &client, name, &view.partitions).await;
        }
    }
    view.recovered = args.accept_data_loss;
    let lost = view.partitions.iter().filter(|partition| partition.verdict == Verdict::Lost).count();
    context.show(&RecoveryPlanView { recovery: view, open_transactions })?;
    decided?;
    if args.accept_data_loss && lost > 0 {
        return Err(Failure::message(format!(
            "{lost} partitions of topic {name} have no replica left, start a node that has one; only if all of them \
             are permanently lost, delete the topic, which also deletes the records of its other partitions"
        )));
    }
    Ok(())
}

/// Warns if the archive has records that a recovery loses, or may have them.
async fn warn_if_archived(context: &Context, client: &Client, name: &TopicName, outlooks: &[OutlookInfo]) {
    let context = context.renewed();
    let mut lost = outlooks.iter().filter(|outlook| !outlook.has_majority).peekable();
    if lost.peek().is_none() || name.is_system() {
        return;
    }
    let cannot_tell = |failure: Failure| warn(&format!("cannot tell whether the archive has more records: {failure}"));
    let is_enabled = async {
        match client.archive(ArchiveRequest::Status).await {
            Err(error) if error.code() == Some(quorate::ErrorCode::NotUpgraded) => Ok(false),
            status => status.map(|status| status.schedule.is_some()),
        }
    };
    let is_enabled = context.within("checking the archive", is_enabled).await.map_err(cannot_tell);
    let (Ok(true), Ok(new_name)) = (is_enabled, TopicName::parse(&format!("unused-{}", rand::random::<u64>()))) else {
        return;
    };
    let mut request =
        RestoreRequest::from(RestoreTopicRequest { name: name.clone(), new_name, time_ms: None, allows_partial: true });
    request.is_dry_run = true;
    let plan = match context.within("reading the archive", client.restore(request)).await {
        Ok(plan) => plan,
        Err(failure) => return cannot_tell(failure),
    };
    for OutlookInfo { partition, survivors, .. } in lost {
        let archived = plan.topics.first().and_then(|(_, ends)| ends.get(*partition as usize));
        if let Some(end) =
            archived.filter(|end| **end > survivors.first().map_or(0, |survivor| survivor.log_end_offset))
        {
            warn(&format!(
                "the archive has more of partition {partition}, up to offset {end}; to get these records, run `quorate \
                 topic restore {name} --to {} --partial --as NEW_NAME` before that point expires",
                moment::format(plan.time_ms)
            ));
        }
    }
}

/// Waits until the recovered partitions have leaders, at most for `--timeout`.
async fn wait_for_leaders(
    context: &Context,
    client: &Client,
    name: &TopicName,
    views: &[OutlookView],
) -> Result<(), Failure> {
    let recovered = |partition: PartitionIndex| {
        views.iter().any(|view| view.partition == partition && matches!(view.verdict, Verdict::Recoverable { .. }))
    };
    let waiting = async {
        loop {
            let topic = client.topic(name).await?;
            let mut without = topic.partitions.iter().filter(|partition| partition.leader.is_none());
            if !without.any(|partition| recovered(partition.index)) {
                return Ok::<(), quorate::Error>(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    context.within("waiting for leaders (the recovery is committed and continues)", waiting).await
}

/// Recovers the partition from its best replica, if necessary.
async fn recover(
    context: &Context,
    client: &Client,
    name: &TopicName,
    outlook: &OutlookInfo,
    view: &mut OutlookView,
) -> Result<(), Failure> {
    if let (Verdict::Recoverable { .. }, Some(survivor)) = (&view.verdict, outlook.survivors.first()) {
        let recovering = client.recover_partition(name, view.partition, survivor);
        context.within("recovering the partition", recovering).await?;
        view.note_recovery();
    }
    Ok(())
}

impl View for RecoveryPlanView {
    fn text(&self) -> String {
        let mut text = String::new();
        let mut recoverable = 0;
        for view in &self.recovery.partitions {
            let missing = nodes(&view.missing_nodes);
            match &view.verdict {
                Verdict::Healthy => {
                    _ = writeln!(text, "partition {}: a majority of its replicas is available", view.partition)
                }
                Verdict::Lost => {
                    _ = writeln!(
                        text,
                        "partition {}: no replica is available; the replicas were on {missing}",
                        view.partition
                    );
                }
                Verdict::Recoverable { replica, node, log_end_offset, high_watermark, damaged, recovered, others } => {
                    recoverable += 1;
                    let goes = if *recovered { "recovered" } else { "can be recovered" };
                    _ = writeln!(
                        text,
                        "partition {}: {goes} from replica {replica} on node {node}, with log end offset \
                         {log_end_offset}",
                        view.partition
                    );
                    _ = writeln!(
                        text,
                        "  lost: records from offset {log_end_offset} onward that existed only on {missing}, \
                         acknowledged or not"
                    );
                    if high_watermark < log_end_offset {
                        let last = log_end_offset - 1;
                        _ = writeln!(
                            text,
                            "  kept: offsets {high_watermark} to {last}, which may never have been acknowledged"
                        );
                    }
                    if self.open_transactions.is_none() {
                        text.push_str(
                            "  its open transactions could not be listed; the node logs those that it aborts\n",
                        );
                    }
                    for open in self.open_transactions.iter().flatten().filter(|open| open.partition == view.partition)
                    {
                        _ = writeln!(text, "  may be aborted, even if committed elsewhere: {open}");
                    }
                    if *damaged {
                        _ = writeln!(
                            text,
                            "  its log is corrupt or incomplete: the affected records are also lost, and the log of \
                             node {node} names them; if it is corrupt, it remains the only replica until they are \
                             trimmed"
                        );
                    }
                    for other in others {
                        let damage = if other.damaged { ", and its log is corrupt or incomplete" } else { "" };
                        _ = writeln!(
                            text,
                            "  alternative: replica {} on node {}, with log end offset {}{damage}; select it with \
                                --from {}",
                            other.replica, other.node, other.log_end_offset, other.node
                        );
                    }
                }
            }
        }
        text.push_str(match (self.recovery.recovered, recoverable) {
            (true, _) => "`quorate topic describe TOPIC` shows the recoveries",
            (false, 0) => "nothing to recover",
            (false, _) => {
                "nothing was changed; start the missing nodes if you can; only if they are permanently lost, add \
                 --accept-data-loss to give up the records listed as lost"
            }
        });
        text
    }
}
