//! Records: appended with `POST`, read with `GET`.
//!
//! * *Writing:* `append.rs` answers. `body.rs` reads a body into memory, `decode.rs` reads records from JSON, and `distribute.rs` appends
//!   them to their partitions.
//! * *Reading:* `get.rs` chooses between four ways to answer, which are `page.rs`, `stream.rs` for lines and events, and `socket.rs`.
//!   `position.rs`, `newest.rs` and `cursor.rs` know where to begin and to go on, `encode.rs` writes records as JSON.
//! * *Waiting:* `follower.rs` reads without an end. `tail.rs` reads new records once for all followers, `read.rs` reads old ones.
//!   `outage.rs` waits for partitions without a leader.
//! * `partition.rs`: the ends of a partition, and single values.

mod append;
mod body;
mod cursor;
mod decode;
mod distribute;
mod encode;
mod get;
mod newest;
mod outage;
mod page;
mod partition;
mod position;
mod read;
mod socket;
mod stream;
mod subscriber;
mod tail;

use axum::{
    http::header::CONTENT_TYPE,
    response::{IntoResponse, Response},
};
use serde::Serialize;
use utoipa_axum::{router::OpenApiRouter, routes};

pub(crate) use {
    body::receive,
    cursor::PARTITIONS_MAX,
    position::{Position, resolve, unknown_partition},
    read::records,
    tail::Tails,
};

use crate::{Shared, problem::Problem};

pub(crate) fn routes() -> OpenApiRouter<Shared> {
    OpenApiRouter::new()
        .routes(routes!(append::append, get::get))
        .routes(routes!(partition::offsets))
        .routes(routes!(partition::value))
}

/// An answer in JSON on a line of its own, as a terminal wants it.
fn json(value: &impl Serialize) -> Result<Response, Problem> {
    let mut text = serde_json::to_string(value).map_err(|error| Problem::internal(error.to_string()))?;
    text.push('\n');
    Ok(([(CONTENT_TYPE, "application/json")], text).into_response())
}
