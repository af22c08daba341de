//! The last backup of a topic before its records are deleted. A failure never prevents the deletion.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::TopicId;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::ArchiveRequest;
use tokio::time::{Instant, sleep, timeout_at};

use super::{ArchiveService, archives, calls::CALL_TIMEOUT, own_archive, text};

/// The longest time that a request to delete topics waits for the backup.
const WAIT_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The pause before another point is requested, if an object is missing.
const REPAIR_PAUSE: Duration = Duration::from_secs(1);
/// Nothing waits if rounds have failed for this long.
const FAILING_AFTER: Duration = Duration::from_secs(60);

/// Returns the time until which a request to delete topics may wait for the backup.
#[must_use]
pub fn backup_deadline(deadline: Instant) -> Instant {
    Instant::now() + WAIT_MAX.min((deadline - Instant::now()) * 2 / 3)
}

impl ArchiveService {
    /// Waits for a point that can restore some topics. Returns false if they need one, and there is none in time.
    pub async fn back_up(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        topics: &[TopicId],
        scrubs: bool,
        deadline: Instant,
    ) -> bool {
        let is_current = joined.config.archive.url.is_none() || joined.refresh_metadata(CALL_TIMEOUT).await;
        let state = joined.metadata.state();
        let needs_point = |topic: &TopicId| {
            let options = state.topic_options(*topic);
            options.is_archived() && !options.is_protected() && state.restores().all(|row| row.topic != *topic)
        };
        let topics: Vec<_> = topics.iter().copied().filter(needs_point).collect();
        if state.archive().schedule.is_none() || topics.is_empty() {
            return is_current;
        }
        let point = Box::pin(async {
            loop {
                let time_ms = self.wait_for_point(joined, deadline).await?;
                let archive = own_archive(joined)?;
                let newest = archive.newest(|_| true, |point| point.is_whole).await.map_err(text)?;
                let point =
                    newest.filter(|point| point.time_ms >= time_ms).ok_or("this node does not see the new point")?;
                let scrub = scrubs.then(Default::default);
                match archives(joined).check_objects(&archive, point, |topic| topics.contains(&topic), scrub).await {
                    // This is the last chance to upload it again.
                    Err(error) if error.is_damage() => drop(self.report(joined, &error)),
                    checked => return checked.map_err(text),
                }
                sleep(REPAIR_PAUSE).await;
            }
        });
        let result = timeout_at(deadline, point).await.unwrap_or_else(|_| Err("timed out".to_owned()));
        result
            .inspect_err(|error| {
                tracing::warn!(?topics, error, "the backup may lack records that are about to be deleted")
            })
            .is_ok()
    }

    /// Requests a whole point and returns its time, unless the backup is failing.
    async fn wait_for_point(self: &Arc<Self>, joined: &Arc<JoinedNode>, deadline: Instant) -> Result<i64, String> {
        let mut status = self.ask_leader(joined, ArchiveRequest::Now, deadline).await?;
        // A new leader has no point yet, and the fault of its first round may have ended.
        let round = status.next_round;
        let is_old = status.point.as_ref().is_some_and(|point| point.age > FAILING_AFTER);
        if let Some(error) = status.error.take_if(|_| is_old) {
            return Err(error);
        }
        loop {
            if let Some(point) = status.point.filter(|point| point.round >= round) {
                return Ok(point.time_ms);
            }
            sleep(POLL_INTERVAL).await;
            status = self.ask_leader(joined, ArchiveRequest::Status, deadline).await?;
        }
    }
}
