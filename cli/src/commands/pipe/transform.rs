//! Turns records into results with one run of the command.

use bytes::Bytes;
use quorate::{ConsumedRecord, Record};
use quorate_cluster_config::{Encoding, decode_text};
use quorate_views::{RecordView, quote_json_value};

use super::PipeArgs;
use super::command::{BatchError, Command, ErrorKind, Input};
use super::target::{NO_TIMESTAMP, Target, size};
use crate::commands::produce::{json, now_ms};
use crate::format::RecordFormat;

const LINES_MAX: usize = 1_000_000;

pub(super) struct Transform<'a> {
    pub(super) args: &'a PipeArgs,
    /// Without one, records are copied.
    pub(super) command: Option<Command<'a>>,
    pub(super) format: RecordFormat,
    pub(super) target: Target,
}

impl Transform<'_> {
    /// Returns true if the results have the keys of their records, or if the command can give them those.
    pub(super) fn keeps_keys(&self) -> bool {
        self.command.is_none() || self.is_paired() || !self.has_lines()
    }

    pub(super) async fn results(&self, records: &[&ConsumedRecord]) -> Result<Vec<Record>, BatchError> {
        let results = match &self.command {
            Some(command) if !records.iter().all(|consumed| self.is_copied(&consumed.record)) => {
                self.run(command, records).await?
            }
            _ => records.iter().map(|consumed| consumed.record.clone()).collect(),
        };
        results.iter().try_for_each(|result| self.target.check(result))?;
        Ok(results)
    }

    fn has_lines(&self) -> bool {
        matches!(self.format, RecordFormat::Text(_))
    }

    /// Returns true if each result belongs to a known record.
    fn is_paired(&self) -> bool {
        self.args.each || self.args.keep_keys
    }

    /// Returns true if a record bypasses the command. As an empty line, a tombstone would give its key a value.
    pub(super) fn is_copied(&self, record: &Record) -> bool {
        record.value.is_none() && self.is_paired() && self.has_lines()
    }

    async fn run(&self, command: &Command<'_>, records: &[&ConsumedRecord]) -> Result<Vec<Record>, BatchError> {
        let finished = command.run(&self.input(records)?).await?;
        let timestamp_ms = if self.is_paired() { NO_TIMESTAMP } else { now_ms() };
        let results =
            self.parse(finished.output, records.len(), timestamp_ms).map_err(|why| ErrorKind::Rejected.because(why))?;
        results.iter().try_for_each(|result| self.target.check_size(result))?;
        if !finished.has_read_all {
            let advice = match self.args.each {
                true => "the record is on its stdin",
                false => "read stdin to its end, or add --each to run the command once for each record",
            };
            let why = format!("{} exited without reading all of its input; {advice}", command.program.display());
            return Err(ErrorKind::Fatal.because(why));
        }
        match records {
            [only] if self.args.each => Ok(results.into_iter().map(|result| inherit(result, &only.record)).collect()),
            _ if self.args.keep_keys => self.pair(records, results),
            _ => Ok(results),
        }
    }

    /// Gives each record its line of the output.
    fn pair(&self, records: &[&ConsumedRecord], printed: Vec<Record>) -> Result<Vec<Record>, BatchError> {
        let sources = records.iter().map(|consumed| &consumed.record);
        let expected = sources.clone().filter(|source| !self.is_copied(source)).count();
        if printed.len() != expected {
            return Err(ErrorKind::Rejected.because(format!(
                "the command printed {} lines for {expected}, but --keep-keys needs one for each (--each allows any \
                 number)",
                printed.len()
            )));
        }
        let mut printed = printed.into_iter();
        let results = sources.filter_map(|source| match self.is_copied(source) {
            true => Some(source.clone()),
            false => Some(inherit(printed.next()?, source)),
        });
        Ok(results.collect())
    }

    fn input(&self, records: &[&ConsumedRecord]) -> Result<Input, BatchError> {
        let topic = &self.args.source.to_string();
        let mut input = Input::default();
        input.bytes.reserve(records.iter().map(|consumed| size(&consumed.record)).sum());
        for &&ConsumedRecord { partition, offset, ref record, .. } in records {
            if self.is_copied(record) {
                continue;
            }
            input.last_start = input.bytes.len();
            if !self.has_lines() {
                let written =
                    self.format.write(&RecordView { topic, partition, offset, record }, None, &mut input.bytes);
                written.map_err(|error| ErrorKind::Fatal.because(error.to_string()))?;
                continue;
            }
            let value = record.value.as_deref().unwrap_or_default();
            let line = value.strip_suffix(b"\n").unwrap_or(value);
            if !self.args.each && line.contains(&b'\n') {
                let why = format!("the value at offset {offset} has a line break, which needs --format json or --each");
                return Err(ErrorKind::Rejected.because(why));
            }
            input.bytes.extend_from_slice(line);
            input.bytes.push(b'\n');
        }
        Ok(input)
    }

    fn parse(&self, mut printed: Bytes, expected_count: usize, timestamp_ms: i64) -> Result<Vec<Record>, String> {
        if !self.has_lines() && Encoding::of(&printed, true).is_some_and(|encoding| encoding != Encoding::Unmarked) {
            printed = decode_text(&printed).map_err(|error| format!("the output is not text: {error}"))?.into();
        }
        let mut results = Vec::with_capacity(expected_count);
        for number in 1..=LINES_MAX {
            // It cannot fail, and is much faster than a search by bytes.
            let length = std::io::BufRead::skip_until(&mut &printed[..], b'\n').unwrap_or_default();
            let mut line = printed.split_to(length);
            line.truncate(length - usize::from(line.ends_with(b"\n")));
            if length > 0 && self.has_lines() {
                results.push(Record::new(line, timestamp_ms));
            } else if !line.trim_ascii().is_empty() {
                let line = if self.args.json_values { quote_json_value(line) } else { line };
                let parsed = json::record(&line, timestamp_ms);
                results.push(parsed.map_err(|why| format!("line {number} of the output: {why}"))?.record);
            }
            if printed.is_empty() {
                return Ok(results);
            }
        }
        Err(format!("the command printed more than {LINES_MAX} lines"))
    }
}

/// Gives a result the key, the headers and the timestamp of its record, unless it has its own.
fn inherit(mut result: Record, source: &Record) -> Record {
    result.key = result.key.or_else(|| source.key.clone());
    if result.headers.is_empty() {
        result.headers.clone_from(&source.headers);
    }
    if result.timestamp_ms == NO_TIMESTAMP {
        result.timestamp_ms = source.timestamp_ms;
    }
    result
}
