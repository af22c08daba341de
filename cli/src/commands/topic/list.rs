//! `quorate topic list`

use bytesize::ByteSize;
use clap::Args;
use futures::{StreamExt, stream};
use quorate_views::TopicSummaryView;
use serde::Serialize;
use tokio::time::timeout_at;

use super::options;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View};

/// The maximum number of concurrent requests for options.
const TOPICS_ASKED_MAX: usize = 64;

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
    topics: Vec<ListedView>,
}

#[derive(Serialize)]
struct ListedView {
    #[serde(flatten)]
    topic: TopicSummaryView,
    /// `None` if the options of the topic could not be read in time.
    cleanup_policy: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_mirror: bool,
}

pub(crate) async fn run(context: &Context, args: ListArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let mut topics = context.within("fetching the topics", client.topics()).await?;
    context.within("fetching the nodes", quorate_views::check_leaders(&client, &mut topics)).await?;
    let shown = topics.iter().filter(|topic| args.all || !topic.name.is_system());
    let deadline = context.deadline();
    let listed = stream::iter(shown).map(async |topic| {
        let options = timeout_at(deadline, client.topic_options(topic)).await.ok().and_then(Result::ok);
        let is_mirror = options.as_ref().is_some_and(|options| options.is_mirror());
        let cleanup_policy = options.map(|options| options::policy(&options).to_owned());
        ListedView { topic: TopicSummaryView::new(topic), cleanup_policy, is_mirror }
    });
    let topics = listed.buffered(TOPICS_ASKED_MAX).collect().await;
    context.show(&TopicsView { topics })
}

impl View for TopicsView {
    fn text(&self) -> String {
        let headers = ["TOPIC", "PARTITIONS", "REPLICATION", "SEGMENT", "LEADERLESS", "POLICY"];
        let mut columns = Columns::new(&headers).right(&[1, 2, 3, 4]);
        for ListedView { topic, cleanup_policy, is_mirror } in &self.topics {
            columns.row([
                topic.name.clone(),
                topic.partitions.to_string(),
                topic.replication_factor.to_string(),
                ByteSize(topic.segment_bytes).to_string(),
                topic.leaderless_partitions.to_string(),
                cleanup_policy.as_deref().map_or_else(|| "unknown".to_owned(), options::policy_text)
                    + if *is_mirror { " (mirror)" } else { "" },
            ]);
        }
        columns.text()
    }
}
