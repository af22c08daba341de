//! The status of a mirror, on the tabs of its topic.

use std::time::Duration;

use maud::{Markup, html};
use quorate::{TopicInfo, TopicOptions};
use quorate_views::MirrorView;
use tokio::time::timeout;

use crate::{
    caller::Caller,
    console::{
        display::{count, lasting},
        text::text,
    },
};

/// The time to wait for the progress. The rest of the page must not depend on the mirror's coordinator.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of distinct problems that are shown.
const PROBLEMS_SHOWN_MAX: usize = 10;

/// Renders nothing unless the topic is a mirror.
pub(in crate::console) async fn section(caller: &Caller, topic: &TopicInfo, options: &TopicOptions) -> Markup {
    if !options.is_mirror() {
        return html! {};
    }
    let view = MirrorView::read(&caller.client, topic.id, &topic.name, options);
    let view = timeout(caller.host.extended(PROGRESS_TIMEOUT), view).await.ok().and_then(Result::ok);
    html! {
        section #mirror {
            p.note {
                "This topic is a read-only mirror. "
                code { "quorate mirror promote --from HOST:PORT TOPIC" } " makes it writable."
                @if options.follows_source_retention() { " Until then, its retention follows the source." }
            }
            @match view {
                Some(view) => (status(&view)),
                None => p.muted { "Its progress is unavailable." },
            }
        }
    }
}

fn status(view: &MirrorView) -> Markup {
    let sign = match view.state {
        "following" => "state good",
        "copying" => "state off",
        "stale" => "state warn",
        _ => "state bad",
    };
    let delay = view.delay_ms.map(Duration::from_millis);
    let problems = view.problems();
    html! {
        dl.facts {
            dt { "Mirror state" } dd { span class=(sign) { (view.state) } }
            dt { "Lag" } dd { (count(view.lag, "offset")) }
            dt { "Delay" } dd { (delay.map_or_else(|| "has not caught up yet".to_owned(), lasting)) }
        }
        @for (problem, partitions) in problems.iter().take(PROBLEMS_SHOWN_MAX) {
            p.problem {
                @match partitions[..] {
                    [only] => { "Partition " (only) },
                    _ => (count(partitions.len() as u64, "partition")),
                }
                ": " (text(problem))
            }
        }
        @if problems.len() > PROBLEMS_SHOWN_MAX { p.muted { code { "quorate mirror status" } " lists all problems." } }
    }
}

/// Lists the mirrors that are stale or stopped. Renders nothing if there are none, or if that is not known in time.
pub(in crate::console) async fn failing(caller: &Caller) -> Markup {
    let listing = MirrorView::list(&caller.client, |_| true);
    let listed = timeout(caller.host.extended(PROGRESS_TIMEOUT), listing).await.ok().and_then(Result::ok);
    let mut mirrors = listed.unwrap_or_default();
    mirrors.retain(|mirror| !mirror.problems().is_empty());
    html! {
        @for mirror in mirrors.iter().take(PROBLEMS_SHOWN_MAX) {
            p.problem {
                "The mirror "
                @if let Ok(name) = mirror.topic.parse() { a href=(super::address(&name)) { (text(&mirror.topic)) } }
                " is " (mirror.state) "."
            }
        }
        @if mirrors.len() > PROBLEMS_SHOWN_MAX { p.muted { code { "quorate mirror status" } " lists all mirrors." } }
    }
}
