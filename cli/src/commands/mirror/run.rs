//! `quorate mirror run`

use bytesize::ByteSize;
use clap::Args;
use parking_lot::Mutex;
use quorate::topic_options::{MIRROR_OVERRIDES, MIRROR_SOURCE};
use quorate::{TopicConfig, TopicOptionChanges, limits};
use quorate_mirror::{Event, Mirror, NO_MATCH, Summary};
use serde::Serialize;
use serde_json::json;

use super::{SourceArgs, names};
use crate::commands::topic::assignment;
use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::interrupt::interrupted;
use crate::output::{Columns, View, count, or_dash};
use crate::progress::{Display, Extent};

#[derive(Debug, Args)]
#[command(after_help = "\
Creates a read-only mirror of each topic, with its partitions and configs, and copies its committed records. Every \
record keeps its partition, offset, key, value, headers and timestamp. The offsets of consumer groups follow every 5 \
seconds, and new topics, partitions and configs every 30. The source is never changed.

The command runs until its topics are promoted with `quorate mirror promote`. It keeps no state, so it can be \
interrupted at any time and started again, also on several machines at once.

Examples:
  quorate mirror run --from kafka:9092 orders 'price*' --dry-run
  quorate mirror run --from kafka:9092 orders 'price*'
  quorate mirror run --from kafka:9093 --source-config kcat.conf '*' --groups 'bill*'
  quorate mirror run --from kafka:9092 audit --config retention.ms=-1")]
pub(crate) struct RunArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Give the mirrors this option instead of the source's; may be repeated
    #[arg(long = "config", value_name = "NAME=VALUE", value_parser = assignment)]
    options: Vec<(String, String)>,
    /// The number of replicas of each partition of a new mirror
    #[arg(long, value_name = "N", default_value_t = limits::REPLICATION_FACTOR_DEFAULT)]
    replication_factor: u32,
    /// List what would be copied and what stands in the way, and change nothing
    #[arg(long)]
    dry_run: bool,
}

impl RunArgs {
    fn overrides(&self) -> Result<TopicOptionChanges, Failure> {
        let changes: TopicOptionChanges =
            self.options.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect();
        if let Some(name) = [MIRROR_SOURCE, MIRROR_OVERRIDES].into_iter().find(|name| changes.names(name)) {
            return Err(Failure::Usage(format!("the command sets {name} itself; remove it from --config")));
        }
        changes.checked().map_err(|error| Failure::Usage(error.to_string()))
    }
}

pub(super) async fn run(context: &Context, args: RunArgs) -> Result<(), Failure> {
    let overrides = args.overrides()?;
    let config = TopicConfig { replication_factor: args.replication_factor, ..TopicConfig::default() };
    config.validate().map_err(|error| Failure::Usage(error.to_string()))?;
    let mut mirror = args.source.connect(context).await?;
    mirror.overrides = overrides;
    mirror.replication_factor = args.replication_factor;
    if args.dry_run {
        return preview(context, &mirror).await;
    }
    let display = Mutex::new(Display::lines(context.format));
    let show = move |event| match event {
        Event::Note(text) => note(&text),
        Event::Warning(text) => warn(&text),
        Event::Progress(summary) => display.lock().update("", Extent::default(), Some(progress_line(summary))),
        _ => {}
    };
    tokio::select! {
        ended = mirror.run(show) => Ok(ended?),
        interrupted = interrupted() => interrupted,
    }
}

/// Returns the progress as text and as JSON. Neither changes while all partitions are caught up, so that a service does
/// not fill its log.
fn progress_line(summary: Summary) -> (String, serde_json::Value) {
    let Summary { topics, partitions, caught_up, stopped, lag, copied_bytes, .. } = summary;
    let mut text = format!("{}: {caught_up} of {} caught up", count(topics, "topic"), count(partitions, "partition"));
    let mut json = json!({ "topics": topics, "partitions": partitions, "caught_up": caught_up, "stopped": stopped });
    if stopped > 0 {
        text += &format!(", {stopped} stopped");
    }
    if caught_up + stopped < partitions && lag > 0 {
        text += &format!(", {} copied, {} to go", ByteSize(copied_bytes), count(lag, "offset"));
        json["copied_bytes"] = copied_bytes.into();
        json["lag"] = lag.into();
    }
    (text, json)
}

#[derive(Serialize)]
struct PreviewView {
    topics: Vec<TopicPreviewView>,
    groups: Vec<String>,
    warnings: Vec<String>,
}

#[derive(Serialize)]
struct TopicPreviewView {
    topic: String,
    action: &'static str,
    partitions: Option<u32>,
    offsets: Option<u64>,
    obstacle: Option<String>,
}

async fn preview(context: &Context, mirror: &Mirror) -> Result<(), Failure> {
    let preview = mirror.preview().await?;
    let topics = preview.topics.into_iter().map(|topic| TopicPreviewView {
        topic: topic.name.to_string(),
        action: topic.action,
        partitions: topic.partitions,
        offsets: topic.offset_count,
        obstacle: topic.obstacle,
    });
    let view = PreviewView { topics: topics.collect(), groups: names(&preview.groups), warnings: preview.warnings };
    view.warnings.iter().for_each(|warning| warn(warning));
    context.show(&view)?;
    let blocked = view.topics.iter().filter(|topic| topic.obstacle.is_some()).count() as u64;
    match blocked {
        _ if view.topics.is_empty() => Err(Failure::message(NO_MATCH)),
        0 => Ok(()),
        _ => Err(Failure::message(format!(
            "{} cannot be copied; remove the obstacles that are listed",
            count(blocked, "topic")
        ))),
    }
}

impl View for PreviewView {
    fn text(&self) -> String {
        let mut columns = Columns::new(&["TOPIC", "PARTITIONS", "OFFSETS", "ACTION"]).right(&[1, 2]);
        for topic in &self.topics {
            let action = topic
                .obstacle
                .as_ref()
                .map_or_else(|| topic.action.to_owned(), |obstacle| format!("{}: {obstacle}", topic.action));
            columns.row([topic.topic.clone(), or_dash(topic.partitions), or_dash(topic.offsets), action]);
        }
        let mut groups = Columns::new(&["GROUP"]);
        self.groups.iter().for_each(|group| groups.row([group.clone()]));
        let no_groups =
            || "no consumer group that is selected, and that you may describe, has offsets in these topics".to_owned();
        format!("{}\n\n{}", columns.text(), if self.groups.is_empty() { no_groups() } else { groups.text() })
    }
}
