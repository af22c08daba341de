//! Console pages for consumer groups: the list with lag, and each group with its members and partitions.
//!
//! * `lags.rs` and `trend.rs`: the lag of all groups, and its trend.
//! * `reset.rs`: offset reset, with a per-partition preview.

mod by_topic;
mod group;
mod lags;
mod list;
mod reset;
mod trend;

use axum::{Router, routing::get};
use quorate::Name;

use crate::{
    Shared,
    query::{group as named, group_segment},
};

pub(super) use by_topic::greatest_lags;
pub(crate) use lags::Lags;
pub(super) use list::furthest;

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/console/groups", get(list::show))
        .route("/console/topics/{topic}/groups", get(list::of_topic))
        .route("/console/groups/{group}", get(group::show))
        .route("/console/groups/{group}/delete", get(group::delete).post(group::delete))
        .route("/console/groups/{group}/reset", get(reset::show).post(reset::show))
}

/// Returns the base path of a group's pages.
fn address(group: &Name) -> String {
    format!("/console/groups/{}", group_segment(group))
}
