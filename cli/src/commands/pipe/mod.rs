//! `quorate pipe`.
//!
//! * `worker.rs` polls and commits, and reports the numbers of `counts.rs`.
//! * `processor.rs` filters a batch and handles failures, with the batch sizes of `sizing.rs`.
//! * `transform.rs` turns records into results, `command.rs` runs the user's command, and `target.rs` checks the
//!   results.

mod command;
mod counts;
mod processor;
mod sizing;
mod target;
mod transform;
mod worker;

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::time::Duration;

use clap::Args;
use quorate::{Isolation, Name, TopicName, TransactionalId};

use self::command::Command;
use self::processor::Processor;
use self::target::Target;
use self::transform::Transform;
use self::worker::Worker;
use super::consume::{commits, partitions, range};
use super::group::GroupEscapes;
use super::produce::InputFormat;
use crate::args;
use crate::context::Context;
use crate::error::{Failure, note};
use crate::format::RecordFormat;
use crate::output::{Format, View};
use crate::search::{self, FilterArgs};

#[derive(Debug, Args)]
#[command(after_help = format!("\
Runs COMMAND, without a shell, for each batch of records of one partition. It gets one value per line on stdin, and each line \
that it prints becomes a record. Results have no key or headers, unless you add --keep-keys or --each. With --format json, \
input and output are whole records, as in consume and produce. Without a command, whole records are copied. A result with a key \
goes to the partition of that key. The others keep the order of their source partition.

If the command reads all of its input and exits with 0, its results and the group's offsets are committed in one transaction. \
If it exceeds --command-timeout, it gets smaller batches. If it fails, times out on a single record, or prints more than 64 MiB \
or a million lines, nothing of that run is committed, and the pipe stops. With --dead-letter, the batch is halved until the \
failing records are found, and these go to that topic with the headers quorate-source, quorate-error and quorate-stderr. The \
command may run more than once for a record, so its other effects must be repeatable.

Without --follow, the pipe ends once the group has read all records that existed at startup. Pipes with the same group share the \
partitions. To process records again, stop them and reset the group.

{filters} Filters apply before the command. If a topic is compacted and keys are kept, only conditions on the key apply to \
tombstones.

Examples:
  quorate pipe orders invoices --group billing --follow -- ./invoice.py
  quorate pipe users redacted-users --group redact --keep-keys -- sed 's/[0-9]/x/g'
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
    /// Run the command once for each record, and give its results that record's key, headers and timestamp
    #[arg(long, requires = "command")]
    each: bool,
    /// Give each line of the output the key, headers and timestamp of the same line of the input
    #[arg(long, requires = "command", conflicts_with = "each")]
    keep_keys: bool,
    /// Copy the records that cannot be processed to this topic, and continue
    #[arg(long, value_name = "TOPIC")]
    dead_letter: Option<TopicName>,
    /// Write dead letters even if the command has failed for every record
    #[arg(long, requires = "dead_letter", requires = "command")]
    keep_going: bool,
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

pub(crate) async fn run(context: &Context, mut args: PipeArgs) -> Result<(), Failure> {
    args.group = args.escapes.resolve(args.group);
    let PipeArgs { source, target, dead_letter, group, .. } = &args;
    if source == target || dead_letter.as_ref().is_some_and(|topic| topic == source || topic == target) {
        return Err(Failure::Usage(
            "the source, the target and the dead-letter topic must differ, name another topic".to_owned(),
        ));
    }
    let filter = args.filter.filter()?.unwrap_or_default();
    let format = match InputFormat::select(args.format, args.json_values)? {
        Some(InputFormat::Json) => RecordFormat::Json.with_fields(&[], args.json_values)?,
        _ => RecordFormat::values(),
    };
    let client = context.connect().await?;
    let topic = client.topic(source).await?;
    let is_compacted = client.topic_options(&topic).await?.is_compacted();
    let target = Target::find(&client, target).await?;
    let dead_letters = if let Some(name) = dead_letter { Some(Target::find(&client, name).await?) } else { None };
    commits::check(&client, group, &topic).await?;
    let awaited = if args.follow { Vec::new() } else { partitions(&topic, &[])? };
    client.wait_until_readable(&topic, &awaited).await?;
    let ranges = range::ranges(&client, &topic, &awaited, Isolation::Committed).await?;
    let command = args.command.split_first().map(|(program, arguments)| Command {
        program,
        arguments,
        timeout: args.command_timeout,
        keeps_stderr: dead_letters.is_some(),
    });
    let transform = Transform { args: &args, command, format, target };
    if !transform.keeps_keys() {
        note("keys, headers and timestamps are dropped; to keep them, add --keep-keys, --each or --format json");
    }
    let processor = Processor::new(transform, filter, dead_letters, is_compacted);
    let (counts, result) = Worker::start(&client, processor, topic.id, &ranges).await?.run(context.timeout()).await;
    search::warn_of_non_json(counts.not_json);
    match result {
        Ok(()) if context.format != Format::Table => return context.show(&counts),
        Err(_) if counts.records_read == 0 => {}
        _ => note(&counts.text()),
    }
    result
}
