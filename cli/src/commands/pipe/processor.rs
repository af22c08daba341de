//! Accounts for each record of a batch: it is filtered out, transformed, or a dead letter.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate::{ConsumedRecord, Record};
use quorate_views::{Match, RecordFilter};

use super::command::{BatchError, ErrorKind, Input};
use super::counts::Counts;
use super::sizing::BatchSize;
use super::target::{Target, size};
use super::transform::Transform;
use crate::error::warn;
use crate::search::FieldCheck;

/// The time and the size of the results after which the finished part of a batch is committed.
const COMMIT_TIME: Duration = Duration::from_secs(1);
const COMMIT_BYTES: usize = 64 << 20;
/// The number of records of a batch that are tried to find out whether the command works at all.
pub(super) const SAMPLE_RECORDS: usize = 10;

/// The outcome for the first records of a batch.
#[derive(Default)]
pub(super) struct Output {
    pub(super) partition: u32,
    pub(super) counts: Counts,
    pub(super) results: Vec<Record>,
    pub(super) dead_letters: Vec<Record>,
    /// The memory that both use.
    pub(super) bytes: usize,
    /// Why the pipe must stop at the next record, and the remedy.
    pub(super) error: Option<String>,
}

pub(super) struct Processor<'a> {
    pub(super) transform: Transform<'a>,
    pub(super) dead_letters: Option<Target>,
    filter: RecordFilter,
    fields: FieldCheck,
    /// True if a tombstone passes the filter unless its key is excluded, so that the copy does not keep a deleted key.
    passes_tombstones: bool,
    size: BatchSize,
    /// False until the command has succeeded.
    is_trusted: bool,
    /// The number of records for which it has failed until then, in all batches.
    untrusted_failures: usize,
    /// The partition and the last offset of the latest sample.
    sampled: Option<(u32, u64)>,
    /// The same for the latest batch whose failure was reported.
    warned: Option<(u32, u64)>,
}

impl<'a> Processor<'a> {
    pub(super) fn new(
        transform: Transform<'a>,
        filter: RecordFilter,
        dead_letters: Option<Target>,
        is_source_compacted: bool,
    ) -> Self {
        let args = transform.args;
        Self {
            passes_tombstones: transform.keeps_keys() && (is_source_compacted || transform.target.is_compacted),
            size: BatchSize::new(if args.each { 1 } else { args.batch_records.get() }, args.command_timeout),
            is_trusted: transform.command.is_none() || args.keep_going,
            untrusted_failures: 0,
            sampled: None,
            warned: None,
            fields: FieldCheck::new(Some(&filter), None, args.follow),
            filter,
            transform,
            dead_letters,
        }
    }

    /// Processes records of one partition, until it is time to commit.
    pub(super) async fn process(&mut self, partition: u32, batch: &[ConsumedRecord]) -> Output {
        let began = Instant::now();
        let matches: Vec<Match> = batch.iter().map(|consumed| self.check(&consumed.record)).collect();
        self.fields.report_if_following();
        let selected = batch.iter().zip(&matches).filter(|(_, found)| **found == Match::Yes);
        let selected: Vec<&ConsumedRecord> = selected.map(|(consumed, _)| consumed).collect();
        let mut output = Output { partition, ..Output::default() };
        let mut left = &selected[..];
        while !left.is_empty() {
            match self.step(left, &mut output).await {
                Ok(done) => left = &left[done..],
                Err(why) => output.error = Some(why),
            }
            if output.error.is_some() || output.bytes > COMMIT_BYTES || began.elapsed() > COMMIT_TIME {
                break;
            }
        }
        let read = batch.partition_point(|consumed| left.first().is_none_or(|next| consumed.offset < next.offset));
        output.counts.records_read = read as u64;
        for found in &matches[..read] {
            output.counts.records_filtered += u64::from(*found != Match::Yes);
            output.counts.not_json += u64::from(*found == Match::NotJson);
        }
        output
    }

    fn check(&mut self, record: &Record) -> Match {
        self.fields.observe(record);
        match &record.key {
            Some(key) if self.passes_tombstones && record.value.is_none() => self.filter.check_key(key),
            _ => self.filter.check(record),
        }
    }

    /// Runs the command on the first records. Returns the number of those that are done, which is 0 if it must try
    /// fewer.
    async fn step(&mut self, left: &[&ConsumedRecord], output: &mut Output) -> Result<usize, String> {
        let part = &left[..self.size.next(output.partition, left.iter().map(|consumed| consumed.offset))];
        let error = match self.run(part).await {
            Ok(results) => {
                output.counts.records_transformed += part.len() as u64;
                output.counts.records_written += results.len() as u64;
                output.bytes += results.iter().map(memory).sum::<usize>();
                output.results.extend(results);
                return Ok(part.len());
            }
            Err(error) if error.kind == ErrorKind::Fatal => return Err(error.why),
            Err(error) => error,
        };
        let is_late = error.kind == ErrorKind::TimedOut;
        if is_late {
            self.size.note_timeout(part.len());
        } else if part.len() == 1 {
            self.size.restart();
        }
        let first = part[0].offset;
        if part.len() > 1 && (is_late || self.dead_letters.is_some()) {
            let last = part[part.len() - 1].offset;
            self.size.note_failure(output.partition, last);
            if self.warned.is_none_or(|(partition, warned)| partition != output.partition || warned < first) {
                self.warned = Some((output.partition, last));
                let next = if is_late { "trying smaller batches" } else { "searching for the records that cause it" };
                warn(&format!("partition {} from offset {first}: {}; {next}", output.partition, error.why));
            }
            return Ok(0);
        }
        if self.dead_letters.is_some() {
            self.require_working_command(left, &error).await?;
        }
        let Some(topic) = &self.dead_letters else {
            let place =
                if part.len() < left.len() && part.len() == 1 { format!(" at offset {first}") } else { String::new() };
            return Err(format!("{}{place}; {}", error.why, self.advice(&error, "or add --dead-letter TOPIC")));
        };
        output.bytes += memory(output.dead_letters.push_mut(topic.dead_letter(part[0], &error)));
        output.counts.dead_letters += 1;
        Ok(1)
    }

    async fn run(&mut self, part: &[&ConsumedRecord]) -> Result<Vec<Record>, BatchError> {
        let began = Instant::now();
        let mut results = match self.transform.results(part).await {
            Err(BatchError { kind: ErrorKind::Killed, .. }) if self.dead_letters.is_some() && part.len() == 1 => {
                self.transform.results(part).await
            }
            results => results,
        }?;
        self.size.note_success(part.len(), began.elapsed());
        self.is_trusted |= part.iter().any(|consumed| !self.transform.is_copied(&consumed.record));
        if self.passes_tombstones {
            results.extend(self.lost_tombstones(part, &results));
        }
        Ok(results)
    }

    /// Returns the tombstones that have passed the filter only to delete their key from the copy, if the results would
    /// leave that key with a value. The command may not expect them.
    fn lost_tombstones(&self, part: &[&ConsumedRecord], results: &[Record]) -> Vec<Record> {
        let is_exempt = |record: &Record| record.value.is_none() && self.filter.check(record) != Match::Yes;
        let sources = part.iter().map(|consumed| &consumed.record);
        if !sources.clone().any(is_exempt) {
            return Vec::new();
        }
        let last_results = last_by_key(results.iter());
        let is_lost = |key| last_results.get(key).is_some_and(|result| result.value.is_some());
        let lost = last_by_key(sources).into_iter().filter(|(key, source)| is_exempt(source) && is_lost(*key));
        lost.map(|(_, source)| source.clone()).collect()
    }

    /// Fails if the command, and not the first of these records, is the cause of its error. A misspelled script would
    /// otherwise turn a whole topic into dead letters.
    async fn require_working_command(&mut self, left: &[&ConsumedRecord], error: &BatchError) -> Result<(), String> {
        let first = left[0];
        let is_sampled =
            self.sampled.is_some_and(|(partition, last)| partition == first.partition && first.offset <= last);
        if self.is_trusted {
            return Ok(());
        }
        self.untrusted_failures += 1;
        let has_failed_often = self.untrusted_failures >= SAMPLE_RECORDS;
        if is_sampled && !has_failed_often {
            return Ok(());
        }
        self.sampled = Some((first.partition, left[left.len() - 1].offset));
        let candidates = Vec::from_iter(left.iter().filter(|consumed| !self.transform.is_copied(&consumed.record)));
        let count = candidates.len().min(SAMPLE_RECORDS);
        // The sample ends with the newest record, so a pipe that has stopped for invalid records continues after a
        // valid one.
        for number in (1..count).rev() {
            if self.run(&[candidates[number * (candidates.len() - 1) / (count - 1)]]).await.is_ok() {
                return Ok(());
            }
        }
        if has_failed_often || count == SAMPLE_RECORDS || count > 1 && self.fails_without_input(error).await {
            let advice = self.advice(error, "or add --keep-going if the records are invalid");
            return Err(format!("{}, and has failed for every record that was tried; {advice}", error.why));
        }
        warn(&format!("{}, and has failed for every record so far", error.why));
        Ok(())
    }

    async fn fails_without_input(&self, error: &BatchError) -> bool {
        let Some(command) = &self.transform.command else { return false };
        command.run(&Input::default()).await.is_err_and(|without_input| without_input == *error)
    }

    fn advice(&self, error: &BatchError, alternative: &str) -> String {
        let program = self.transform.command.as_ref().and_then(|command| Path::new(command.program).file_name());
        match error.kind == ErrorKind::Rejected && program.is_some_and(|name| name == "grep") {
            true => "grep exits with 1 if no line matches, so select records with --grep REGEX".to_owned(),
            false => format!("correct that and run the pipe again, {alternative}"),
        }
    }
}

fn memory(record: &Record) -> usize {
    size_of::<Record>() + size(record)
}

fn last_by_key<'r>(records: impl Iterator<Item = &'r Record>) -> BTreeMap<&'r [u8], &'r Record> {
    records.filter_map(|record| Some((record.key.as_deref()?, record))).collect()
}
