//! The plan and the progress of a restore, for both topics and clusters.

use std::time::Duration;

use bytesize::ByteSize;
use quorate::{ArchiveRequest, Client, RestorePlan, TopicName};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{POLL_INTERVAL, QUIET_TIME, ask};
use crate::{
    context::Context,
    error::Failure,
    output::View,
    progress::{Display, Extent},
};

/// The interval between checks whether a restore fails.
const FAILURE_TIME: Duration = Duration::from_secs(5);

/// The result of a dry run.
#[derive(Serialize)]
pub(crate) struct PlanView {
    #[serde(flatten)]
    fields: Value,
    #[serde(skip)]
    text: String,
}

impl From<&RestorePlan> for PlanView {
    fn from(plan: &RestorePlan) -> Self {
        let topics = plan.topics.iter().filter(|(name, _)| !name.is_system());
        let topics: Vec<_> =
            topics.map(|(name, ends)| json!({ "name": name.to_string(), "end_offsets": ends })).collect();
        let fields = json!({
            "dry_run": true,
            "location": plan.location,
            "hash": plan.hash,
            "time_ms": plan.time_ms,
            "whole": plan.is_whole,
            "bytes": plan.bytes,
            "topics": topics,
            "warnings": plan.warnings,
        });
        Self { fields, text: plan.to_string() }
    }
}

impl View for PlanView {
    fn text(&self) -> String {
        self.text.clone()
    }
}

async fn show_progress(
    context: &Context,
    client: &Client,
    topic: Option<&TopicName>,
    wait: Duration,
) -> Result<(), Failure> {
    let began = Instant::now();
    let mut display = Display::new(context.format);
    loop {
        let status = ask(context, client, ArchiveRequest::Status).await?;
        let restores = status.restores.iter().filter(|(name, ..)| topic.is_none_or(|topic| name == topic));
        let counts = restores
            .map(|(_, available, all)| (*available, *all))
            .reduce(|(available_sum, all_sum), (available, all)| (available_sum + available, all_sum + all));
        let Some(left) = counts.map(|(available, all)| format!("{available} of {all} partitions are restored")) else {
            return Ok(());
        };
        if began.elapsed() >= wait {
            return Err(Failure::message(format!("stopped waiting: {left}, see `quorate archive status`")));
        }
        if began.elapsed() >= QUIET_TIME {
            // Older nodes do not count bytes.
            let (done, total) = client.restore_progress(topic).await.unwrap_or_default();
            let line = if total == 0 {
                left.clone()
            } else {
                format!("{left}, {} of {} downloaded", ByteSize(done), ByteSize(total))
            };
            display.update(
                &left,
                Extent { done, total },
                Some((line, json!({ "waiting": left, "bytes_done": done, "bytes_total": total }))),
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until one topic is restored, or all. Fails if a node keeps reporting that it cannot continue.
pub(crate) async fn wait_for_restores(
    context: &Context,
    client: &Client,
    topic: Option<&TopicName>,
    wait: Duration,
) -> Result<(), Failure> {
    let failure = async {
        let mut was_failing = false;
        loop {
            sleep(FAILURE_TIME).await;
            let mut conditions = client.conditions().await.unwrap_or_default().into_iter();
            match conditions.find(|found| found.stops_restore(topic)) {
                Some(found) if was_failing => {
                    return Failure::message(format!(
                        "the restore is not complete: {}; it continues once that is fixed, or delete the topic and \
                         restore another point",
                        found.message
                    ));
                }
                found => was_failing = found.is_some(),
            }
        }
    };
    tokio::select! { done = show_progress(context, client, topic, wait) => done, failure = failure => Err(failure), }
}
