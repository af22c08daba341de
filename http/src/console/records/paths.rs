//! URL paths of records and searches.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate::TopicName;

use crate::console::topics::address;

/// The page of a record.
pub(in crate::console) fn record(topic: &TopicName, partition: u32, offset: u64) -> String {
    format!("{}/records/{partition}/{offset}", address(topic))
}

/// Returns the download path of a record's raw value.
pub(super) fn value(topic: &TopicName, partition: u32, offset: u64) -> String {
    format!("{}/partitions/{partition}/records/{offset}", api(topic))
}

/// Returns the topic's path in the HTTP API.
pub(super) fn api(topic: &TopicName) -> String {
    address(topic).replacen("/console/", "/v1/", 1)
}

/// The records that a search finds.
pub(in crate::console) fn search(topic: &TopicName, line: &str) -> String {
    format!("{}?q={}", address(topic), utf8_percent_encode(line, NON_ALPHANUMERIC))
}
