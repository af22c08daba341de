//! `quorate produce --if-new`, `--if-version` and `--if-last-offset`: appends the whole input if its key has not
//! changed.

use std::time::Instant;

use quorate::limits::BATCH_BYTES_MAX;

use super::input::Input;
use super::records::Records;
use super::{ProduceArgs, ProducedView, payload_bytes};
use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::output::{Format, View};

/// The least size of a record in a batch. It bounds the number of empty lines that are read.
const RECORD_BYTES_MIN: usize = 7;

pub(super) async fn run(context: &Context, args: &ProduceArgs, input: Input) -> Result<(), Failure> {
    let client = context.connect().await?;
    let topic = context.within("fetching the topic", client.topic(&args.topic.topic)).await?;
    let options = context.within("fetching the topic", client.topic_options(&topic)).await?;
    let mut input = Records::new(input, args, &options, quorate::record_bytes_max(&options));
    let mut records = Vec::new();
    let mut size = 0;
    while let Some(parsed) = input.next().await? {
        let headers =
            parsed.record.headers.iter().map(|of| of.key.len() + of.value.as_ref().map_or(0, |value| value.len()));
        size += RECORD_BYTES_MIN + payload_bytes(&parsed.record) as usize + headers.sum::<usize>();
        if size > BATCH_BYTES_MAX {
            let why = format!(
                "a conditional append is limited to {BATCH_BYTES_MAX} bytes, so nothing was appended, split the input"
            );
            return Err(input.invalid(&why));
        }
        records.push(parsed.record);
    }
    let timeline = context.within("fetching the topic", client.timeline(&topic)).await?;
    let began = Instant::now();
    let bytes = records.iter().map(payload_bytes).sum();
    let append = client.append(&topic.name).records(records);
    let appended = match args.if_version {
        Some(version) => append.if_version(version).await,
        None => append.if_last(args.if_last_offset).await,
    };
    let appended = appended.inspect_err(|error| {
        if !error.has_no_side_effects() {
            warn("the records may have been appended; a retry with the same condition cannot append them twice");
        }
    })?;
    input.parser.remarks().iter().for_each(|remark| warn(remark));
    let last_offset = appended.first_offset + appended.count - 1;
    let version = timeline.version(appended.partition, last_offset);
    let view = ProducedView {
        records: appended.count,
        bytes,
        seconds: began.elapsed().as_secs_f64(),
        last_offsets: [(appended.partition, last_offset)].into(),
        records_in_order: appended.count,
        records_unknown: 0,
        transactional_id: None,
        version: Some(version.to_string()),
    };
    if context.format == Format::Table {
        note(&match args.if_version {
            Some(_) => format!("{}; the version of the key is {version}", view.text()),
            None if version.history == 0 => format!("{}; the last offset of the key is {last_offset}", view.text()),
            None => format!("{} as version {version}; the last offset of the key is {last_offset}", view.text()),
        });
        return Ok(());
    }
    context.show(&view).map_err(|failure| match failure.is_closed_pipe() {
        true => failure,
        false => Failure::message(format!("{failure}; the records were appended")),
    })
}
