//! `quorate topic list`

use bytesize::ByteSize;
use clap::Args;
use quorate_views::TopicSummaryView;
use serde::Serialize;

use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View};

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate topic list --output json | jq -r '.[].name'")]
pub(crate) struct ListArgs {
    /// Include internal topics
    #[arg(long)]
    all: bool,
}

#[derive(Serialize)]
#[serde(transparent)]
struct TopicsView {
    topics: Vec<TopicSummaryView>,
}

pub(crate) async fn run(context: &Context, args: ListArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let topics = context.within("fetching the topics", client.topics()).await?;
    let shown = topics.iter().filter(|topic| args.all || !topic.name.is_system());
    context.show(&TopicsView { topics: shown.map(TopicSummaryView::new).collect() })
}

impl View for TopicsView {
    fn text(&self) -> String {
        let headers = ["TOPIC", "PARTITIONS", "REPLICATION", "SEGMENT", "LEADERLESS"];
        let mut columns = Columns::new(&headers).right(&[1, 2, 3, 4]);
        for topic in &self.topics {
            columns.row([
                topic.name.clone(),
                topic.partitions.to_string(),
                topic.replication_factor.to_string(),
                ByteSize(topic.segment_bytes).to_string(),
                topic.leaderless_partitions.to_string(),
            ]);
        }
        columns.text()
    }
}
