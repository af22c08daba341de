//! `quorate pipe`: `worker.rs` polls and commits, `transform.rs` turns a batch into results, and `command.rs` runs the user's command.

mod command;
mod transform;
mod worker;

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::time::Duration;

use clap::Args;
use quorate::{Isolation, Name, TopicName, TransactionalId};
use serde::Serialize;

use self::transform::{Target, Transform};
use self::worker::Worker;
use super::consume::{commits, partitions, range};
use super::group::GroupEscapes;
use super::produce::InputFormat;
use crate::args;
use crate::context::Context;
use crate::error::{Failure, note};
use crate::format::RecordFormat;
use crate::output::{Format, View, count};
use crate::search::{self, FilterArgs};

#[derive(Debug, Args)]
#[command(after_help = format!("\
Runs COMMAND, without a shell, for each batch of records of one partition. It gets one value per line on stdin, and each line \
that it prints becomes a record. With --format json, both are whole records, as in consume and produce. Without a command, whole \
records are copied. A result with a key goes to the partition of that key. The others keep the order of their source partition.

If the command exits with 0, its results and the group's offsets are committed in one transaction. If it fails, exceeds \
--command-timeout, or prints more than 64 MiB or a million lines, nothing of the batch is committed, and the pipe stops. With \
--dead-letter, the batch is halved until the failing records are found, and these go to that topic with the headers \
quorate-source and quorate-error. The command may run more than once for a record, so its other effects must be repeatable.

Without --follow, the pipe ends once the group has read all records that existed at startup. Pipes with the same group share the \
partitions. To process records again, stop them and reset the group.

{filters} Filters apply before the command.

Examples:
  quorate pipe orders invoices --group billing --follow -- ./invoice.py
  quorate pipe orders totals --group totals --dead-letter rejected -- jq -n 'inputs.total'
  quorate pipe orders large-orders --group large --where 'value.total>100'", filters = search::HELP))]
pub(crate) struct PipeArgs {
    /// The topic to read
    source: TopicName,
    /// The topic for the results
    target: TopicName,
    /// The consumer group that stores the progress
    #[arg(long, value_name = "GROUP", value_parser = Name::parse_group)]
    group: Name,
    #[command(flatten)]
    escapes: GroupEscapes,
    /// Wait for new records after reaching the end
    #[arg(long, short)]
    follow: bool,
    #[command(flatten)]
    filter: FilterArgs,
    /// The format of the command's input and output [default: lines]
    #[arg(long, value_name = "lines|json", hide_possible_values = true, requires = "command")]
    format: Option<InputFormat>,
    /// Like --format json, with values that are JSON objects, arrays, numbers or booleans as such, not as strings
    #[arg(long, requires = "command")]
    json_values: bool,
    /// Copy the records that cannot be processed to this topic, and continue
    #[arg(long, value_name = "TOPIC")]
    dead_letter: Option<TopicName>,
    /// The maximum number of records in a batch
    #[arg(long, value_name = "N", default_value = "10000")]
    batch_records: NonZeroUsize,
    /// Kill the command if it takes longer for one batch
    #[arg(long, value_name = "DURATION", value_parser = args::timeout, default_value = "30s", requires = "command")]
    command_timeout: Duration,
    /// The time for writing the results, and the longest that a killed pipe holds back readers and its successor
    #[arg(long, value_name = "DURATION", value_parser = args::timeout, default_value = "5s")]
    transaction_timeout: Duration,
    /// The transactional id, which no other running pipe may have [default: quorate-cli- and a random suffix]
    #[arg(long, value_name = "ID")]
    transactional_id: Option<TransactionalId>,
    /// The program and its arguments
    #[arg(last = true)]
    command: Vec<OsString>,
}

/// The committed work of a pipe.
#[derive(Default, Serialize)]
struct PipedView {
    records_read: u64,
    records_written: u64,
    dead_letters: u64,
    not_json: u64,
}

pub(crate) async fn run(context: &Context, mut args: PipeArgs) -> Result<(), Failure> {
    args.group = args.escapes.resolve(args.group);
    let PipeArgs { source, target, dead_letter, group, .. } = &args;
    if source == target || dead_letter.as_ref().is_some_and(|topic| topic == source || topic == target) {
        return Err(Failure::Usage(
            "the source, the target and the dead-letter topic must differ, name another topic".to_owned(),
        ));
    }
    let filter = args.filter.filter()?;
    let format = match InputFormat::select(args.format, args.json_values)? {
        Some(InputFormat::Json) => RecordFormat::Json.with_fields(&[], args.json_values)?,
        _ => RecordFormat::values(),
    };
    let client = context.connect().await?;
    let (topic, target) = (client.topic(source).await?, Target::find(&client, target).await?);
    let dead_letters = if let Some(name) = dead_letter { Some(Target::find(&client, name).await?) } else { None };
    commits::check(&client, group, &topic).await?;
    let awaited = if args.follow { Vec::new() } else { partitions(&topic, &[])? };
    client.wait_until_readable(&topic, &awaited).await?;
    let ranges = range::ranges(&client, &topic, &awaited, Isolation::Committed).await?;
    let transform = Transform { args: &args, filter, format, target, dead_letters };
    let (view, result) = Worker::start(&client, transform, topic.id, &ranges).await?.run(context.timeout()).await;
    search::warn_of_non_json(view.not_json);
    result?;
    if context.format == Format::Table {
        note(&view.text());
        return Ok(());
    }
    context.show(&view)
}

impl View for PipedView {
    fn text(&self) -> String {
        let dead = if self.dead_letters > 0 {
            format!(" and {}", count(self.dead_letters, "dead letter"))
        } else {
            String::new()
        };
        format!(
            "read {}, committed {}{dead}",
            count(self.records_read, "record"),
            count(self.records_written, "result")
        )
    }
}
