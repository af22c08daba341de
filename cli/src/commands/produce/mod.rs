//! `quorate produce`

mod atomic;
mod conditional;
mod input;
pub(super) mod json;
mod line;
mod meter;
mod parser;
mod records;
mod tracker;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use bytesize::ByteSize;
use clap::Args;
use clap::builder::{NonEmptyStringValueParser, TypedValueParser};
use quorate::{Client, Compression, Header, ProduceError, Producer, Record, TopicName, TransactionalId};
use serde::Serialize;

use self::input::Input;
pub(super) use self::line::now_ms;
use self::line::{LineParser, Seen};
use self::meter::Meter;
pub(super) use self::parser::InputFormat;
use self::parser::Parser;
use self::records::Records;
use self::tracker::{Sender, Summary};
use crate::args::{self, TopicArg};
use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::interrupt::interrupted;
use crate::output::{Format, View, count};
use crate::{format, moment};

/// Signals that arrive within this time count as one.
const SIGNALS_APART: Duration = Duration::from_secs(1);
/// The options that do not apply to a conditional append.
const UNCONDITIONAL: [&str; 5] = ["atomic", "partition", "compression", "batch_size", "linger"];

#[derive(Debug, Args)]
#[command(after_help = "\
Each line becomes one record, without its trailing \\n. Nothing else is changed, so an empty line is an empty value. \
With Windows line endings (\\r\\n), \\r stays in the value unless --crlf is given; the HTTP API always strips it. \
Input that looks like a JSON dump, a JSON array or JSON that spans lines is stored line by line, too, with a warning \
that --format lines turns off.

With --format json, each line is an object as printed by `quorate consume TOPIC --format json`. Its key, value, \
headers, timestamp and partition are kept; only the value is required. --partition overrides the partition, as does the key \
in a topic with a key index, and --header adds headers. Blank lines are skipped and do not count toward N below, so remove them before you resume with `tail`.

With --tombstone, each line is a key, and its record has no value. Such a record, a tombstone, deletes the key from a \
compacted topic. It must go to the partition that has the key: give --partition if the key's producer hashes keys \
differently, as librdkafka does by default. With --format json, a tombstone has \"value\":null.

The encoding is detected from the first bytes of the input: a byte-order mark is stripped, and UTF-16 is decoded. \
Compressed input is rejected with an error that suggests a command to decompress it. --raw passes all bytes through \
unchanged.

Input is streamed. At the end, a summary of the acknowledged records is printed to stderr or, with --output json, as \
an object to stdout. After a failed record or Ctrl-C, the command stops sending and waits for the outcome of the \
records in flight; a second Ctrl-C stops the wait. The exit code is then 1, and the error message gives the number N \
of records acknowledged before the first unacknowledged one. The first N lines of the input are in the topic; use \
`tail -n +$((N + 1))` to resume after them. The message also states whether later records may be in the topic. The \
JSON object reports these numbers as records_in_order and records_unknown. --timeout is the delivery timeout of each \
record.

With --atomic, the whole input is one transaction: readers see all of its records or none. After an invalid line, \
Ctrl-C or a failure, none is committed; only if the commit itself gets no response is the outcome unknown, and the \
error says so. The end of the input commits, even if the command that wrote to the pipe has failed. Until then, readers \
of the partitions wait. The user needs the permission `write transaction:ID`, such as `write transaction:quorate-cli-*`.

With --if-new, --if-version or --if-last-offset, the whole input is appended atomically, and only if its key has not changed. All \
records must have the same key, and the topic needs --index-keys. After a conflict, nothing is appended, the exit code \
is 1, and the error code is EndOffsetMismatch.

Examples:
  echo hello | quorate produce orders
  quorate produce orders --file events.txt --key-separator : --compression zstd
  quorate produce orders --file events.tsv --key-separator '\\t'
  quorate produce orders --file import.txt --atomic
  echo placed | quorate produce orders --key order-17 --if-new
  echo paid | quorate produce orders --key order-17 --if-version 41
  echo alice | quorate produce users --tombstone
  quorate consume orders --format json | quorate produce orders-copy --format json
  quorate produce orders --header source=import --header run=7 < orders.txt")]
pub(crate) struct ProduceArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Append to this partition only [default: by key; without a key, spread evenly]
    #[arg(long, value_name = "N")]
    partition: Option<u32>,
    /// Input format: one value or one JSON record per line [default: lines]
    #[arg(long, value_name = "lines|json", hide_possible_values = true)]
    format: Option<InputFormat>,
    /// Like --format json, and accept JSON objects, arrays, numbers and booleans as values
    #[arg(long, conflicts_with = "tombstone")]
    json_values: bool,
    /// The key of all records
    #[arg(long, value_name = "KEY", conflicts_with_all = ["key_separator", "tombstone"])]
    key: Option<OsString>,
    /// Append only if the key has no retained record
    #[arg(long, conflicts_with = "if_last_offset", conflicts_with_all = UNCONDITIONAL)]
    if_new: bool,
    /// Append only if the key has this version, which `quorate get --key-version` prints
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["if_new", "if_last_offset"], conflicts_with_all = UNCONDITIONAL)]
    if_version: Option<quorate::Version>,
    /// Append only if the last record of the key has this offset, which a restore may reuse
    #[arg(long, value_name = "OFFSET", conflicts_with_all = UNCONDITIONAL)]
    if_last_offset: Option<u64>,
    /// Split each line at the first C into key and value; a line without C has no key. Accepts \t \n \r \0 \\ \xHH
    #[arg(long, value_name = "C", value_parser = separator())]
    key_separator: Option<Separator>,
    /// Treat each line as a key, and delete it: append a record without a value
    #[arg(long, conflicts_with_all = ["key_separator", "format"])]
    tombstone: bool,
    /// Add this header to each record; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = header)]
    header: Vec<Header>,
    /// Read from this file instead of stdin; `-` is stdin
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Strip the \r from Windows line endings (\r\n)
    #[arg(long, conflicts_with = "raw")]
    crlf: bool,
    /// Pass all bytes through unchanged, including byte-order marks, UTF-16 and compressed files
    #[arg(long)]
    raw: bool,
    /// Batch compression: none, lz4 or zstd
    #[arg(long, value_name = "CODEC", default_value_t = Compression::None)]
    compression: Compression,
    /// The size of a full batch, before compression
    #[arg(long, value_name = "SIZE", value_parser = args::size, default_value = "256KiB")]
    batch_size: ByteSize,
    /// How long a batch waits for more records
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "5ms")]
    linger: Duration,
    /// Write the whole input as one transaction
    #[arg(long)]
    atomic: bool,
    /// The id of the transaction; an unfinished one with this id is aborted [default: quorate-cli- and a random suffix]
    #[arg(long, value_name = "ID", requires = "atomic")]
    transactional_id: Option<TransactionalId>,
    /// Abort the transaction if it is still open this long after its first record
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "1m", requires = "atomic")]
    transaction_timeout: Duration,
}

impl ProduceArgs {
    fn parser(&self) -> Parser {
        let headers = self.header.clone();
        match self.format.unwrap_or(InputFormat::Lines) {
            InputFormat::Lines => Parser::Lines(LineParser {
                separator: self.key_separator.clone(),
                is_tombstone: self.tombstone,
                crlf: self.crlf,
                is_explicit: self.format.is_some() || self.raw || self.tombstone,
                headers,
                seen: Seen::default(),
            }),
            InputFormat::Json => Parser::Json { partition: self.partition, headers, has_json_values: self.json_values },
        }
    }
}

/// The bytes between key and value.
type Separator = Vec<u8>;

/// At least one byte, with escapes.
fn separator() -> impl TypedValueParser<Value = Separator> {
    NonEmptyStringValueParser::new().try_map(|text| format::separator(&text))
}

/// `KEY=VALUE`; without `=`, a header without a value.
fn header(text: &str) -> Result<Header, String> {
    let (key, value) = match text.split_once('=') {
        Some((key, value)) => (key, Some(Bytes::copy_from_slice(value.as_bytes()))),
        None => (text, None),
    };
    if key.is_empty() {
        return Err("expected KEY=VALUE".to_owned());
    }
    Ok(Header { key: key.to_owned(), value })
}

#[derive(Serialize)]
struct ProducedView {
    records: u64,
    bytes: u64,
    seconds: f64,
    last_offsets: std::collections::BTreeMap<u32, u64>,
    records_in_order: u64,
    records_unknown: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    transactional_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

pub(crate) async fn run(context: &Context, mut args: ProduceArgs) -> Result<(), Failure> {
    if args.linger >= context.timeout() {
        return Err(Failure::Usage(format!(
            "--linger is {}, but must be below the delivery timeout, {}, raise --timeout or lower --linger",
            humantime::format_duration(args.linger),
            humantime::format_duration(context.timeout())
        )));
    }
    args.format = InputFormat::select(args.format, args.json_values)?;
    if args.format == Some(InputFormat::Json) && args.key_separator.is_some() {
        let message = "--format json reads keys from the records and cannot be combined with --key-separator, omit one";
        return Err(Failure::Usage(message.to_owned()));
    }
    let input = Input::open(args.file.as_deref(), args.raw)?;
    if args.if_new || args.if_version.is_some() || args.if_last_offset.is_some() {
        return conditional::run(context, &args, input).await;
    }
    if args.atomic {
        return atomic::run(context, &args, input).await;
    }
    let client = context.connect().await?;
    let producer = build(context, &client, &args).await?;
    let began = Instant::now();
    let began_at = SystemTime::now();
    let (sender, mut acknowledged) = tracker::start();
    let mut records = Records::new(input, &args, producer.topic_options(), producer.record_bytes_max());
    let meter = Meter::start(context.format, acknowledged.progress());
    let mut is_interrupted = false;
    let fed = tokio::select! {
        biased;
        interrupted = interrupted() => {
            is_interrupted = true;
            interrupted.and(Err(Failure::message("interrupted")))
        }
        () = acknowledged.failed() => Ok(()),
        fed = feed(&mut records, &producer, &sender) => fed,
    };
    drop(sender);
    let context = context.renewed();
    let delivered = tokio::select! {
        biased;
        interrupted = interrupted_again(is_interrupted) => interrupted.and(Err(Failure::message("interrupted"))),
        // The tracker reports delivery errors, because it knows how many records were acknowledged before.
        delivered = context.within("delivering the last records", async {
            let _ = producer.close().await;
            acknowledged.all().await;
            Ok::<(), Failure>(())
        }) => delivered,
    };
    drop(meter);
    let summary = acknowledged.summary();
    let ended = fed.and(delivered);
    if ended.is_ok() && summary.failure.is_none() {
        records.parser.remarks().iter().for_each(|remark| warn(remark));
    }
    report(&context, &args.topic.topic, began, began_at, summary, ended)
}

/// After the first signal the command still waits for the outcome of the records; the second one ends that wait. A
/// signal that arrives right after the first is the same one, passed on by a parent process.
async fn interrupted_again(is_interrupted: bool) -> Result<(), Failure> {
    if !is_interrupted {
        interrupted().await?;
    }
    tokio::time::sleep(SIGNALS_APART).await;
    interrupted().await
}

async fn build(context: &Context, client: &Client, args: &ProduceArgs) -> Result<Producer, Failure> {
    let building = client
        .producer(&args.topic.topic)
        .partition(args.partition)
        .compression(args.compression)
        .batch_bytes(usize::try_from(args.batch_size.as_u64()).unwrap_or(usize::MAX))
        .linger(args.linger)
        .delivery_timeout(context.timeout())
        .stop_at_failure(true)
        .build();
    context.within("setting up the producer", building).await
}

/// Sends every record of the input. Stops at the first one that cannot be sent.
async fn feed(records: &mut Records, producer: &Producer, sender: &Sender) -> Result<(), Failure> {
    while let Some(parsed) = records.next().await? {
        let Some(slot) = sender.slot().await else { break };
        let bytes = payload_bytes(&parsed.record);
        let has_partition = parsed.partition.is_some();
        // If this future is dropped, the record was not sent.
        let delivery = producer.send(parsed).await.map_err(|error| match error {
            ProduceError::UnknownPartition { .. } if has_partition => {
                records.invalid(&format!("{error}, remove the partition field from the input or use --partition"))
            }
            error => records.rejected(error),
        })?;
        slot.track(delivery, bytes);
    }
    Ok(())
}

/// The size of a record's key and value.
fn payload_bytes(record: &Record) -> u64 {
    (record.key.as_ref().map_or(0, Bytes::len) + record.value.as_ref().map_or(0, Bytes::len)) as u64
}

fn report(
    context: &Context,
    topic: &TopicName,
    began: Instant,
    began_at: SystemTime,
    mut summary: Summary,
    ended: Result<(), Failure>,
) -> Result<(), Failure> {
    let ended = match summary.failure.take() {
        Some(failure) => Err(failure.into()),
        None => ended,
    };
    let acknowledged = summary.records_in_order;
    let besides = besides(topic, began_at, &summary);
    let partial = |failure| Failure::Partial { acknowledged, besides, source: Box::new(failure) };
    let view = ProducedView {
        records: summary.records,
        bytes: summary.bytes,
        seconds: began.elapsed().as_secs_f64(),
        last_offsets: summary.last_offsets,
        records_in_order: summary.records_in_order,
        records_unknown: summary.unknown,
        transactional_id: None,
        version: None,
    };
    let shown = match context.format {
        Format::Json => context.show(&view),
        Format::Table => {
            if ended.is_ok() {
                note(&view.text());
            }
            Ok(())
        }
    };
    match (ended, shown) {
        // A closed stdout does not hide a failure, and a failure to write to stdout still reports how much was
        // appended.
        (Err(failure), _) => Err(partial(failure)),
        (Ok(()), Err(failure)) if !failure.is_closed_pipe() => Err(partial(failure)),
        (Ok(()), shown) => shown,
    }
}

/// Text about records that may be in the topic after the first failure, and how to find them.
fn besides(topic: &TopicName, began_at: SystemTime, summary: &Summary) -> String {
    let mut text = String::new();
    if summary.records > summary.records_in_order {
        let behind = summary.records - summary.records_in_order;
        text = format!(", and {behind} after the first unacknowledged record");
    }
    if summary.unknown > 0 {
        let partition = summary.unknown_partition.map_or_else(String::new, |index| format!(" --partition {index}"));
        let acknowledged = summary.unknown_partition.and_then(|index| summary.last_offsets.get(&index));
        let from = match acknowledged {
            Some(last) => (last + 1).to_string(),
            None => format!("@{}", moment::write(began_at)),
        };
        text += &format!(
            "; up to {} more may have been appended, check with `quorate consume {topic}{partition} --from {from}`",
            summary.unknown
        );
    }
    text
}

impl View for ProducedView {
    fn text(&self) -> String {
        let rate = if self.seconds > 0.0 { self.bytes as f64 / 1e6 / self.seconds } else { 0.0 };
        let records = count(self.records, "record");
        let bytes = count(self.bytes, "byte");
        format!("{records}, {bytes} in {:.3} s ({rate:.1} MB/s)", self.seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_has_a_key_and_may_have_a_value() {
        let read = |text| header(text).map(|header| (header.key, header.value.map(|value| value.to_vec())));
        assert_eq!(read("source=a=b"), Ok(("source".to_owned(), Some(b"a=b".to_vec()))));
        assert_eq!(read("flag"), Ok(("flag".to_owned(), None)));
        assert_eq!(read("empty="), Ok(("empty".to_owned(), Some(Vec::new()))));
        assert!(read("=value").is_err() && read("").is_err());
    }
}
