//! The records API: append with `POST`, read with `GET`.
//!
//! * *Writing:* `append.rs` is the handler. `body.rs` buffers the body, `decode.rs` parses records from JSON, and
//!   `distribute.rs` appends them to their partitions. `advice.rs` explains how to split an oversized request.
//!   `expected_end.rs` parses the condition of an append. `transaction.rs` appends to several topics atomically.
//! * *Reading:* `get.rs` selects the response format: `page.rs`, `stream.rs` for NDJSON and events, or `socket.rs`.
//!   `position.rs`, `newest.rs` and `cursor.rs` resolve read positions, and `encode.rs` encodes records as JSON.
//!   `fetch.rs` decodes records within the memory budget.
//! * *Searching:* `search.rs` parses a search and continues it, and `scan.rs` reads one page of it. The console uses
//!   both.
//! * *Subscriptions:* `subscriber.rs` streams a topic. `tail.rs` reads new records once for all subscribers, `read.rs`
//!   reads existing ones, and `outage.rs` waits for partitions without a leader.
//! * `partition.rs`: the offsets of a partition, and single values, which `single.rs` looks up.
//! * `keys.rs`: the latest value, the records and the conditions of one key.
//! * `table.rs`: the current value of each key.

mod advice;
mod append;
mod arrivals;
mod body;
mod criteria;
mod cursor;
mod decode;
mod distribute;
mod encode;
mod expected_end;
mod fetch;
mod get;
mod keys;
mod newest;
mod outage;
mod page;
mod partition;
mod position;
mod read;
mod scan;
mod search;
mod single;
mod socket;
mod stream;
mod subscriber;
mod table;
mod tags;
mod tail;
mod transaction;

use axum::{
    http::header::CONTENT_TYPE,
    response::{IntoResponse, Response},
};
use serde::Serialize;
use utoipa_axum::{router::OpenApiRouter, routes};

pub(crate) use {
    arrivals::Arrivals,
    body::receive,
    criteria::Criteria,
    cursor::PARTITIONS_MAX,
    fetch::{Added, Fetch, FetchError, Memory, Sink},
    keys::last_record,
    newest::last_before,
    position::{Position, resolve, unknown_partition},
    read::{held_back, removed, unreadable},
    scan::RECORD_TIME,
    single::{Lookup, lookup},
    tail::Tails,
    transaction::SpareIds,
};

use crate::{Shared, problem::Problem};

pub(crate) fn routes() -> OpenApiRouter<Shared> {
    OpenApiRouter::new()
        .routes(routes!(append::append, get::get))
        .routes(routes!(partition::offsets))
        .routes(routes!(partition::value))
        .routes(routes!(keys::value))
        .routes(routes!(keys::append, keys::records))
        .routes(routes!(table::table))
        .routes(routes!(transaction::write))
}

/// Returns a JSON response that ends with a newline, for terminals.
fn json(value: &impl Serialize) -> Result<Response, Problem> {
    let mut text = serde_json::to_string(value).map_err(|error| Problem::internal(error.to_string()))?;
    text.push('\n');
    Ok(([(CONTENT_TYPE, "application/json")], text).into_response())
}
