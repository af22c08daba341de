//! The form that creates a topic.

use axum::response::Response;
use maud::{Markup, html};
use quorate::{TopicConfig, TopicName, TopicOptions};
use quorate_views::size_limit_warning;

use super::{address, config, options};
use crate::{
    caller::Caller,
    console::{
        fields::Fields,
        layout::{self, Section},
        text::text,
    },
    problem::Problem,
};

const TITLE: &str = "Create a topic";

pub(in crate::console) async fn show(caller: Caller, fields: Fields) -> Response {
    let page = match defaults(&caller).await {
        Ok(defaults) if fields.is_posted => match create(&caller, &fields, &defaults).await {
            Ok(next) => Ok(layout::go_to(&next)),
            Err(why) => Ok(layout::page(&caller, Section::Topics, TITLE, form(&fields, &defaults, Some(&why)))),
        },
        Ok(defaults) => Ok(layout::page(&caller, Section::Topics, TITLE, form(&fields, &defaults, None))),
        Err(problem) => Err(problem),
    };
    layout::page_or_problem(&caller, Section::Topics, page)
}

/// Returns the default settings, with one replica on clusters of fewer than three nodes.
async fn defaults(caller: &Caller) -> Result<TopicConfig, Problem> {
    let info = caller.client.cluster_info().await?;
    let nodes = info.nodes.iter().filter(|node| node.leaving.is_none()).count();
    let config = TopicConfig::default();
    let replication_factor = if nodes < config.replication_factor as usize { 1 } else { config.replication_factor };
    Ok(TopicConfig { replication_factor, ..config })
}

/// Creates the topic, and returns the address of the page to show next.
async fn create(caller: &Caller, fields: &Fields, defaults: &TopicConfig) -> Result<String, String> {
    let name = TopicName::parse(fields.get("name")).map_err(|error| error.to_string())?;
    let changes = options::read(fields)?;
    let (config, options) = options::result(defaults, TopicOptions::EMPTY, &config::read(fields, defaults)?, &changes)?;
    // The settings show the warnings, and the retention limits that the topic has got instead of those in the form.
    let has_warnings = size_limit_warning(&name, &config, &options).is_some()
        || !options.contradictions(&name, &config, |name| changes.sets(name)).is_empty();
    let tab = if has_warnings || options.has_key_index() || options.is_tiered() || options.is_protected() {
        "/settings"
    } else {
        ""
    };
    caller.client.create_topic_with_options(&name, config, changes).await.map_err(|error| error.to_string())?;
    Ok(format!("{}{tab}", address(&name)))
}

fn form(fields: &Fields, defaults: &TopicConfig, problem: Option<&str>) -> Markup {
    html! {
        @if let Some(problem) = problem { p.problem role="alert" { (text(problem)) } }
        form.fields method="post" action="/console/new-topic" {
            label {
                span { "Name" }
                input name="name" value=(fields.raw("name").unwrap_or_default()) required autofocus
                    autocomplete="off" autocapitalize="off" spellcheck="false";
                small { "For example orders, or shop/orders to group a team's topics in a stream." }
            }
            (config::inputs(fields, defaults))
            (options::input(fields, TopicOptions::EMPTY))
            p.actions { button { "Create" } a href="/console/topics" { "Cancel" } }
        }
    }
}
