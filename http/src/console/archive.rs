//! The state of the archive, on the Overview page.

use std::time::Duration;

use maud::{Markup, html};
use quorate::{ArchiveRequest, ArchiveStatus};

use super::{
    display::{number, when},
    text::text,
};
use crate::caller::Caller;

/// The page does not wait longer for the metadata leader, because it is needed most when there is none.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Renders nothing if the user may not see the status, or if it is not available.
pub(super) async fn section(caller: &Caller) -> Markup {
    match tokio::time::timeout(TIMEOUT, caller.client.archive(ArchiveRequest::Status)).await {
        Ok(Ok(status)) => render(&status),
        _ => html! {},
    }
}

fn render(status: &ArchiveStatus) -> Markup {
    html! {
        section {
            h2 { "Backup" }
            @match (&status.schedule, &status.point) {
                (None, _) => p { "The archive is disabled, so the cluster has no backup. " code { "quorate archive enable" } " starts it." },
                (Some(_), None) => p { "The archive is enabled, but no whole point is confirmed yet." },
                (Some(_), Some(point)) => p {
                    "The backup is " (number(point.age.as_secs())) " s behind. Its newest point was written " (when(point.time_ms)) "."
                },
            }
            @if let Some(location) = status.location.as_ref().filter(|_| status.schedule.is_some()) { p.muted { (text(location)) } }
            @if let Some(error) = &status.error { p.note { "The last round has failed: " (text(error)) } }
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
        assert!(render(&ArchiveStatus::default()).0.contains("has no backup"));
        let status = ArchiveStatus {
            schedule: Some((TIMEOUT, TIMEOUT)),
            error: Some("<Code>".to_owned()),
            ..ArchiveStatus::default()
        };
        let page = render(&status).0;
        assert!(page.contains("no whole point") && page.contains("&lt;Code&gt;"), "{page}");
    }
}
