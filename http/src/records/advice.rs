//! The advice for an append that is too large. A command is recommended only if it stores what the request would have.

use axum::http::{
    HeaderMap, StatusCode, Uri,
    header::{IF_MATCH, IF_NONE_MATCH},
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate::{
    TopicInfo,
    limits::{BATCH_BYTES_MAX, RECORD_BYTES_MAX},
};

use super::decode::Parsed;
use crate::{caller::Caller, problem::Problem, proxy};

/// The limits of a part: its size in MiB, its lines, and the copies of `?key` in bytes. Together they fit in a batch.
const PART_MIB: usize = 7;
const PART_LINES_MAX: usize = 10_000;
const PART_KEY_BYTES_MAX: usize = 512 << 10;
/// Upper bounds for the bytes that the encoding adds to a record, and to each of its headers.
const RECORD_FRAMING_MAX: usize = 40;
const HEADER_FRAMING_MAX: usize = 10;

const _: () = assert!((PART_MIB << 20) + PART_KEY_BYTES_MAX + PART_LINES_MAX * RECORD_FRAMING_MAX < BATCH_BYTES_MAX);

/// The characters to escape in a URL that is pasted into a shell.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'?')
    .remove(b'&')
    .remove(b'=')
    .remove(b'%')
    .remove(b':')
    .remove(b'+')
    .remove(b'-')
    .remove(b'.')
    .remove(b'_');

/// A request with one record per line.
pub(super) struct Upload<'a> {
    pub(super) caller: &'a Caller,
    pub(super) uri: &'a Uri,
    pub(super) headers: &'a HeaderMap,
    /// True if each line is a record in JSON, and false if it is a value.
    pub(super) is_json: bool,
    /// The size of `?key`, of which each record gets a copy.
    pub(super) key_bytes: usize,
}

impl Upload<'_> {
    /// Adds advice to the error for an oversized request. Other errors are unchanged.
    pub(super) async fn advise(&self, topic: &TopicInfo, mut problem: Problem) -> Problem {
        if problem.status != StatusCode::PAYLOAD_TOO_LARGE {
            return problem;
        }
        let Ok(options) = self.caller.client.topic_options(topic).await else { return problem };
        let advice = match options.max_message_bytes() {
            // A low limit rejects the command's parts. A high one accepts the pieces of a line that `split` has cut.
            Some(bytes) => {
                format!("send whole lines in several requests, each within the topic's max.message.bytes of {bytes}")
            }
            None => self.in_parts(),
        };
        problem.detail = format!("{}; {advice}", problem.detail);
        problem
    }

    /// Returns advice on how to send the same records in several requests.
    fn in_parts(&self) -> String {
        if [IF_MATCH.as_str(), IF_NONE_MATCH.as_str(), "idempotency-key"]
            .into_iter()
            .any(|name| self.headers.contains_key(name))
        {
            return "send the records in several requests, each with its own If-Match or Idempotency-Key".to_owned();
        }
        let lines = (PART_KEY_BYTES_MAX / self.key_bytes.max(1)).clamp(1, PART_LINES_MAX);
        let content_type = if self.is_json { " -H Content-Type:application/x-ndjson" } else { "" };
        let credentials = if self.caller.login.is_some() { ", add your credentials to curl" } else { "" };
        let url = self.url();
        // One `split` cannot limit both bytes and lines. Both stop at the first part that fails, and a redirect
        // counts as a failure.
        format!(
            "send the file in several requests, with GNU split: make sure that it is uncompressed and not \
             UTF-16{credentials}, and run split -C {PART_MIB}M --filter='split -l {lines} --filter=\"curl -sSL \
             --max-redirs 0 --fail-with-body{content_type} --data-binary @- \\\"{url}\\\"\"' FILE"
        )
    }

    fn url(&self) -> String {
        let address = self.uri.path_and_query().map_or("", |address| address.as_str());
        format!("{}{}", proxy::base_url(self.headers, &self.caller.visitor), utf8_percent_encode(address, ESCAPED))
    }
}

/// Returns true if the records may exceed a batch together, while each is within the limit for a record.
pub(super) fn do_parts_help(records: &[Parsed]) -> bool {
    let size = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let mut sizes = records.iter().map(|Parsed { record, .. }| {
        let headers = record.headers.iter();
        let headers = headers.map(|header| HEADER_FRAMING_MAX + header.key.len() + size(header.value.as_deref()));
        RECORD_FRAMING_MAX + size(record.key.as_deref()) + size(record.value.as_deref()) + headers.sum::<usize>()
    });
    sizes.clone().sum::<usize>() > BATCH_BYTES_MAX && sizes.all(|size| size <= RECORD_BYTES_MAX)
}
