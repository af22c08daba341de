//! Console pages for topics: the list, and the tabs of each topic.

mod compaction;
mod config;
mod create;
mod list;
mod mirror;
mod options;
mod partitions;
mod policy;
mod settings;
mod state;
mod storage;

use axum::{
    Router,
    response::Response,
    routing::{get, post},
};
use maud::{Markup, html};
use quorate::TopicName;

use super::layout::{self, Section};
use crate::{Shared, caller::Caller, problem::Problem};

pub(super) use list::held;
pub(super) use mirror::{failing as failing_mirrors, section as mirror_section};
pub(super) use state::{ReplicaHealth, reason};

use state::Trouble;

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/console/topics", get(list::show))
        .route("/console/new-topic", get(create::show).post(create::show))
        .route("/console/topics/{topic}/partitions", get(partitions::show))
        .route("/console/topics/{topic}/partitions/{partition}/trim", get(partitions::trim).post(partitions::trim))
        .route("/console/topics/{topic}/compact", post(compaction::request))
        .route("/console/topics/{topic}/settings", get(settings::show).post(settings::show))
        .route("/console/topics/{topic}/delete", get(settings::delete).post(settings::delete))
}

/// The tabs of a topic's page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tab {
    Records,
    Partitions,
    Groups,
    Settings,
}

const TABS: [(Tab, &str, &str); 4] = [
    (Tab::Records, "Records", ""),
    (Tab::Partitions, "Partitions", "/partitions"),
    (Tab::Groups, "Groups", "/groups"),
    (Tab::Settings, "Settings", "/settings"),
];

/// A page about a topic.
pub(super) fn page(caller: &Caller, topic: &TopicName, tab: Tab, content: Markup) -> Response {
    let tabs = html! {
        nav.tabs aria-label="Topic" {
            @for (of, name, path) in TABS {
                a href=(format!("{}{path}", address(topic))) aria-current=[(of == tab).then_some("page")] { (name) }
            }
        }
        (content)
    };
    layout::page(caller, Section::Topics, &topic.to_string(), tabs)
}

/// Returns the base path of a topic's pages. `shop/orders` becomes `shop:orders`; names cannot contain a colon.
pub(super) fn address(topic: &TopicName) -> String {
    format!("/console/topics/{}", topic.to_string().replace('/', ":"))
}

/// Parses a topic name from a path.
pub(super) fn named(in_path: &str) -> Result<TopicName, Problem> {
    TopicName::parse(&in_path.replace(':', "/")).map_err(|error| Problem::malformed(error.to_string()))
}
