//! `quorate table`

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

use bytesize::ByteSize;
use clap::Args;
use futures::{FutureExt, StreamExt};
use quorate::{ErrorCode, TableChange, TableChanges};

use super::consume::{NULL, RecordWriter, partitions, range};
use crate::args::{self, TopicArg};
use crate::closed_pipe;
use crate::context::Context;
use crate::error::{Failure, warn_of_incomplete};
use crate::format::RecordFormat;

#[derive(Debug, Args)]
#[command(after_help = "\
Reads the whole topic and prints the last record of each key, sorted by the bytes of the key. The result includes all \
records that were acknowledged before the command started; if an open transaction holds some back, it waits for up to \
--timeout, and then fails. Keys whose last record is a tombstone are omitted, and \
records without a key are ignored. The topic need not be compacted. With KEY, only that key is printed; if it does not \
exist, the exit code is 1, unless --follow is given.

--follow then prints each change until Ctrl-C. A deleted key is printed without a value, and with the partition, \
offset and timestamp of the record that was deleted. Deletes are reported even if compaction removes their tombstones \
before they are read.

The formats are those of `quorate consume`. --timeout limits how long the initial read may make no progress.

Examples:
  quorate table users
  quorate table users alice
  quorate table users --follow --format json")]
pub(crate) struct TableArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Print only this key
    #[arg(value_name = "KEY")]
    key: Option<OsString>,
    /// Print changes after the current values
    #[arg(long, short)]
    follow: bool,
    /// Output format of each record [default: '%k\t%v\n'; with KEY: '%v\n'; with --output json: json]
    #[arg(long, value_name = "FORMAT|json|csv")]
    format: Option<RecordFormat>,
    /// The text that %v prints for a deleted key
    #[arg(long, value_name = "TEXT", default_value = NULL, requires = "follow")]
    null: String,
    /// Ignore records that cannot be decoded; the keys that they change may show older values
    #[arg(long)]
    skip_unreadable: bool,
    /// Do not wait for open transactions; records after their first one are then left out
    #[arg(long)]
    no_wait: bool,
    /// The maximum memory for the table, and for changes that are not printed yet
    #[arg(long, value_name = "SIZE", value_parser = args::size, default_value = "1GiB")]
    memory: ByteSize,
}

pub(crate) async fn run(context: &Context, args: TableArgs) -> Result<(), Failure> {
    let topic = &args.topic.topic;
    let key = args.key.as_deref().map(OsStrExt::as_bytes);
    let default = if key.is_some() { RecordFormat::values() } else { RecordFormat::keys_and_values() };
    let format = RecordFormat::select(context.format, args.format, default)?;
    let client = context.connect().await?;
    let info = client.topic(topic).await?;
    let all = partitions(&info, &[])?;
    if args.no_wait {
        range::held_back(topic, &range::ranges(&client, &info, &all, quorate::Isolation::Committed).await?)
            .inspect(|why| warn_of_incomplete(why));
    } else if !args.follow {
        client.wait_until_readable(&info, &all).await?;
    }
    let bytes_max = usize::try_from(args.memory.as_u64()).unwrap_or(usize::MAX);
    let loading = client.table(topic).key(key).bytes_max(bytes_max).changes_bytes_max(bytes_max);
    let explained = |failure: Failure| match failure.is(ErrorCode::LimitReached) {
        true => Failure::message(format!("the table of topic {topic} needs more than {}, raise --memory", args.memory)),
        false => failure,
    };
    let table = loading.skip_unreadable(args.skip_unreadable).await.map_err(|error| explained(error.into()))?;
    let (entries, changes) = table.snapshot_and_changes();
    if let Some(key) = args.key.as_deref().filter(|_| entries.is_empty() && !args.follow) {
        return Err(Failure::message(format!(
            "topic {topic} has no key {}, list its keys with `quorate table {topic}`",
            key.display()
        )));
    }
    if let misplaced @ 1.. = quorate_views::misplaced_keys(&entries, info.config.partitions) {
        warn_of_incomplete(&format!(
            "{misplaced} of the keys are outside the partition of the default partitioner; if partitions were added or \
             producers use different partitioners, a newer value or a tombstone may be in another partition"
        ));
    }
    let mut writer = RecordWriter::new(topic.to_string(), format, Some(&args.null), None)?;
    entries.into_iter().try_for_each(|entry| writer.write(&entry))?;
    if !args.follow {
        return writer.flush();
    }
    let followed = tokio::select! {
        biased;
        closed = closed_pipe::wait() => Err(closed),
        followed = follow(changes, &mut writer) => followed,
    };
    writer.flush()?;
    followed.map_err(explained)
}

/// Prints the changes, and flushes the output whenever none is ready.
async fn follow(mut changes: TableChanges, writer: &mut RecordWriter) -> Result<(), Failure> {
    loop {
        let next = match changes.next().now_or_never() {
            Some(next) => next,
            None => {
                writer.flush()?;
                changes.next().await
            }
        };
        let Some(TableChange { entry, previous, .. }) = next.transpose()? else { return Ok(()) };
        let deleted = previous.map(|mut deleted| {
            deleted.record.value = None;
            deleted.record.headers = Vec::new();
            deleted
        });
        if let Some(record) = entry.or(deleted) {
            writer.write(&record)?;
        }
    }
}
