//! `quorate topic trim`

use std::str::FromStr;
use std::time::SystemTime;

use clap::Args;
use quorate::{OffsetQuery, TimeKind};
use quorate_views::TrimmedView;

use crate::args::TopicArg;
use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::output::{View, count, time};
use crate::{confirm, moment};

#[derive(Debug, Args)]
#[command(after_help = format!("\
Once the command returns, the records are permanently invisible to all consumers. Their disk space is reclaimed in the \
background, one segment at a time.

{times}

A time in the future is rejected, because it would delete all records.

Examples:
  quorate topic trim orders --partition 0 --before 5000
  quorate topic trim orders --partition 0 --before @-7d --yes", times = moment::HELP))]
pub(crate) struct TrimArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// The partition
    #[arg(long, value_name = "N")]
    partition: u32,
    /// The offset of the first record to keep, or a time
    #[arg(long, value_name = "OFFSET|TIME")]
    before: Before,
    #[command(flatten)]
    by: moment::ByArg,
    /// Do not ask for confirmation; required if stdin is not a terminal
    #[arg(long)]
    yes: bool,
}

/// The first offset to keep, or its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Before {
    Offset(u64),
    AtTime(i64),
}

impl FromStr for Before {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match moment::position(text, SystemTime::now()) {
            Some(time) => time.map(Self::AtTime),
            None => text.parse().map(Self::Offset).map_err(|_| format!("expected an offset, or {}", moment::EXAMPLES)),
        }
    }
}

pub(crate) async fn run(context: &Context, args: TrimArgs) -> Result<(), Failure> {
    let TrimArgs { topic: TopicArg { topic }, partition, before, by, yes } = args;
    let by = by.kind(matches!(before, Before::AtTime(_)))?;
    let not_done = format!("partition {partition} of topic {topic} was not trimmed");
    if !yes {
        confirm::require_somebody(&not_done)?;
    }
    if let Before::AtTime(ms) = before
        && let Some(ahead) = moment::ahead(ms, SystemTime::now())
    {
        return Err(Failure::Usage(format!(
            "{not_done}, {ahead} and would delete all its records, correct --before, or specify the end offset if that \
             is intended"
        )));
    }
    let client = context.connect().await?;
    let offset = |query| context.within("fetching the offsets", client.offset_by(&topic, partition, query, by));
    let (at, before) = match before {
        Before::Offset(offset) => (None, offset),
        Before::AtTime(ms) => (Some(ms), offset(OffsetQuery::AtTime { ms }).await?),
    };
    let first = offset(OffsetQuery::First).await?;
    let end = offset(OffsetQuery::Last).await?;
    if let Some(ms) = at.filter(|_| before <= first) {
        let has = if by == TimeKind::Arrival { "has no records" } else { "does not start with a timestamp" };
        note(&format!("nothing to delete: partition {partition} {has} before {}", time(ms)));
    }
    if before > end {
        return Err(Failure::message(format!(
            "{not_done}, {before} is beyond its end offset {end}, use an offset up to {end}"
        )));
    }
    let info = context.within("fetching the topic", client.topic(&topic)).await?;
    let has_gaps = context.within("fetching the topic", client.topic_options(&info)).await?.is_compacted();
    if has_gaps && before > first {
        warn(&format!(
            "topic {topic} is compacted, so a trim also deletes the current values of keys that were last written \
             before {before}"
        ));
    }
    if !yes && before > first {
        let records = count(before - first, "record");
        let up_to = if has_gaps { "up to " } else { "" };
        let question =
            format!("Delete {up_to}{records} before offset {before} of partition {partition} of topic {topic}?");
        confirm::ask(&question, &not_done)?;
    }
    if before > first {
        super::delete::back_up(&client, &topic, yes, &not_done).await?;
    }
    let context = context.renewed();
    let log_start_offset = context.within("trimming the partition", client.trim(&topic, partition, before)).await?;
    context.show(&TrimmedView { topic: topic.to_string(), partition, log_start_offset })
}

impl View for TrimmedView {
    fn text(&self) -> String {
        let Self { topic, partition, log_start_offset } = self;
        format!("partition {partition} of topic {topic} now starts at offset {log_start_offset}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_or_a_time_is_read_and_nothing_else() {
        assert_eq!("42".parse(), Ok(Before::Offset(42)));
        assert_eq!("@42".parse(), Ok(Before::AtTime(42)));
        for text in ["", "-1", "first", "@", "1.5", "@yesterday"] {
            assert!(text.parse::<Before>().is_err_and(|error| error.contains("@-1h")), "{text:?}");
        }
    }
}
