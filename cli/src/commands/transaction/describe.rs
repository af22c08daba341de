//! `quorate transaction describe`

use clap::Args;
use quorate_views::{ParticipantView, TransactionView, participants};
use serde::Serialize;

use super::{IdArg, find, lasting, view};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, fields, or_dash, time};

#[derive(Debug, Args)]
#[command(after_help = "\
Shows the latest transaction of a transactional id and, if it is unfinished, its partitions. HOLDS BACK FROM is the \
offset of its first record, which readers of committed records do not pass; it is a dash if the partition has no such \
record or does not respond. The offsets of a consumer group appear as a partition of an internal topic.

Example:
  quorate transaction describe billing-1")]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    id: IdArg,
}

#[derive(Serialize)]
struct DescribedView {
    #[serde(flatten)]
    transaction: TransactionView,
    participants: Vec<ParticipantView>,
}

pub(super) async fn run(context: &Context, args: DescribeArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let info = find(context, &client, &args.id.id).await?;
    let topics = context.within("fetching the topics", client.topics()).await?;
    let names = topics.into_iter().map(|topic| (topic.id, topic.name)).collect();
    let participants = participants(&client, &info, &names, context.deadline()).await;
    context.show(&DescribedView { transaction: view(&info), participants })
}

impl View for DescribedView {
    fn text(&self) -> String {
        let transaction = &self.transaction;
        let head = fields([
            ("id", transaction.id.clone()),
            ("state", transaction.state.clone()),
            ("producer", format!("{}, epoch {}", transaction.producer_id, transaction.producer_epoch)),
            ("started", or_dash(transaction.started_at_ms.map(time))),
            ("age", or_dash(transaction.age_ms.map(lasting))),
            ("timeout", lasting(transaction.timeout_ms)),
            ("partitions", transaction.participant_count.to_string()),
        ]);
        let mut columns = Columns::new(&["TOPIC", "PARTITION", "HOLDS BACK FROM"]).right(&[1, 2]);
        for ParticipantView { topic, topic_id, partition, holds_back_from } in &self.participants {
            let topic = topic.clone().unwrap_or_else(|| format!("(id {topic_id}, deleted or not visible to you)"));
            columns.row([topic, partition.to_string(), or_dash(*holds_back_from)]);
        }
        if self.participants.is_empty() { head } else { format!("{head}\n\n{}", columns.text()) }
    }
}
