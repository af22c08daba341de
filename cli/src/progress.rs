//! Shows the progress of the cluster's tasks: a progress bar on a terminal, otherwise text lines or JSON lines.
//!
//! The tasks continue even if no command is watching them.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use indicatif::{HumanDuration, ProgressBar, ProgressDrawTarget, ProgressStyle};
use quorate::{Client, ClusterInfo, Departure, PartitionIndex, Tasks, TopicId};
use quorate_cluster_config::visible;
use serde_json::{Value, json};

use crate::context::Context;
use crate::error::{Failure, note};
use crate::interrupt::interrupted;
use crate::output::{Format, count, readable_json};

/// The interval for polling the cluster's tasks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The shortest time between two progress lines if there is no terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(2);
/// The time that the cluster may be unresponsive before the wait fails. Node restarts take less.
const UNRESPONSIVE_MAX: Duration = Duration::from_secs(60);

/// The state in which following ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Followed {
    /// Whether the awaited state was reached.
    pub(crate) done: bool,
    /// Reassignments that completed or were rolled back during the wait.
    pub(crate) moved: usize,
    /// Reassignments still in progress at the end.
    pub(crate) left: usize,
}

/// Totals of all reassignments seen so far. One that is no longer listed counts as done.
#[derive(Debug, Default)]
struct Progress {
    seen: BTreeMap<(TopicId, PartitionIndex), (u64, u64)>,
    moved: usize,
    done_before: u64,
    left: usize,
}

impl Progress {
    fn take(&mut self, tasks: &Tasks) {
        let now: BTreeMap<_, _> = tasks
            .moves
            .iter()
            .map(|info| ((info.topic, info.partition), (info.bytes_done.min(info.bytes_total), info.bytes_total)))
            .collect();
        for (of, (_, total)) in &self.seen {
            if !now.contains_key(of) {
                self.moved += 1;
                self.done_before += total;
            }
        }
        self.left = now.len();
        self.seen = now;
    }

    /// The bytes copied so far, and the total.
    fn bytes(&self) -> (u64, u64) {
        let sum = |part: fn(&(u64, u64)) -> u64| self.seen.values().map(part).sum::<u64>();
        (self.done_before + sum(|(done, _)| *done), self.done_before + sum(|(_, total)| *total))
    }

    /// The expected time for the rest, at the speed so far.
    fn time_remaining(&self, began: Instant, done_at_first: u64) -> Option<Duration> {
        let (done, total) = self.bytes();
        let moved = done.checked_sub(done_at_first)?;
        let rest = total.checked_sub(done)?;
        (moved > 0).then(|| began.elapsed().mul_f64(rest as f64 / moved as f64))
    }
}

/// A message that names the nodes that a rebalance waits for.
fn waits_for(tasks: &Tasks) -> Option<String> {
    let nodes: Vec<String> = tasks.awaited.iter().map(ToString::to_string).collect();
    (tasks.moves.is_empty() && !nodes.is_empty()).then(|| {
        format!(
            "waiting for node {}: the rebalance resumes once it can store records; start it, or free its disk space; \
             only if it is permanently lost, run `quorate node remove N --dead`, after which it cannot rejoin with its \
             data",
            nodes.join(", ")
        )
    })
}

/// Returns the reason why the removal of a dead node cannot finish until the operator acts.
async fn blocked_removal(context: &Context, client: &Client, tasks: &Tasks) -> Option<String> {
    if !tasks.leaving.iter().any(|leaving| leaving.departure == Departure::Dead) {
        return None;
    }
    let conditions = context.renewed().within("fetching node conditions", client.conditions()).await.ok()?;
    let condition = conditions.into_iter().find(|condition| condition.kind == "removal_waits")?;
    Some(format!("node {}: {}", condition.node, condition.message))
}

/// The part of a task that is done, and all of it, in the same unit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Extent {
    pub(crate) done: u64,
    pub(crate) total: u64,
}

/// A progress indicator on stderr.
pub(crate) enum Display {
    Bar(ProgressBar),
    Lines { format: Format, last: Option<(Instant, String)> },
}

impl Display {
    pub(crate) fn new(format: Format) -> Self {
        if format == Format::Table && io::stderr().is_terminal() {
            let bar = ProgressBar::with_draw_target(Some(0), ProgressDrawTarget::stderr());
            // The template is a constant and valid.
            let style = ProgressStyle::with_template("{msg} [{bar:30}] {bytes} of {total_bytes}");
            bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()).progress_chars("=> "));
            return Self::Bar(bar);
        }
        Self::lines(format)
    }

    /// For progress that is not measured in bytes.
    pub(crate) fn lines(format: Format) -> Self {
        Self::Lines { format, last: None }
    }

    fn show(&mut self, progress: &Progress, left: Option<Duration>, waits: Option<String>) {
        let (done, total) = progress.bytes();
        let left = left.filter(|_| waits.is_none() || progress.left == 0);
        let replicas = format!("{} moving, {} done", count(progress.left as u64, "replica"), progress.moved);
        let json = json!({
            "replicas_left": progress.left,
            "replicas_done": progress.moved,
            "bytes_done": done,
            "bytes_total": total,
            "seconds_left": left.map(|left| left.as_secs()),
            "waiting": waits,
        });
        let has_line = progress.left > 0 || waits.is_some();
        let waits = waits.map(|waits| if progress.left > 0 { format!("{replicas}; {waits}") } else { waits });
        let left = left.filter(|_| progress.left > 0);
        let left = left.map(|left| format!(", {} left", HumanDuration(left))).unwrap_or_default();
        let line =
            waits.clone().unwrap_or_else(|| format!("{replicas}, {} of {}{left}", ByteSize(done), ByteSize(total)));
        let message = waits.unwrap_or_else(|| format!("{replicas}{left}"));
        self.update(&message, Extent { done, total }, has_line.then_some((line, json)));
    }

    /// Shows `message` and the bytes on the bar. Without a terminal, prints `line` as text or as JSON, if it is due.
    pub(crate) fn update(&mut self, message: &str, extent: Extent, line: Option<(String, Value)>) {
        match self {
            Self::Bar(bar) => {
                bar.set_message(visible(message, "").into_owned());
                bar.set_length(extent.total);
                bar.set_position(extent.done);
            }
            Self::Lines { format, last } => {
                let Some((text, json)) = line else { return };
                let line = if *format == Format::Json { readable_json(&json.to_string()) } else { text };
                let due = last.as_ref().is_none_or(|(at, before)| at.elapsed() >= LINE_INTERVAL && *before != line);
                if due {
                    note(&line);
                    *last = Some((Instant::now(), line));
                }
            }
        }
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        if let Self::Bar(bar) = self {
            bar.finish_and_clear();
        }
    }
}

/// Shows the progress of the cluster's tasks until `done` returns true, or for `wait`.
///
/// # Errors
/// If the cluster does not respond for a minute, or the user interrupts. The tasks continue in both cases.
pub(crate) async fn follow(
    context: &Context,
    client: &Client,
    wait: Duration,
    done: impl Fn(&Tasks, &ClusterInfo) -> bool,
) -> Result<Followed, Failure> {
    tokio::select! {
        followed = look(context, client, wait, done) => followed,
        interrupted = interrupted() => {
            interrupted?;
            Err(Failure::message(
                "interrupted; the operation continues in the background, watch it with `quorate cluster tasks --watch`",
            ))
        }
    }
}

async fn look(
    context: &Context,
    client: &Client,
    wait: Duration,
    done: impl Fn(&Tasks, &ClusterInfo) -> bool,
) -> Result<Followed, Failure> {
    let began = Instant::now();
    let mut heard = Instant::now();
    let mut progress = Progress::default();
    let mut done_at_first = None;
    let mut display = Display::new(context.format);
    loop {
        match ask(context, client).await {
            Ok((tasks, info)) => {
                heard = Instant::now();
                progress.take(&tasks);
                let (done_bytes, _) = progress.bytes();
                let done_at_first = *done_at_first.get_or_insert(done_bytes);
                let followed = Followed { done: done(&tasks, &info), moved: progress.moved, left: progress.left };
                if followed.done || began.elapsed() + POLL_INTERVAL >= wait {
                    return Ok(followed);
                }
                let waits = blocked_removal(context, client, &tasks).await.or_else(|| waits_for(&tasks));
                display.show(&progress, progress.time_remaining(began, done_at_first), waits);
            }
            Err(failure) if heard.elapsed() >= UNRESPONSIVE_MAX => return Err(failure),
            Err(_) => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn ask(context: &Context, client: &Client) -> Result<(Tasks, ClusterInfo), Failure> {
    let context = context.renewed();
    let tasks = context.within("fetching the tasks", client.tasks()).await?;
    let info = context.within("fetching the nodes", client.cluster_info()).await?;
    Ok((tasks, info))
}

/// Returns the error for a task that was still in progress when the wait timed out.
pub(crate) fn unfinished(what: &str, wait: Duration, followed: Followed) -> Failure {
    let left = if followed.left == 0 {
        String::new()
    } else {
        format!(" with {} still moving", count(followed.left as u64, "replica"))
    };
    Failure::message(format!(
        "{what} has not finished after {}{left}; it continues in the background, watch it with `quorate cluster tasks \
         --watch`",
        humantime::format_duration(wait)
    ))
}

#[cfg(test)]
mod tests {
    use quorate::{MoveInfo, MoveState, NodeId};

    use super::*;

    fn tasks(moves: &[(u32, u64, u64)]) -> Tasks {
        let info = |(partition, bytes_done, bytes_total): &(u32, u64, u64)| MoveInfo {
            topic: TopicId(1),
            name: "orders".parse().unwrap_or_else(|_| unreachable!("it is a name")),
            partition: *partition,
            state: MoveState::CatchingUp,
            to: Some(NodeId(4)),
            from: None,
            bytes_done: *bytes_done,
            bytes_total: *bytes_total,
        };
        Tasks { moves: moves.iter().map(info).collect(), ..Tasks::default() }
    }

    #[test]
    fn moves_that_are_over_count_as_done_and_new_ones_as_to_be_done() {
        let mut progress = Progress::default();
        progress.take(&tasks(&[(0, 10, 100), (1, 0, 50)]));
        assert_eq!((progress.bytes(), progress.moved, progress.left), ((10, 150), 0, 2));
        progress.take(&tasks(&[(0, 60, 100), (2, 0, 25)]));
        assert_eq!((progress.bytes(), progress.moved, progress.left), ((110, 175), 1, 2));
        progress.take(&tasks(&[]));
        assert_eq!((progress.bytes(), progress.moved, progress.left), ((175, 175), 3, 0));
    }

    #[test]
    fn the_rest_is_expected_at_the_rate_so_far() {
        let mut progress = Progress::default();
        progress.take(&tasks(&[(0, 50, 100)]));
        let began = Instant::now() - Duration::from_secs(10);
        let left = progress.time_remaining(began, 25).unwrap_or_default();
        assert!((Duration::from_secs(20)..Duration::from_secs(21)).contains(&left), "{left:?}");
        assert_eq!(progress.time_remaining(began, 50), None, "nothing is known yet");
    }

    #[test]
    fn it_is_said_who_is_waited_for() {
        let waiting = Tasks { evening: true, awaited: vec![NodeId(3)], ..Tasks::default() };
        assert!(waits_for(&waiting).is_some_and(|line| line.contains("node 3") && line.contains("--dead")));
        assert_eq!(waits_for(&Tasks::default()), None);
    }
}
