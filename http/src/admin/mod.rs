//! The admin API for topics, partitions, groups, nodes and the cluster. It mirrors the `quorate` commands and their
//! JSON output.
//!
//! * `start.rs`: the getting-started text at `/`. `session.rs`: browser sessions.
//! * `topics.rs`, `settings.rs`: topics and their settings. `partitions.rs`: trimming and recovery.
//! * `compaction.rs`: the state of compaction, and requested passes. `mirrors.rs`: the status of mirrors.
//! * `archive.rs`: the backup, and the sizes of tiered topics. `transactions.rs`: open transactions.
//! * `groups.rs`, `offsets.rs`, `lag.rs`: consumer groups, their offsets and their lag.
//! * `nodes.rs`, `cluster.rs`: nodes and the cluster.
//! * `path_params.rs`: path parameters. `fields.rs`: request bodies. `page.rs`: pagination.

mod archive;
mod cluster;
mod compaction;
mod fields;
mod groups;
mod lag;
mod mirrors;
mod nodes;
mod offsets;
mod options;
mod page;
mod partitions;
mod path_params;
mod session;
mod settings;
mod start;
mod topics;
mod transactions;

use axum::{
    http::header::{CACHE_CONTROL, CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use quorate_views::readable_json;
use serde::Serialize;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{Shared, problem::Problem};

pub(crate) fn routes() -> OpenApiRouter<Shared> {
    OpenApiRouter::new()
        .routes(routes!(start::start))
        .routes(routes!(session::begin, session::end))
        .routes(routes!(topics::list))
        .routes(routes!(topics::get, topics::put, topics::patch, topics::delete))
        .routes(routes!(partitions::outlook))
        .routes(routes!(partitions::trim))
        .routes(routes!(partitions::recover))
        .routes(routes!(compaction::compaction))
        .routes(routes!(compaction::compact))
        .routes(routes!(mirrors::list))
        .routes(routes!(archive::status))
        .routes(routes!(archive::points))
        .routes(routes!(archive::storage))
        .routes(routes!(transactions::list))
        .routes(routes!(transactions::of_topic))
        .routes(routes!(groups::list))
        .routes(routes!(groups::get, groups::delete))
        .routes(routes!(offsets::put, offsets::delete))
        .routes(routes!(cluster::info))
        .routes(routes!(cluster::health))
        .routes(routes!(cluster::tasks))
        .routes(routes!(cluster::rebalance, cluster::cancel))
        .routes(routes!(nodes::list, nodes::add))
        .routes(routes!(nodes::remove))
        .routes(routes!(nodes::drain))
        .routes(routes!(nodes::undrain))
}

/// A one-line JSON response. It may contain untrusted text, so terminal control characters are escaped.
#[derive(Clone, Debug)]
struct Line<T>(T);

impl<T: Serialize> IntoResponse for Line<T> {
    fn into_response(self) -> Response {
        match serde_json::to_string(&self.0) {
            Ok(text) => {
                let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-store")];
                (headers, format!("{}\n", readable_json(&text))).into_response()
            }
            Err(error) => Problem::internal(error.to_string()).into_response(),
        }
    }
}
