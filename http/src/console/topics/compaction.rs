//! The state of compaction on the Partitions tab, and the action that requests a pass.

use std::time::Duration;

use axum::{extract::Path, response::Response};
use maud::{Markup, html};
use quorate::{CompactionInfo, Error, PartitionIndex, TopicInfo};
use tokio::time::timeout;

use super::{address, named, policy};
use crate::{
    caller::Caller,
    console::{
        display::{number, size, when},
        layout::{self, Section, action_button},
        pager::Part,
        text::text,
    },
    problem::Problem,
};

/// The timeout of the query, which would otherwise wait for partitions without a leader.
const ANSWER_TIME: Duration = Duration::from_secs(3);

/// Renders the section about compaction, which is empty unless the topic is compacted.
pub(super) async fn section(
    caller: &Caller,
    topic: &TopicInfo,
    part: Part,
    may_manage: bool,
) -> Result<Markup, Problem> {
    let options = caller.client.topic_options(topic).await?;
    let Some(compaction) = options.compaction() else { return Ok(html! {}) };
    let states = timeout(caller.host.extended(ANSWER_TIME), caller.client.compaction(&topic.name)).await;
    Ok(html! {
        section {
            div.title {
                h2 { "Compaction" }
                @if may_manage { (action_button(&format!("{}/compact", address(&topic.name)), "Compact now")) }
            }
            div #compaction data-live {
                dl.facts {
                    dt { "Cleanup policy" } dd { (policy::label(&options)) }
                    dt { "Pass due at" } dd { "a dirty ratio of " (percent(compaction.dirty_ratio)) }
                }
                @match states {
                    Ok(Ok(states)) => (table(part.rows(&states))),
                    Ok(Err(error)) => p.problem { (text(&error.to_string())) },
                    Err(_) => p.problem { "The state of compaction is unknown, because not all partition leaders have \
                         responded." },
                }
            }
        }
    })
}

fn table(states: &[(PartitionIndex, Result<CompactionInfo, Error>)]) -> Markup {
    html! {
        div.scroll tabindex="0" {
            table {
                caption { "Compaction" }
                thead {
                    tr {
                        th scope="col" { "Partition" }
                        th scope="col" { "State" }
                        th.n scope="col" { "Dirty ratio" }
                        th.n scope="col" { "Not compacted" }
                        th.n scope="col" { "Compacted to offset" }
                        th scope="col" { "Last pass" }
                    }
                }
                tbody {
                    @for (partition, info) in states {
                        tr #(format!("compaction-{partition}")) {
                            th scope="row" { (partition) }
                            @match info {
                                Ok(info) => {
                                    td.text { (state(info)) }
                                    td.n { (percent(info.dirty_ratio())) }
                                    td.n { (size(info.dirty_bytes)) }
                                    td.n { (number(info.clean_to)) }
                                    td.when { @match info.last_pass_ms { Some(ms) => (when(ms)), None => "never" } }
                                },
                                Err(error) => {
                                    td.text { span.state.warn { "unknown" } div.muted { (text(&error.to_string())) } }
                                    td.n { "–" } td.n { "–" } td.n { "–" } td { "–" }
                                },
                            }
                        }
                    }
                }
            }
        }
    }
}

fn state(info: &CompactionInfo) -> Markup {
    html! {
        @if info.failure.is_some() { span.state.bad { "failed" } }
        @else if info.is_overdue { span.state.warn { "overdue" } }
        @else if info.pass.is_some() { span.state.off { "running" } }
        @else if info.is_due { span.state.off { "due" } }
        @else { span.state.good { "idle" } }
        @if let Some(pass) = info.pass {
            " " progress max=(pass.total_bytes.max(1)) value=(pass.read_bytes) aria-label="Progress of the pass" {}
            " " (size(pass.read_bytes)) " of " (size(pass.total_bytes))
        }
        @if let Some(failure) = &info.failure { div.muted { "The pass is retried. Cause: " (text(failure)) } }
    }
}

fn percent(ratio: f64) -> String {
    format!("{:.0}\u{a0}%", 100.0 * ratio)
}

/// Requests a pass. It needs no confirmation, because it removes only what the policy removes anyway.
pub(super) async fn request(caller: Caller, Path(topic): Path<String>) -> Response {
    let page = async {
        let topic = named(&topic)?;
        caller.client.compact(&topic).await?;
        Ok(layout::go_to(&format!("{}/partitions#compaction", address(&topic))))
    };
    layout::page_or_problem(&caller, Section::Topics, page.await)
}

#[cfg(test)]
mod tests {
    use quorate::PassProgress;

    use super::*;

    #[test]
    fn a_failure_is_shown_as_text_beside_the_progress_of_the_retry() {
        let pass = Some(PassProgress { read_bytes: 1 << 20, total_bytes: 4 << 20 });
        let running = CompactionInfo { pass, is_due: true, ..CompactionInfo::default() };
        assert!(state(&running).into_string().contains(">running<"));
        let shown = state(&CompactionInfo { failure: Some("<disk> is full".to_owned()), ..running }).into_string();
        for part in [">failed<", "1.0 MiB of 4.0 MiB", "&lt;disk&gt; is full"] {
            assert!(shown.contains(part), "{part} is missing in {shown}");
        }
    }
}
