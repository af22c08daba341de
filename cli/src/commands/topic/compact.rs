//! `quorate topic compact`

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use quorate::{CompactionJob, TopicName};
use quorate_views::ErasureView;
use serde::Serialize;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};

use crate::args::TopicArg;
use crate::context::{Context, TIMEOUT_DEFAULT};
use crate::error::{Failure, warn};
use crate::interrupt::interrupted;
use crate::output::{View, count, nodes};
use crate::progress::{Display, Extent};

/// The default of `--timeout` with `--wait`.
const WAIT_DEFAULT: Duration = Duration::from_secs(3_600);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time for which passes may fail before the wait does. The leader retries several times within it.
const FAILING_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
#[command(after_help = "\
Requests a compaction pass over all records of a compacted topic, including those in the active segment. Records \
younger than min.compaction.lag.ms are kept. The passes run in the background, and `quorate topic describe` shows their \
progress.

With --wait, the command returns once the removed records are in no file of any node, including the journal. To erase \
a value, produce a tombstone in its key's partition, check with `quorate table TOPIC KEY` that the key is gone, and \
then run this command. The tombstone, which contains the key, stays for delete.retention.ms. Backups and \
freed disk blocks are not covered.

A node that is down may still have the records, so the command names it and waits for it. It fails after --timeout, or \
if a pass or the deletion of old files keeps failing for 30 seconds. The request remains in effect in both cases, and also after Ctrl-C.

Examples:
  quorate topic compact users
  echo alice | quorate produce users --tombstone && quorate topic compact users --wait --timeout 10m")]
pub(crate) struct CompactArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Wait until the removed records are in no file of any node
    #[arg(long)]
    wait: bool,
}

#[derive(Serialize)]
struct CompactedView {
    topic: String,
    /// True if the removed records are in no file of any node. Always false without `--wait`.
    done: bool,
    partitions: Vec<RequestView>,
}

/// The request to one partition.
#[derive(Serialize)]
struct RequestView {
    partition: u32,
    /// The end offset at the time of the request.
    end_offset: u64,
    /// The offset from which the records were too young to be compacted; known only with `--wait`.
    young_from: Option<u64>,
}

pub(crate) async fn run(context: &Context, args: CompactArgs) -> Result<(), Failure> {
    let name = &args.topic.topic;
    // A long wait consists of short requests, so that their errors appear as progress.
    let requests = if args.wait { context.with_timeout_max(TIMEOUT_DEFAULT) } else { context.clone() };
    let client = requests.connect().await?;
    let job = requests.within("requesting compaction", client.compact(name)).await?;
    let mut status = Vec::new();
    if args.wait {
        let context = context.with_timeout_default(WAIT_DEFAULT);
        status = tokio::select! {
            status = wait(&context, name, &job) => status?,
            interrupted = interrupted() => {
                return interrupted.and(Err(Failure::message(format!("interrupted; {}", continues(name)))));
            }
        };
    }
    let requests = job.tickets().iter().enumerate().map(|(at, (partition, ticket))| RequestView {
        partition: *partition,
        end_offset: ticket.end_offset,
        young_from: status.get(at).and_then(|view| view.young_from),
    });
    let view = CompactedView { topic: name.to_string(), done: args.wait, partitions: requests.collect() };
    let young: Vec<_> = view.partitions.iter().filter(|request| request.young_from.is_some()).collect();
    if let Some(RequestView { partition, young_from: Some(offset), .. }) = young.first() {
        warn(&format!(
            "records younger than min.compaction.lag.ms were not compacted in {}, such as those from offset {offset} \
             in partition {partition}; they and the values that they replace or delete are still stored, so run the \
             command again later, or lower that option",
            count(young.len() as u64, "partition")
        ));
    }
    context.show(&view)
}

fn continues(name: &TopicName) -> String {
    format!("compaction continues in the background, wait for it with `quorate topic compact {name} --wait`")
}

/// Shows the progress until all partitions are finished, and returns their state.
async fn wait(context: &Context, name: &TopicName, job: &CompactionJob) -> Result<Vec<ErasureView>, Failure> {
    let mut display = Display::new(context.format);
    let mut failing = Failing::default();
    let mut state = "the leaders have not responded".to_owned();
    let polling = async {
        loop {
            let mut views = Vec::new();
            match job.status().await {
                Ok(status) => {
                    views.extend(status.iter().map(|(partition, info)| ErasureView::new(*partition, info)));
                    if views.iter().all(|view| view.is_erased) {
                        return Ok(views);
                    }
                    if let Some(failure) = failing.check(&views, Instant::now()) {
                        return Err(Failure::message(format!(
                            "cannot compact topic {name}, {failure}; {}",
                            continues(name)
                        )));
                    }
                    state = describe(&views);
                }
                Err(error) if error.is_retryable() => state = error.to_string(),
                Err(error) => return Err(error.into()),
            }
            let passes = views.iter().filter_map(|view| view.compaction.pass);
            let read: u64 = passes.clone().map(|pass| pass.read_bytes).sum();
            let total: u64 = passes.map(|pass| pass.total_bytes).sum();
            let json = json!({ "waiting": state, "bytes_done": read, "bytes_total": total });
            let percent = (read * 100).checked_div(total).map(|percent| format!("; running passes at {percent}%"));
            let line = format!("{state}{}", percent.unwrap_or_default());
            display.update(&state, Extent { done: read, total }, Some((line, json)));
            sleep(POLL_INTERVAL).await;
        }
    };
    let polled = timeout_at(context.deadline(), polling).await;
    polled.unwrap_or_else(|_| {
        let timeout = humantime::format_duration(context.timeout());
        Err(Failure::message(format!("topic {name} is not finished after {timeout}: {state}; {}", continues(name))))
    })
}

/// Describes what an unfinished job waits for.
fn describe(views: &[ErasureView]) -> String {
    let named = |of: fn(&ErasureView) -> &Vec<u64>| {
        let ids: Vec<u64> = views.iter().flat_map(of).copied().collect::<BTreeSet<_>>().into_iter().collect();
        (!ids.is_empty()).then(|| nodes(&ids))
    };
    let compacted = views.iter().filter(|view| view.is_compacted).count();
    let mut parts = vec![format!("{compacted} of {} compacted", count(views.len() as u64, "partition"))];
    if let Some(down) = named(|view| &view.unreachable) {
        parts.push(format!("no response from {down}, where removed records may remain"));
    } else if let Some(pending) = named(|view| &view.pending).filter(|_| compacted == views.len()) {
        parts.push(format!("old files remain on {pending}"));
    }
    parts.extend(views.iter().find_map(failure));
    parts.join(", ")
}

fn failure(view: &ErasureView) -> Option<String> {
    let reason = view.compaction.failure.as_ref().filter(|_| !view.is_erased)?;
    let step = if view.is_compacted { "deleting the old files of" } else { "the pass in" };
    Some(format!("{step} partition {} has failed: {reason}", view.partition))
}

/// A detector of passes that keep failing.
#[derive(Default)]
struct Failing {
    since: Option<Instant>,
}

impl Failing {
    /// Returns the reason once failures have lasted for [`FAILING_MAX`]. A retry that is running may still succeed.
    fn check(&mut self, views: &[ErasureView], now: Instant) -> Option<String> {
        self.since = views.iter().find_map(failure).map(|_| self.since.unwrap_or(now));
        self.since.filter(|since| now - *since >= FAILING_MAX)?;
        views.iter().filter(|view| view.compaction.pass.is_none()).find_map(failure)
    }
}

impl View for CompactedView {
    fn text(&self) -> String {
        let topic = &self.topic;
        let partitions = count(self.partitions.len() as u64, "partition");
        if !self.done {
            return format!(
                "requested compaction of {partitions} of topic {topic}, see `quorate topic describe {topic}`"
            );
        }
        let has_young_records = self.partitions.iter().any(|request| request.young_from.is_some());
        let except = if has_young_records { ", except for recent records" } else { "" };
        format!("compacted {partitions} of topic {topic}{except}; the removed records are in no file of any node")
    }
}

#[cfg(test)]
mod tests {
    use quorate::{CompactionInfo, ErasureInfo, PassProgress};

    use super::*;

    fn views(failure: Option<&str>, pass: Option<PassProgress>) -> [ErasureView; 1] {
        let compaction = CompactionInfo { failure: failure.map(str::to_owned), pass, ..CompactionInfo::default() };
        let info = ErasureInfo {
            compaction,
            is_compacted: false,
            young_from: None,
            pending: Vec::new(),
            unreachable: Vec::new(),
        };
        [ErasureView::new(2, &info)]
    }

    #[test]
    fn only_a_lasting_failure_without_a_running_retry_ends_the_wait() {
        let mut failing = Failing::default();
        let start = Instant::now();
        let failed = views(Some("disk full"), None);
        assert_eq!(failing.check(&failed, start), None);
        assert_eq!(failing.check(&views(None, None), start + FAILING_MAX), None);
        assert_eq!(failing.check(&failed, start + FAILING_MAX), None, "a success restarts the time");
        let late = start + 2 * FAILING_MAX;
        let retrying = views(Some("disk full"), Some(PassProgress::default()));
        assert_eq!(failing.check(&retrying, late), None);
        assert_eq!(failing.check(&failed, late).as_deref(), Some("the pass in partition 2 has failed: disk full"));
        assert_eq!(describe(&failed), "0 of 1 partition compacted, the pass in partition 2 has failed: disk full");
        let mut blocked = failed;
        blocked[0].is_compacted = true;
        blocked[0].is_erased = false;
        assert!(failing.check(&blocked, late).is_some_and(|reason| reason.starts_with("deleting the old files")));
    }
}
