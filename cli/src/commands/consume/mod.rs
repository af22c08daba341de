//! `quorate consume`

pub(super) mod commits;
mod ends;
mod group;
mod key;
mod newest;
pub(super) mod range;
mod writer;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::time::{Duration, SystemTime};

use clap::Args;
use quorate::{Client, ConsumedRecord, Consumer, Isolation, Name, ServeFrom, TimeKind};

use self::ends::Ends;
use self::group::GroupRead;
pub(crate) use self::key::warn_of_scan;
pub(crate) use self::range::{From, partitions};
pub(crate) use self::writer::{NULL, RecordWriter};
use crate::args::TopicArg;
use crate::closed_pipe;
use crate::context::Context;
use crate::error::{Failure, warn, warn_of_incomplete};
use crate::format::RecordFormat;
use crate::moment::{self, ByArg};
use crate::search::{self, FilterArgs, Search};

/// The timeout of a single poll. Longer waits take several polls.
const POLL_WAIT: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
#[command(after_help = format!("\
--from -20 starts at the last 20 records of the selected partitions together, compared by timestamp. An OFFSET applies \
to each partition.

{times}

--until takes the same positions as --from, and stops before the record at that position. If it lies beyond the \
existing records, consume stops after them or, with --follow, waits until it is reached. Timestamps may be out of \
order, so with --until TIME --by timestamp, consume reads to the end and prints the records whose timestamps are in the range.

Without --count or --follow, consume stops at the ends it saw at startup. --count stops after that many \
records, and waits if there are fewer. --follow waits for new records until Ctrl-C, and includes partitions added \
later unless --partition is given. --timeout limits how long a partition may be without a leader.

With --group, the members share the partitions, and each partition is read from the group's committed offset. --from \
applies only to partitions without a committed offset. Printed records are committed after each fetch. Without --count \
or --follow, consume stops once the group has read all records that existed at startup.

With --key, only the committed records of that key are printed. Without --follow, consume stops after the last one, \
even if --count is larger. In a topic without --index-keys, the key's whole partition is read.

{filters} --count counts matches, and waits for more only with --follow. A group also commits the records that do not match.

--fields takes the same fields, and topic, partition, offset and headers. It also takes arrival_ms, the time at which the \
cluster received the record, which a producer cannot choose. arrival_utc and timestamp_utc are readable times, such as \
2026-01-31T12:00:00.007Z. --fields and --json-values make json the default format.

--format accepts the placeholders %t topic, %p partition, %o offset, %k key, %v or %s value, %d or %T timestamp in ms, \
%h headers, %K and %S the sizes of key and value (-1 for none), %% a percent sign, and the escapes \\n \\r \\t \\0 \\\\ \\xHH. No newline is added, so end the \
format with \\n. `json` prints one object per line; a key or value that is not UTF-8 appears as key_base64 or \
value_base64. Without --format, only values are printed, one per line.

In a compacted topic, offsets have gaps, and a read from an offset in a gap starts at the next record. A tombstone is a \
record without a value: `json` prints null, `csv` an empty cell without quotes, and %v the text of --null.

Records of transactions are printed once they are committed, and aborted ones never. A partition therefore ends \
at the first record of its oldest open transaction. Transactions leave gaps in the offsets.

`csv` prints a header row and one row per record, for spreadsheets; import it as UTF-8, with the comma as the only \
separator. Text that would start a formula gets a leading ', and control characters and invalid UTF-8 are escaped. For \
an exact copy, use `json`.

Examples:
  quorate consume orders
  quorate consume orders --partition 0 --from 42 --count 10
  quorate consume orders --key order-17 --follow
  quorate consume orders --from -20 --follow
  quorate consume orders --from 2026-01-30 --until 2026-01-31 --by timestamp
  quorate consume orders --where 'value.total>100' --fields arrival_utc,key,value.total --format csv
  quorate consume orders --from @-1h --any-replica
  quorate consume orders --group billing --follow
  quorate consume orders --from last --follow --format '%p %o %k %v\\n'", times = moment::HELP, filters = search::HELP))]
pub(crate) struct ConsumeArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Read this partition only; may be repeated [default: all]
    #[arg(long, value_name = "N", conflicts_with = "group")]
    partition: Vec<u32>,
    /// Read as a member of this consumer group, and commit the records that were printed
    #[arg(long, value_name = "GROUP", value_parser = Name::parse_group)]
    group: Option<Name>,
    #[command(flatten)]
    escapes: super::group::GroupEscapes,
    /// Print only the records with this key
    #[arg(long, value_name = "KEY", conflicts_with_all = ["partition", "group", "any_replica", "uncommitted", "skip_unreadable"])]
    key: Option<OsString>,
    /// Start position: first, last, an offset, the last N records or a time
    #[arg(long, value_name = "first|last|OFFSET|-N|TIME", default_value = "first", allow_hyphen_values = true)]
    from: range::From,
    /// Stop before this position, and exit
    #[arg(long, value_name = "last|OFFSET|-N|TIME", allow_hyphen_values = true)]
    until: Option<range::From>,
    #[command(flatten)]
    by: ByArg,
    #[command(flatten)]
    filter: FilterArgs,
    /// Read from followers rather than leaders; they may lag slightly
    #[arg(long)]
    any_replica: bool,
    /// Also print the records of open and aborted transactions
    #[arg(long)]
    uncommitted: bool,
    /// Stop after this many records
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Wait for new records after reaching the end
    #[arg(long, short)]
    follow: bool,
    /// Skip records that cannot be decoded, and report their offsets on stderr
    #[arg(long)]
    skip_unreadable: bool,
    /// Output format of each record [default: '%v\n'; with --output json: json]
    #[arg(long, value_name = "FORMAT|json|csv")]
    format: Option<RecordFormat>,
    /// Print only these fields as JSON or CSV, such as offset,key,value.user.name
    #[arg(long, value_name = "FIELD,…")]
    fields: Vec<String>,
    /// Print values that are JSON objects, arrays, numbers or booleans as such, not as strings
    #[arg(long)]
    json_values: bool,
    #[arg(
        long,
        value_name = "TEXT",
        help = "The text that %v prints for a tombstone [default: <null> on a terminal, otherwise nothing]"
    )]
    null: Option<String>,
}

pub(crate) async fn run(context: &Context, mut args: ConsumeArgs) -> Result<(), Failure> {
    args.group = args.group.map(|group| args.escapes.resolve(group));
    let by = args.by.kind(args.from.is_time() || args.until.is_some_and(From::is_time))?;
    check_positions(&args)?;
    let default = if args.fields.is_empty() && !args.json_values { RecordFormat::values() } else { RecordFormat::Json };
    let format =
        RecordFormat::select(context.format, args.format, default)?.with_fields(&args.fields, args.json_values)?;
    let search = args.filter.filter()?.map(|filter| Search::new(filter, args.follow));
    let waits_at_end = args.follow || args.count.is_some() && search.is_none();
    let client = context.connect().await?;
    let topic = &args.topic.topic;
    let info = context.within("fetching the topic", client.topic(topic)).await?;
    if let Some(key) = args.key {
        if args.until.is_some() && args.follow {
            return Err(Failure::Usage("--key cannot be combined with both --until and --follow, omit one".to_owned()));
        }
        let bounds = key::Bounds { from: args.from, until: args.until, by };
        let records = key::open(context, &client, &info, key.into_vec(), bounds).await?;
        let mut writer = RecordWriter::new(topic.to_string(), format, args.null.as_deref(), args.count)?;
        writer.select(search, args.follow);
        let written = unless_closed(key::print(&client, records, &mut writer, args.follow)).await;
        return writer.flush().and(written);
    }
    let partitions = range::partitions(&info, &args.partition)?;
    let isolation = if args.uncommitted { Isolation::Uncommitted } else { Isolation::Committed };
    let ranges = range::ranges(&client, &info, &partitions, isolation);
    let ranges = context.within("fetching the offsets", ranges).await?;
    range::check(topic, &ranges, args.from)?;
    if let (From::AtTime(ms), TimeKind::Arrival) = (args.from, by)
        && let Some(ahead) = moment::ahead(ms, SystemTime::now())
    {
        warn(&format!("{ahead}: no existing records will be read"));
    }
    if let Some(held_back) = range::held_back(topic, &ranges).filter(|_| !waits_at_end) {
        warn_of_incomplete(&held_back);
    }
    let mut ends = Ends::new(&client, &info, by, isolation, ranges);
    if let (Some(From::AtTime(until)), TimeKind::Timestamp) = (args.until, by) {
        match (&args.group, args.from) {
            (Some(_), _) => warn_of_incomplete(
                "a group stops at the first timestamp after --until, although earlier ones may follow, and prints all \
                 records up to there; omit --group to get exactly the range",
            ),
            (None, From::AtTime(from)) => ends.window = Some(from..until),
            (None, _) => ends.window = Some(i64::MIN..until),
        }
    }
    if let Some(until) = args.until {
        context.within("fetching the offsets", ends.move_to(until, args.follow)).await?;
    }
    let waits = args.until.is_none() && waits_at_end;
    let serve_from = if args.any_replica { ServeFrom::AnyReplica } else { ServeFrom::Leader };
    let mut writer = RecordWriter::new(topic.to_string(), format, args.null.as_deref(), args.count)?;
    writer.skips_unreadable = args.skip_unreadable;
    writer.select(search, args.follow);
    if let Some(group) = &args.group {
        let read = GroupRead {
            group,
            topic: &info,
            from: args.from,
            by,
            serve_from,
            follow: args.follow,
            is_endless: waits,
            ends,
        };
        return read.run(context, &client, &mut writer).await;
    }
    let mut builder =
        client.consumer(topic).from(args.from.into()).seek_by(by).serve_from(serve_from).isolation(isolation);
    // With --count or --follow, also read partitions that are added later, unless --partition selects some.
    if !waits || !args.partition.is_empty() {
        builder = builder.partitions(partitions.clone());
    }
    let mut consumer = context.within("setting up the consumer", builder.build()).await?;
    if let From::Newest(_) = args.from {
        let starts = args.from.positions(&client, &info, &partitions, isolation);
        for (partition, start) in context.within("finding the last records", starts).await? {
            consumer.seek(partition, start).await?;
        }
    }

    if let Some(search) = writer.search.as_mut().filter(|_| !args.follow) {
        search.total =
            ends.ranges.iter().map(|range| Some(range.end.saturating_sub(consumer.position(range.partition)?))).sum();
    }
    let read = async {
        if waits {
            return follow(context, &client, &mut consumer, &mut writer, args.follow).await;
        }
        read_until_end(context, &client, &mut consumer, &mut writer, ends, args.follow).await
    };
    let written = unless_closed(read).await;
    // Print the records that were read before a failure.
    writer.flush()?;
    written
}

/// Prints records until the reader of stdout closes it.
async fn unless_closed(printing: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    tokio::select! {
        biased;
        closed = closed_pipe::wait() => Err(closed),
        written = printing => written,
    }
}

/// Rejects combinations of positions that can only be mistakes.
fn check_positions(args: &ConsumeArgs) -> Result<(), Failure> {
    if let (From::Newest(count), Some(group)) = (args.from, &args.group) {
        return Err(Failure::Usage(format!(
            "--from -{count} cannot be combined with --group, omit one, or move the group there first with `quorate \
             group reset --topic {topic} --to -{count} {group}`",
            group = super::group::last_argument(group),
            topic = args.topic.topic
        )));
    }
    let is_reversed = match (args.from, args.until) {
        (From::Offset(from), Some(From::Offset(until))) => until < from,
        (From::AtTime(from), Some(From::AtTime(until))) => until < from,
        (From::Newest(from), Some(From::Newest(until))) => until > from,
        _ => false,
    };
    if is_reversed {
        return Err(Failure::Usage("--until is before --from, so there is nothing to read, swap them".to_owned()));
    }
    Ok(())
}

/// Prints records until `--count` is reached, or indefinitely. Unless `patient` is set, fails if no record arrives
/// within `--timeout`.
async fn follow(
    context: &Context,
    client: &Client,
    consumer: &mut Consumer,
    writer: &mut RecordWriter,
    patient: bool,
) -> Result<(), Failure> {
    let mut idle = Duration::ZERO;
    while !writer.is_full() {
        let records = poll(consumer, writer, &mut idle).await?;
        if !patient && idle >= context.timeout() {
            return Err(Failure::message(format!(
                "no records received for {}, the topic has fewer records than --count requests, add --follow to wait \
                 for more",
                humantime::format_duration(context.timeout()),
            )));
        }
        writer.write_all(client, &records).await?;
    }
    Ok(())
}

/// Prints the records below the ends, up to `--count`. Unless `patient` is set, fails if no record arrives within
/// `--timeout`.
async fn read_until_end(
    context: &Context,
    client: &Client,
    consumer: &mut Consumer,
    writer: &mut RecordWriter,
    mut ends: Ends<'_>,
    patient: bool,
) -> Result<(), Failure> {
    let mut idle = Duration::ZERO;
    while !writer.is_full() {
        // Stops fetching these partitions: later records are not printed.
        for range in range::take_read(&mut ends.ranges, |partition| consumer.position(partition)) {
            consumer.pause(range.partition)?;
        }
        let Some(&waiting_for) = ends.ranges.first() else { break };
        let position = consumer.position(waiting_for.partition);
        let mut records = poll(consumer, writer, &mut idle).await?;
        // Crossing a gap is progress without records.
        if consumer.position(waiting_for.partition) != position {
            idle = Duration::ZERO;
        }
        if !patient && idle >= context.timeout() {
            // The fetch times out a moment later, and its error names the file or the object that cannot be read.
            if let Err(error) = consumer.poll(4 * POLL_WAIT).await
                && error.code() == Some(quorate::ErrorCode::Storage)
            {
                return Err(error.into());
            }
            return Err(Failure::message(format!(
                "no records received from partition {} for {} although it has records up to offset {}, check `quorate \
                 cluster health`",
                waiting_for.partition,
                humantime::format_duration(context.timeout()),
                waiting_for.end
            )));
        }
        ends.update(context, &records).await?;
        records.retain(|record| ends.include(record));
        writer.write_all(client, &records).await?;
    }
    Ok(())
}

/// Returns the next records, or none after unreadable records were skipped. If none are ready, flushes the output first
/// so that the reader sees it. Updates `idle`, the time since the last record arrived.
async fn poll(
    consumer: &mut Consumer,
    writer: &mut RecordWriter,
    idle: &mut Duration,
) -> Result<Vec<ConsumedRecord>, Failure> {
    let polled = {
        let mut polled = std::pin::pin!(consumer.poll(POLL_WAIT));
        match futures::poll!(&mut polled) {
            std::task::Poll::Ready(polled) => polled,
            std::task::Poll::Pending => {
                writer.flush()?;
                polled.await
            }
        }
    };
    // Counts polling time, not wall-clock time, so that time spent suspended is excluded.
    *idle = if polled.as_ref().is_ok_and(Vec::is_empty) { *idle + POLL_WAIT } else { Duration::ZERO };
    polled.or_else(|error| {
        writer.report_skip(&consumer.skip_unreadable().ok_or(error)?)?;
        Ok(Vec::new())
    })
}
