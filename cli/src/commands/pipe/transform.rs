//! Turns a batch of records into results and dead letters.

use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate::{Client, ConsumedRecord, Record, TopicName, large_record_advice};
use quorate_cluster_config::{Encoding, decode_text};
use quorate_views::{Match, RecordFilter, RecordView, quote_json_value};

use super::PipeArgs;
use super::command::{self, BatchError, OUTPUT_BYTES_MAX};
use crate::commands::produce::{json, now_ms};
use crate::error::{Failure, warn};
use crate::format::RecordFormat;

const LINES_MAX: usize = 1_000_000;
/// The longest search for the failing records of one batch.
pub(super) const ISOLATION_TIME_MAX: Duration = Duration::from_secs(1_800);
/// The bytes that the encoding adds to a batch, to a large record, and to a header.
const BATCH_OVERHEAD: usize = 61;
const RECORD_OVERHEAD: usize = 11;
const HEADER_OVERHEAD: usize = 2;

/// A topic that a pipe writes.
pub(super) struct Target {
    pub(super) name: TopicName,
    pub(super) partitions: u32,
    record_bytes_max: usize,
    needs_keys: bool,
}

impl Target {
    pub(super) async fn find(client: &Client, name: &TopicName) -> Result<Self, Failure> {
        let topic = client.topic(name).await?;
        let options = client.topic_options(&topic).await?;
        let record_bytes_max = options
            .max_message_bytes()
            .map_or(quorate::record_bytes_max(&options), |bytes| (bytes as usize).saturating_sub(BATCH_OVERHEAD));
        Ok(Self {
            name: topic.name,
            partitions: topic.config.partitions,
            record_bytes_max,
            needs_keys: options.is_compacted(),
        })
    }

    fn dead_letter(
        &self,
        ConsumedRecord { topic, partition, offset, record, .. }: &ConsumedRecord,
        why: &str,
    ) -> Record {
        let source = format!("{topic}/{partition}@{offset}");
        let label = |mut record: Record, why: String| {
            record.key = record.key.or(self.needs_keys.then(|| source.clone().into()));
            record.with_header("quorate-source", source.clone()).with_header("quorate-error", why)
        };
        let whole = Some(label(record.clone(), why.to_owned())).filter(|letter| self.check(letter).is_ok());
        whole.unwrap_or_else(|| {
            label(Record::new("", record.timestamp_ms), format!("{why}; the record is too large to copy"))
        })
    }

    /// Rejects what would abort the transaction, while the record that has caused it is still known.
    fn check(&self, record: &Record) -> Result<(), BatchError> {
        Err(BatchError::Rejected(match record.key {
            None if self.needs_keys => format!(
                "a result has no key, which the compacted topic {} requires (--format json keeps keys)",
                self.name
            ),
            _ if size(record) > self.record_bytes_max => {
                format!(
                    "a result exceeds the {} bytes that topic {} allows ({})",
                    self.record_bytes_max,
                    self.name,
                    large_record_advice(self.record_bytes_max)
                )
            }
            _ => return Ok(()),
        }))
    }
}

/// Returns the approximate size of an encoded record.
fn size(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    RECORD_OVERHEAD
        + length(&record.key)
        + length(&record.value)
        + record.headers.iter().map(|header| HEADER_OVERHEAD + header.key.len() + length(&header.value)).sum::<usize>()
}

/// The results of one batch.
#[derive(Default)]
pub(super) struct Output {
    pub(super) partition: u32,
    pub(super) records_read: u64,
    pub(super) not_json: u64,
    pub(super) results: Vec<Record>,
    pub(super) dead_letters: Vec<Record>,
    /// The memory that both use.
    pub(super) bytes: usize,
}

pub(super) struct Transform<'a> {
    pub(super) args: &'a PipeArgs,
    pub(super) filter: Option<RecordFilter>,
    pub(super) format: RecordFormat,
    pub(super) target: Target,
    pub(super) dead_letters: Option<Target>,
}

impl Transform<'_> {
    /// Processes records of one partition. An error is the cause and the remedy.
    pub(super) async fn apply(&self, partition: u32, mut batch: Vec<ConsumedRecord>) -> Result<Output, String> {
        let mut output = Output { partition, records_read: batch.len() as u64, ..Output::default() };
        if let Some(filter) = &self.filter {
            batch.retain(|consumed| {
                let found = filter.check(&consumed.record);
                output.not_json += u64::from(found == Match::NotJson);
                found == Match::Yes
            });
        }
        let (mut parts, began) = (vec![&batch[..]], Instant::now());
        while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
            let results = match self.results(part).await {
                Err(BatchError::Killed(_)) if self.dead_letters.is_some() && part.len() == 1 => {
                    self.results(part).await
                }
                results => results,
            };
            match results {
                Ok(_) if output.bytes > 2 * OUTPUT_BYTES_MAX => {
                    return Err("the results are too large; lower --batch-records".to_owned());
                }
                Ok(results) => {
                    output.bytes += results.iter().map(|result| size_of::<Record>() + size(result)).sum::<usize>();
                    output.results.extend(results);
                }
                Err(BatchError::Fatal(why)) => return Err(why),
                Err(BatchError::Rejected(why) | BatchError::Killed(why)) => match (&self.dead_letters, part) {
                    (None, _) => {
                        return Err(format!("{why}; correct that and run the pipe again, or add --dead-letter TOPIC"));
                    }
                    (Some(topic), [only]) => {
                        output.bytes +=
                            size_of::<Record>() + size(output.dead_letters.push_mut(topic.dead_letter(only, &why)))
                    }
                    _ if began.elapsed() > ISOLATION_TIME_MAX => {
                        return Err(format!("{why}, for too many records; correct that, or lower --batch-records"));
                    }
                    _ => {
                        if part.len() == batch.len() {
                            warn(&format!(
                                "partition {partition} from offset {}: {why}; searching for the records that cause it",
                                part[0].offset
                            ));
                        }
                        parts.extend([&part[part.len() / 2..], &part[..part.len() / 2]]);
                    }
                },
            }
        }
        Ok(output)
    }

    async fn results(&self, records: &[ConsumedRecord]) -> Result<Vec<Record>, BatchError> {
        let results: Vec<Record> = match self.args.command.split_first() {
            None => records.iter().map(|consumed| consumed.record.clone()).collect(),
            Some((program, arguments)) => {
                let printed =
                    command::run(program, arguments, &self.input(records)?, self.args.command_timeout).await?;
                self.parse(printed, records.len()).map_err(BatchError::Rejected)?
            }
        };
        results.iter().try_for_each(|result| self.target.check(result))?;
        Ok(results)
    }

    fn has_lines(&self) -> bool {
        matches!(self.format, RecordFormat::Text(_))
    }

    fn input(&self, records: &[ConsumedRecord]) -> Result<Vec<u8>, BatchError> {
        let topic = &self.args.source.to_string();
        let mut input = Vec::with_capacity(records.iter().map(|consumed| size(&consumed.record)).sum());
        for &ConsumedRecord { partition, offset, ref record, .. } in records {
            if self.has_lines() && record.value.as_ref().is_some_and(|value| value.contains(&b'\n')) {
                return Err(BatchError::Rejected(format!(
                    "the value at offset {offset} has a line break, which needs --format json"
                )));
            }
            self.format
                .write(&RecordView { topic, partition, offset, record }, &mut input)
                .map_err(|error| BatchError::Fatal(error.to_string()))?;
        }
        Ok(input)
    }

    fn parse(&self, mut printed: Bytes, expected_count: usize) -> Result<Vec<Record>, String> {
        if !self.has_lines() && Encoding::of(&printed, true).is_some_and(|encoding| encoding != Encoding::Unmarked) {
            printed = decode_text(&printed).map_err(|error| format!("the output is not text: {error}"))?.into();
        }
        let (now_ms, mut results) = (now_ms(), Vec::with_capacity(expected_count));
        for number in 1..=LINES_MAX {
            // It cannot fail, and is much faster than a search by bytes.
            let length = std::io::BufRead::skip_until(&mut &printed[..], b'\n').unwrap_or_default();
            let mut line = printed.split_to(length);
            line.truncate(length - usize::from(line.ends_with(b"\n")));
            if length > 0 && self.has_lines() {
                results.push(Record::new(line, now_ms));
            } else if !line.trim_ascii().is_empty() {
                let line = if self.args.json_values { quote_json_value(line) } else { line };
                results.push(
                    json::record(&line, now_ms).map_err(|why| format!("line {number} of the output: {why}"))?.record,
                );
            }
            if printed.is_empty() {
                return Ok(results);
            }
        }
        Err(format!("the command printed more than {LINES_MAX} lines"))
    }
}
