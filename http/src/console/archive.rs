//! The state of the archive, on the Overview page, and the Backup page, which adds the restorable times.

use std::time::Duration;

use axum::{Router, response::Response, routing::get};
use maud::{Markup, html};
use quorate::{ArchiveRequest, ArchiveStatus, RestorePeriod};

use super::{
    display::{lasting, number, when},
    layout::{self, Section},
    permissions::Rights,
    text::text,
};
use crate::{Shared, caller::Caller, problem::Problem};

/// The page does not wait longer for the metadata leader, because it is needed most when there is none.
const TIMEOUT: Duration = Duration::from_millis(500);

pub(super) fn routes() -> Router<Shared> {
    Router::new().route("/console/backup", get(show))
}

/// The page is not refreshed, because listing the points costs requests to the store.
async fn show(caller: Caller) -> Response {
    let page = async {
        let status = caller.client.archive(ArchiveRequest::Status).await?;
        let is_admin = Rights::of(&caller).await?.is_admin();
        let has_points = status.schedule.or(status.former_schedule).is_some();
        let periods = if has_points && is_admin { Some(caller.client.restore_periods(None).await) } else { None };
        let content = html! {
            (render(&status, "State"))
            @if has_points {
                section {
                    h2 { "Restorable times" }
                    @if let Some((interval, keep)) = status.schedule { p { "A point is written every " (lasting(interval)) " if anything has changed, and is kept for " (lasting(keep)) "." } }
                    @match periods {
                        Some(Ok(periods)) => (table(&periods)),
                        Some(Err(error)) => p.problem role="alert" { (text(&error.to_string())) },
                        None => p.note { "Only administrators can list the points." },
                    }
                }
            }
        };
        Ok::<_, Problem>(layout::page(&caller, Section::Backup, "Backup", content))
    };
    layout::page_or_problem(&caller, Section::Backup, page.await)
}

fn table(periods: &[RestorePeriod]) -> Markup {
    html! {
        @for damage in periods.iter().filter_map(|period| period.damage.as_ref()) { p.problem { (text(damage)) } }
        div.scroll tabindex="0" {
            table {
                caption { "Restorable times" }
                thead { tr { @for name in ["Topics", "From", "To", "Kind"] { th scope="col" { (name) } } th.n scope="col" { "Points" } } }
                tbody {
                    @for period in periods.iter().filter(|period| period.points > 0) {
                        tr {
                            th scope="row" {
                                @match &period.topic { Some((name, _)) => (name), None => "All" }
                                @if period.has_ended { " (deleted or opted out)" }
                            }
                            td { (when(period.first_ms)) }
                            td { (when(period.last_ms)) }
                            td {
                                @if period.damage.is_some() { span.state.bad { "damaged" } }
                                @else if period.is_whole { span.state.good { "whole" } }
                                @else { span.state.warn { "partial" } }
                            }
                            td.n { (number(period.points)) }
                        }
                    }
                }
            }
        }
        p.muted { "To restore a topic, run " code { "quorate topic restore TOPIC --to TIME --as NEW_NAME" } "." }
    }
}

/// Renders nothing if the user may not see the status, or if it is not available.
pub(super) async fn section(caller: &Caller) -> Markup {
    match tokio::time::timeout(caller.host.extended(TIMEOUT), caller.client.archive(ArchiveRequest::Status)).await {
        Ok(Ok(status)) => render(&status, "Backup"),
        _ => html! {},
    }
}

fn render(status: &ArchiveStatus, title: &str) -> Markup {
    html! {
        section {
            h2 { (title) }
            @match (&status.schedule, &status.point) {
                (None, _) => p { "The archive is disabled, so the cluster has no backup. " code { "quorate archive enable" } " starts it." },
                (Some(_), None) => p { "The archive is enabled, but no whole point is confirmed yet." },
                (Some(_), Some(point)) => p {
                    "The backup is " (number(point.age.as_secs())) " s behind. Its newest point was written " (when(point.time_ms)) "."
                },
            }
            @if let Some(location) = status.location.as_ref().filter(|_| status.schedule.is_some()) { p.muted { (text(location)) } }
            @if let Some(error) = &status.error { p.note { "The last round has failed: " (text(error)) } }
            @if let Some(damage) = &status.damage { p.problem { "The archive is damaged: " (text(damage)) } }
            @for (topic, available, all) in &status.restores {
                p { "Restoring " (text(&topic.to_string())) ": " (available) " of " (all) " partitions are available." }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_the_store_stays_text() {
        assert!(render(&ArchiveStatus::default(), "Backup").0.contains("has no backup"));
        let status = ArchiveStatus {
            schedule: Some((TIMEOUT, TIMEOUT)),
            error: Some("<Code>".to_owned()),
            ..ArchiveStatus::default()
        };
        let page = render(&status, "Backup").0;
        assert!(page.contains("no whole point") && page.contains("&lt;Code&gt;"), "{page}");
    }
}
