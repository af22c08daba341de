//! `quorate mirror status`

use clap::Args;
use quorate::TopicPattern;
use quorate_cluster_config::visible;
use quorate_mirror::Selection;
use quorate_views::MirrorView;
use serde::Serialize;

use super::{delay_text, names, topic_pattern};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, count};

#[derive(Debug, Args)]
#[command(after_help = "\
Shows what the copiers have reported, which is up to 5 seconds old. It needs no connection to the source.

A partition is following if it is less than a minute behind, and copying if it is further behind. It is stale if it has \
not advanced for a minute, and stopped if it needs an operator. The command fails if a partition is stale or stopped, \
and says why. LAG counts offsets. DELAY is the time for which the source may have accepted records that the mirror \
lacks.

Examples:
  quorate mirror status
  quorate mirror status orders --partitions
  quorate mirror status --output json | jq '[.[].lag] | add'")]
pub(crate) struct StatusArgs {
    /// Only these topics, or those with a prefix such as 'price*'
    #[arg(value_name = "TOPIC", value_parser = topic_pattern)]
    topics: Vec<TopicPattern>,
    /// Show a line for each partition
    #[arg(long)]
    partitions: bool,
}

#[derive(Serialize)]
#[serde(transparent)]
struct StatusView {
    mirrors: Vec<MirrorView>,
    #[serde(skip)]
    shows_partitions: bool,
}

pub(super) async fn run(context: &Context, args: StatusArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let selects_all = args.topics.is_empty();
    let selection = Selection::new(args.topics, Vec::new());
    let listing = MirrorView::list(&client, |name| selects_all || selection.matches(name));
    let mirrors = context.within("fetching the status of the mirrors", listing).await?;
    let is_listed = |name: &String| mirrors.iter().any(|mirror| mirror.topic == *name);
    if let Some(name) = selection.named_topics().map(|name| name.to_string()).find(|name| !is_listed(name)) {
        return Err(Failure::message(format!(
            "no mirror is named {name}, although a promoted topic may be; list the mirrors with `quorate mirror status`"
        )));
    }
    if mirrors.is_empty() && !selects_all {
        return Err(Failure::message("no mirror matches; list the mirrors with `quorate mirror status`"));
    }
    let partitions = mirrors.iter().flat_map(|mirror| &mirror.partitions);
    let failed = partitions.filter(|partition| partition.problem.is_some()).count() as u64;
    context.show(&StatusView { mirrors, shows_partitions: args.partitions })?;
    match failed {
        0 => Ok(()),
        1 => Err(Failure::message("1 partition is stale or stopped, for the reason that is listed")),
        _ => Err(Failure::message(format!(
            "{} are stale or stopped, for the reasons that are listed",
            count(failed, "partition")
        ))),
    }
}

impl StatusView {
    fn topics(&self) -> Columns {
        let mut columns = Columns::new(&["TOPIC", "PARTITIONS", "STATE", "LAG", "DELAY"]).right(&[1, 3, 4]);
        for MirrorView { topic, partitions, state, lag, delay_ms, .. } in &self.mirrors {
            columns.row([
                topic.clone(),
                partitions.len().to_string(),
                (*state).to_owned(),
                lag.to_string(),
                delay_text(*delay_ms),
            ]);
        }
        columns
    }

    fn partitions(&self) -> Columns {
        let mut columns =
            Columns::new(&["TOPIC", "PARTITION", "STATE", "END", "SOURCE END", "DELAY"]).right(&[1, 3, 4, 5]);
        for mirror in &self.mirrors {
            for partition in &mirror.partitions {
                columns.row([
                    mirror.topic.clone(),
                    partition.partition.to_string(),
                    partition.state.to_owned(),
                    partition.end_offset.to_string(),
                    partition.source_end_offset.to_string(),
                    delay_text(partition.delay_ms),
                ]);
            }
        }
        columns
    }
}

impl View for StatusView {
    fn text(&self) -> String {
        if self.mirrors.is_empty() {
            return "no topic is a mirror".to_owned();
        }
        let mut lines = vec![if self.shows_partitions { self.partitions() } else { self.topics() }.text()];
        for mirror in &self.mirrors {
            for (problem, partitions) in mirror.problems() {
                let affected = match partitions.len() {
                    1 => format!("partition {}", partitions[0]),
                    all if all == mirror.partitions.len() => "all partitions".to_owned(),
                    _ => format!("partitions {}", names(&partitions).join(", ")),
                };
                let separator = if lines.len() == 1 { "\n" } else { "" };
                lines.push(format!("{separator}{}, {affected}: {}", mirror.topic, visible(problem, "")));
            }
        }
        lines.join("\n")
    }
}
