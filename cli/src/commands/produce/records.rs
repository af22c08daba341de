//! Turns the input into records, line by line.

use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use quorate::{ProducerRecord, TopicOptions, large_record_advice};

use super::ProduceArgs;
use super::input::Input;
use super::parser::Parser;
use crate::error::Failure;
use crate::lines::LineSplitter;

/// The records of an input.
pub(super) struct Records {
    input: Input,
    lines: LineSplitter,
    pub(super) parser: Parser,
    /// The key of all records.
    key: Option<Bytes>,
    record_bytes_max: usize,
    /// True if a key decides the partition, whichever one the input names.
    places_by_key: bool,
    is_ended: bool,
}

impl Records {
    pub(super) fn new(input: Input, args: &ProduceArgs, options: &TopicOptions, record_bytes_max: usize) -> Self {
        let places_by_key = options.has_key_index() && args.partition.is_none();
        let parser = args.parser();
        let key = args.key.as_ref().map(|key| Bytes::copy_from_slice(key.as_bytes()));
        let lines = LineSplitter::new(parser.line_bytes_max(record_bytes_max));
        Self { input, lines, parser, key, record_bytes_max, places_by_key, is_ended: false }
    }

    /// Returns the next record, or `None` at the end of the input.
    pub(super) async fn next(&mut self) -> Result<Option<ProducerRecord>, Failure> {
        while !self.is_ended {
            let mut line = self.lines.next_line().map_err(|refused| {
                Failure::message(format!(
                    "line {} of {} exceeds the maximum record size of {} bytes; {}",
                    refused.number,
                    self.input.name(),
                    self.record_bytes_max,
                    large_record_advice(self.record_bytes_max)
                ))
            })?;
            if line.is_none() {
                match self.input.next().await? {
                    Some(chunk) => self.lines.push(chunk),
                    None => {
                        line = self.lines.finish();
                        self.is_ended = true;
                    }
                }
            }
            match line.map_or(Ok(None), |line| self.parser.record(line)) {
                Ok(None) => {}
                Ok(Some(mut parsed)) => {
                    if let Some(key) = &self.key
                        && parsed.record.key.get_or_insert_with(|| key.clone()) != key
                    {
                        return Err(self.invalid("the record has another key than --key, remove one of them"));
                    }
                    parsed.partition.take_if(|_| self.places_by_key && parsed.record.key.is_some());
                    return Ok(Some(parsed));
                }
                Err(why) => {
                    return Err(
                        self.invalid(&format!("{why}, correct the line or omit --format json and --json-values"))
                    );
                }
            }
        }
        Ok(None)
    }

    /// Returns the failure for a mistake in the last line.
    pub(super) fn invalid(&self, why: &str) -> Failure {
        Failure::message(format!("line {} of {}: {why}", self.lines.lines(), self.input.name()))
    }

    /// Returns the failure for a last line that could not be sent.
    pub(super) fn rejected(&self, error: quorate::ProduceError) -> Failure {
        Failure::Line { number: self.lines.lines(), input: self.input.name().to_owned(), source: Box::new(error) }
    }
}
