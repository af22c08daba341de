//! Console pages for records: listing, search, record details, and the form that writes a record.
//!
//! * `form.rs` renders the search form, `request.rs` reads it, and `search.rs` parses its search box. `plan.rs` selects
//!   the ranges to scan, `scan.rs` reads them within a page's time limit, `filter.rs` selects their records, and
//!   `lane.rs` merges the records of several partitions.
//! * `cursor.rs` holds the progress of a search. It is part of the next page's URL, so the node keeps no state.
//! * `row.rs` and `preview.rs` render a record as a table row, `record.rs` and `value.rs` render it in full, and
//!   `write.rs` appends one.
//! * `key.rs` shows the current value of a key.

mod cursor;
mod filter;
mod form;
mod hit;
mod json;
mod key;
mod lane;
mod list;
pub(super) mod paths;
mod plan;
mod preview;
mod record;
mod request;
mod row;
mod scan;
mod search;
mod throttle;
mod value;
mod write;

use axum::{Router, extract::DefaultBodyLimit, routing::get};

use crate::Shared;

pub(crate) use throttle::Throttle;
pub(super) use {
    cursor::Cursor,
    plan::{offset_in_time, offsets},
    search::{Search, parse as parse_search, time_kind, time_kind_select},
    write::FORM_BYTES_MAX,
};

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/console/topics/{topic}", get(list::show))
        .route("/console/topics/{topic}/filter", get(list::redirect))
        .route("/console/topics/{topic}/records/{partition}/{offset}", get(record::show))
        .route(
            "/console/topics/{topic}/write",
            get(write::show).post(write::show).layer(DefaultBodyLimit::max(FORM_BYTES_MAX)),
        )
}
