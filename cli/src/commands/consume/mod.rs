//! `quorate consume`

mod group;
mod range;
mod writer;

use std::time::{Duration, SystemTime};

use clap::Args;
use quorate::{ConsumedRecord, Consumer, Name, ServeFrom};

use self::group::GroupRead;
use self::range::Range;
pub(crate) use self::range::{From, partitions};
use self::writer::RecordWriter;
use crate::args::TopicArg;
use crate::closed_pipe;
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::format::RecordFormat;
use crate::moment;
use crate::output::Format;

/// The timeout of a single poll. Longer waits take several polls.
const POLL_WAIT: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
#[command(after_help = "\
--from @TIMESTAMP starts at the first batch that the partition's leader received at or after that time. TIMESTAMP is a \
Unix time in seconds, milliseconds, microseconds or nanoseconds (@1700000000; the unit follows from the length: 10, \
13, 16 or 19 digits), an RFC 3339 time (@2026-01-31T12:00:00Z) or a relative time (@-1h). Batches are always printed \
in full.

Without --count or --follow, consume stops at the high watermarks it saw at startup. --count stops after that many \
records, and waits if there are fewer. --follow waits for new records until Ctrl-C, and includes partitions added \
later unless --partition is given. --timeout limits how long a partition may be without a leader.

With --group, the members share the partitions, and each partition is read from the group's committed offset. --from \
applies only to partitions without a committed offset. Printed records are committed after each fetch. Without --count \
or --follow, consume stops once the group has read all records that existed at startup.

--format accepts the placeholders of kcat and rpk: %t topic, %p partition, %o offset, %k key, %v value, %d timestamp \
in ms, %h headers, %% a percent sign, and the escapes \\n \\r \\t \\0 \\\\ \\xHH. No newline is added, so end the \
format with \\n. `json` prints one object per line; a key or value that is not UTF-8 appears as key_base64 or \
value_base64. Without --format, only values are printed, one per line.

`csv` prints a header row and one row per record, for spreadsheets; import it as UTF-8, with the comma as the only \
separator. Text that would start a formula gets a leading ', and control characters and invalid UTF-8 are escaped. For \
an exact copy, use `json`.

Examples:
  quorate consume orders
  quorate consume orders --partition 0 --from 42 --count 10
  quorate consume orders --from @-1h --any-replica
  quorate consume orders --group billing --follow
  quorate consume orders --from last --follow --format '%p %o %k %v\\n'")]
pub(crate) struct ConsumeArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Read this partition only; may be repeated [default: all]
    #[arg(long, value_name = "N", conflicts_with = "group")]
    partition: Vec<u32>,
    /// Read as a member of this consumer group, and commit the records that were printed
    #[arg(long, value_name = "GROUP")]
    group: Option<Name>,
    /// Start position: first, last, an offset or a time
    #[arg(long, value_name = "first|last|OFFSET|@TIMESTAMP", default_value = "first")]
    from: range::From,
    /// Read from followers rather than leaders; they may lag slightly
    #[arg(long)]
    any_replica: bool,
    /// Stop after this many records
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Wait for new records after reaching the end
    #[arg(long, short)]
    follow: bool,
    /// Output format of each record [default: '%v\n'; with --output json: json]
    #[arg(long, value_name = "FORMAT|json|csv")]
    format: Option<RecordFormat>,
}

pub(crate) async fn run(context: &Context, args: ConsumeArgs) -> Result<(), Failure> {
    let format = record_format(context.format, args.format)?;
    let client = context.connect().await?;
    let topic = &args.topic.topic;
    let info = context.within("fetching the topic", client.topic(topic)).await?;
    let partitions = range::partitions(&info, &args.partition)?;
    let ranges = range::ranges(&client, topic, &partitions);
    let ranges = context.within("fetching the offsets", ranges).await?;
    range::check(topic, &ranges, args.from)?;
    if let From::AtTime(ms) = args.from
        && let Some(ahead) = moment::ahead(ms, SystemTime::now())
    {
        warn(&format!("{ahead}: no existing records will be read"));
    }
    let serve_from = if args.any_replica { ServeFrom::AnyReplica } else { ServeFrom::Leader };
    let mut writer = RecordWriter::new(topic.to_string(), format, args.count)?;
    if let Some(group) = &args.group {
        let read = GroupRead { group, topic: &info, from: args.from, serve_from, follow: args.follow, ranges };
        return read.run(context, &client, &mut writer).await;
    }
    let waits = args.follow || args.count.is_some();
    let mut builder = client.consumer(topic).from(args.from.into()).serve_from(serve_from);
    // With --count or --follow, also read partitions that are added later, unless --partition selects some.
    if !waits || !args.partition.is_empty() {
        builder = builder.partitions(partitions);
    }
    let mut consumer = context.within("setting up the consumer", builder.build()).await?;

    let read = async {
        if waits {
            return follow(context, &mut consumer, &mut writer, args.follow).await;
        }
        let unread = range::unread(ranges, |partition| consumer.position(partition));
        read_until_end(context, &mut consumer, &mut writer, unread).await
    };
    let written = tokio::select! {
        biased;
        closed = closed_pipe::wait() => Err(closed),
        written = read => written,
    };
    // Print the records that were read before a failure.
    writer.flush()?;
    written
}

fn record_format(output: Format, asked: Option<RecordFormat>) -> Result<RecordFormat, Failure> {
    match (output, asked) {
        (Format::Table, None) => Ok(RecordFormat::values()),
        (Format::Table, Some(format)) => Ok(format),
        (Format::Json, None | Some(RecordFormat::Json)) => Ok(RecordFormat::Json),
        (Format::Json, Some(RecordFormat::Text(_) | RecordFormat::Csv)) => Err(Failure::Usage(
            "--output json prints records as JSON and cannot be combined with another --format, omit one of them"
                .to_owned(),
        )),
    }
}

/// Prints records until `--count` is reached, or indefinitely. Unless `patient` is set, fails if no record arrives
/// within `--timeout`.
async fn follow(
    context: &Context,
    consumer: &mut Consumer,
    writer: &mut RecordWriter,
    patient: bool,
) -> Result<(), Failure> {
    let mut idle = Duration::ZERO;
    while !writer.is_full() {
        let records = poll(consumer, writer).await?;
        idle = idle_after(idle, &records);
        if !patient && idle >= context.timeout() {
            return Err(Failure::message(format!(
                "no records received for {}, the topic has fewer records than --count requests, add --follow to wait \
                 for more",
                humantime::format_duration(context.timeout()),
            )));
        }
        for record in records {
            if !writer.is_full() {
                writer.write(&record)?;
            }
        }
    }
    Ok(())
}

/// Prints the records below the ends of the ranges. Fails if no record arrives within `--timeout`.
async fn read_until_end(
    context: &Context,
    consumer: &mut Consumer,
    writer: &mut RecordWriter,
    mut unread: Vec<Range>,
) -> Result<(), Failure> {
    let mut idle = Duration::ZERO;
    while let Some(waiting_for) = unread.first() {
        let records = poll(consumer, writer).await?;
        idle = idle_after(idle, &records);
        if idle >= context.timeout() {
            return Err(Failure::message(format!(
                "no records received from partition {} for {} although its high watermark is {}, check `quorate topic \
                 describe`",
                waiting_for.partition,
                humantime::format_duration(context.timeout()),
                waiting_for.end
            )));
        }
        for record in records {
            let range = unread.iter().find(|range| range.partition == record.partition);
            if range.is_some_and(|range| record.offset < range.end) {
                writer.write(&record)?;
            }
        }
        let done = |range: &mut Range| consumer.position(range.partition).is_some_and(|position| position >= range.end);
        // Stops fetching the partition: later records are not printed.
        for range in unread.extract_if(.., done).collect::<Vec<_>>() {
            consumer.pause(range.partition)?;
        }
    }
    Ok(())
}

/// Returns the time since the last record arrived. Counts polling time, not wall-clock time, so that time spent
/// suspended is excluded.
fn idle_after(idle: Duration, polled: &[ConsumedRecord]) -> Duration {
    if polled.is_empty() { idle + POLL_WAIT } else { Duration::ZERO }
}

/// Returns the next records. If none are ready, flushes the output first so that the reader sees it.
async fn poll(consumer: &mut Consumer, writer: &mut RecordWriter) -> Result<Vec<ConsumedRecord>, Failure> {
    let polled = consumer.poll(POLL_WAIT);
    tokio::pin!(polled);
    if let std::task::Poll::Ready(records) = futures::poll!(&mut polled) {
        return Ok(records?);
    }
    writer.flush()?;
    Ok(polled.await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_output_is_json_records_and_nothing_else() {
        let text = || Some(RecordFormat::values());
        assert_eq!(record_format(Format::Json, None).ok(), Some(RecordFormat::Json));
        assert_eq!(record_format(Format::Table, None).ok(), text());
        assert_eq!(record_format(Format::Table, Some(RecordFormat::Json)).ok(), Some(RecordFormat::Json));
        assert!(matches!(record_format(Format::Json, text()), Err(Failure::Usage(_))));
    }
}
