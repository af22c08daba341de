//! `quorate get`

use std::{ffi::OsString, os::unix::ffi::OsStrExt};

use clap::Args;
use serde::Serialize;

use super::consume::{RecordWriter, warn_of_scan};
use crate::args::TopicArg;
use crate::context::Context;
use crate::error::Failure;
use crate::format::RecordFormat;
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "\
The result reflects all records that were acknowledged before the command started. If the key has no record, or its \
last record is a tombstone, the exit code is 1. In a topic without --index-keys, the key's whole partition is read.

The formats are those of `quorate consume`. For a conditional append, get the version of the key before you read its records.

Examples:
  quorate get orders order-17
  quorate get orders order-17 --format '%o %v\\n'
  quorate get orders order-17 --key-version")]
pub(crate) struct GetArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// The key
    #[arg(value_name = "KEY")]
    key: OsString,
    /// Output format of the record [default: '%v\n'; with --output json: json]
    #[arg(long, value_name = "FORMAT|json|csv")]
    format: Option<RecordFormat>,
    /// Print the version for `quorate produce --if-version` instead, also that of a tombstone
    #[arg(long, conflicts_with = "format")]
    key_version: bool,
}

#[derive(Serialize)]
struct VersionView {
    version: String,
}

impl View for VersionView {
    fn text(&self) -> String {
        self.version.clone()
    }
}

pub(crate) async fn run(context: &Context, args: GetArgs) -> Result<(), Failure> {
    let topic = &args.topic.topic;
    let format = RecordFormat::select(context.format, args.format, RecordFormat::values())?;
    let client = context.connect().await?;
    // The index has the version even if the record is only in the archive.
    if args.key_version
        && let info = client.topic(topic).await?
        && client.topic_options(&info).await?.is_tiered()
    {
        let key = args.key.as_bytes();
        let timeline = client.timeline(&info).await?;
        let found = client
            .key(topic, key.to_vec())
            .read_raw(&info, quorate::KeyStream::END, 1, std::time::Duration::ZERO)
            .await?;
        if let Some(offset) = found.last_offset {
            let version = timeline.version(quorate::partition_of_key(key, info.config.partitions), offset);
            return context.show(&VersionView { version: version.to_string() });
        }
    }
    let history = client.key(topic, args.key.as_bytes().to_vec()).read_last().await?;
    if !history.is_indexed {
        warn_of_scan(&client.topic(topic).await?);
    }
    if let Some(version) = history.version().filter(|_| args.key_version) {
        return context.show(&VersionView { version: version.to_string() });
    }
    let Some(last) = history.records.last().filter(|last| last.record.value.is_some()) else {
        let why = history.last_offset().map_or_else(
            || "it has no record in its partition, check its spelling".to_owned(),
            |offset| format!("it was deleted at offset {offset}"),
        );
        return Err(Failure::message(format!("topic {topic} has no value for the key {}: {why}", args.key.display())));
    };
    let mut writer = RecordWriter::new(topic.to_string(), format, None, None)?;
    writer.write(last)?;
    writer.flush()
}
