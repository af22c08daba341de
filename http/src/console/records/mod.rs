//! The records of a topic: the newest ones, those that a search finds, one of them, and a new one.
//!
//! * `line.rs` reads the search line, `plan.rs` decides what is looked at, `scan.rs` reads it within the time of a page, and `lane.rs`
//!   puts the records of several partitions into one order.
//! * `cursor.rs` is how far a search has come. It stands in the address of the next page, so the node keeps nothing in between.
//! * `row.rs` and `glimpse.rs` show a record on a line, `record.rs` and `value.rs` show all of it. `write.rs` appends one.

mod cursor;
mod glimpse;
mod json;
mod lane;
mod line;
mod list;
mod pace;
pub(super) mod paths;
mod plan;
mod record;
mod row;
mod scan;
mod value;
mod wanted;
mod write;

use axum::{Router, extract::DefaultBodyLimit, routing::get};

use crate::Shared;

pub(crate) use pace::Pace;
pub(super) use {
    cursor::Cursor,
    line::{Search, parse as parse_search},
    plan::{in_time, offsets},
    write::FORM_BYTES_MAX,
};

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/console/topics/{topic}", get(list::show))
        .route("/console/topics/{topic}/records/{partition}/{offset}", get(record::show))
        .route(
            "/console/topics/{topic}/write",
            get(write::show).post(write::show).layer(DefaultBodyLimit::max(FORM_BYTES_MAX)),
        )
}
