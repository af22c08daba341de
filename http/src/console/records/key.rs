//! The current value of a key, above its history.

use std::time::Duration;

use bytes::Bytes;
use maud::{Markup, html};
use quorate::{TopicInfo, partition_of_key};

use super::{
    paths,
    value::{self, Form},
};
use crate::{
    caller::Caller,
    console::{display::when, text::text},
    records::last_record,
};

const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn current(caller: &Caller, topic: &TopicInfo, key: &Bytes) -> Markup {
    let last = tokio::time::timeout(caller.host.extended(TIMEOUT), last_record(caller, topic, key)).await;
    let partition = partition_of_key(key, topic.config.partitions);
    html! {
        section #current {
            h2 { "Current value" }
            @match last {
                Ok(Ok(Some((offset, record, _claim)))) => {
                    @let shown = record.value.as_ref().and_then(|bytes| value::show(bytes, Form::of(bytes), false));
                    p { "Record " a href=(paths::record(&topic.name, partition, offset)) { (partition) "@" (offset) } ", " (when(record.timestamp_ms)) }
                    @if record.value.is_none() { p { "The key is deleted: its last record is a tombstone." } }
                    @if let Some((shown, is_complete)) = shown { pre.value tabindex="0" { (shown) } @if !is_complete { p.muted { "The record's page has the rest." } } }
                },
                Ok(Ok(None)) => p { "The key has no record in its partition." },
                Ok(Err(problem)) => p.problem { (text(&problem.detail)) },
                Err(_) => p.note { "It cannot be read now: an open transaction holds it back, or the search takes too \
                     long." },
            }
        }
        h2 { "History" }
    }
}
