//! `quorate archive …`

pub(crate) mod offline;
mod points;
mod restores;

use std::time::Duration;

use bytesize::ByteSize;
use clap::{Args, Subcommand};
use quorate::{ArchiveRequest, ArchiveStatus, ArchiveVerification, Client};
use quorate_cluster_config::{moment, visible};
use quorate_views::ArchiveView;
use serde::Serialize;
use serde_json::json;

use crate::args;
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::output::{View, count, fields, milliseconds, or_dash};
use crate::progress::{Display, Extent};
pub(crate) use restores::{PlanView, wait_for_restores};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time before a command shows its progress.
const QUIET_TIME: Duration = Duration::from_secs(2);
/// The default of `--timeout` for commands that search the archive.
pub(crate) const SEARCH_TIMEOUT: Duration = Duration::from_secs(120);
const INTERVAL_DEFAULT: Duration = Duration::from_secs(10);
const DAY_MS: u64 = 86_400_000;
const KEEP_DEFAULT: Duration = Duration::from_millis(7 * DAY_MS);

#[derive(Debug, Subcommand)]
pub(crate) enum ArchiveCommand {
    /// Start the continuous backup to the nodes' archive.url, or change its schedule
    #[command(after_help = "Examples:\n  quorate archive enable\n  quorate archive enable --interval 1min --keep 30d")]
    Enable {
        /// The time between two points [default: 10s, or the current interval]
        #[arg(long, value_name = "DURATION", value_parser = args::duration)]
        interval: Option<Duration>,
        /// How far back a restore can go [default: 7d, or the current keep time]
        #[arg(long, value_name = "DURATION", value_parser = args::duration)]
        keep: Option<Duration>,
    },
    /// Stop the backup; the archive keeps its objects
    #[command(after_help = "Example:\n  quorate archive disable")]
    Disable,
    /// Show the age of the newest point, errors, and restores in progress
    #[command(after_help = "Example:\n  quorate archive status --output json | jq .point.age_ms")]
    Status,
    /// Show the times that can be restored, for the cluster or for one topic
    Points(points::PointsArgs),
    /// Wait until a whole point has all records that are acknowledged now
    #[command(after_help = "Example:\n  quorate archive now --output json | jq -r .point.hash")]
    Now(WaitArg),
    /// Check all objects and the hash chain; the exit code is 1 if there is a problem
    #[command(after_help = "Examples:\n  quorate archive verify\n  quorate archive verify --from /mnt/backup")]
    Verify {
        /// Also require a point with this hash, which proves that it is unchanged
        #[arg(long, value_name = "HASH")]
        expect: Option<String>,
        #[command(flatten)]
        from: offline::FromArg,
        #[command(flatten)]
        wait: WaitArg,
    },
    /// Upload all partitions again, so that new points need no damaged object
    #[command(after_help = "Example:\n  quorate archive repair")]
    Repair(WaitArg),
}

#[derive(Debug, Args)]
pub(crate) struct WaitArg {
    /// How long to wait; the cluster continues afterward
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = args::duration)]
    pub(crate) wait: Duration,
}

#[derive(Serialize)]
struct VerifiedView {
    points: u64,
    bytes: u64,
    hash: Option<String>,
    problems: Vec<String>,
}

async fn ask(context: &Context, client: &Client, request: ArchiveRequest) -> Result<ArchiveStatus, Failure> {
    context.renewed().within("managing the archive", client.archive(request)).await
}

/// Polls the status until `left` no longer describes work that is left.
async fn follow(
    context: &Context,
    client: &Client,
    wait: Duration,
    left: impl Fn(&ArchiveStatus) -> Result<Option<String>, Failure>,
) -> Result<ArchiveStatus, Failure> {
    let began = tokio::time::Instant::now();
    let mut display = Display::lines(context.format);
    loop {
        let status = ask(context, client, ArchiveRequest::Status).await?;
        let Some(left) = left(&status)? else { return Ok(status) };
        if began.elapsed() >= wait {
            return Err(Failure::message(format!("stopped waiting: {left}, see `quorate archive status`")));
        }
        if began.elapsed() >= QUIET_TIME {
            display.update("", Extent::default(), Some((left.clone(), json!({ "waiting": left }))));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(crate) async fn run(context: &Context, command: ArchiveCommand) -> Result<(), Failure> {
    let status = match command {
        ArchiveCommand::Enable { interval, keep } => enable(context, &context.connect().await?, interval, keep).await?,
        ArchiveCommand::Disable => ask(context, &context.connect().await?, ArchiveRequest::Disable).await?,
        ArchiveCommand::Status => ask(context, &context.connect().await?, ArchiveRequest::Status).await?,
        ArchiveCommand::Now(wait) => next_point(context, &context.connect().await?, ArchiveRequest::Now, wait).await?,
        ArchiveCommand::Repair(wait) => {
            let status = next_point(context, &context.connect().await?, ArchiveRequest::Repair, wait).await?;
            if let Some(damage) = &status.damage {
                return Err(Failure::message(format!(
                    "{damage}, and the disks no longer have its records, put it back or trim the topic"
                )));
            }
            status
        }
        ArchiveCommand::Points(args) => return points::run(context, args).await,
        ArchiveCommand::Verify { expect, from, wait } => {
            if expect.as_ref().is_some_and(|hash| hash.len() != 64) && from.from.is_some() {
                return Err(Failure::message("a hash has 64 hexadecimal digits; `quorate archive now` prints one"));
            }
            return match from.from {
                Some(url) => show_verification(context, offline::report("verify", &url, expect.as_deref()).await?, ""),
                None => verify(context, &context.connect().await?, expect, wait).await,
            };
        }
    };
    context.show(&ArchiveView::from(status))
}

pub(crate) async fn enable(
    context: &Context,
    client: &Client,
    interval: Option<Duration>,
    keep: Option<Duration>,
) -> Result<ArchiveStatus, Failure> {
    let status = ask(context, client, ArchiveRequest::Status).await?;
    let (current_interval, current_keep) =
        status.schedule.or(status.former_schedule).unwrap_or((INTERVAL_DEFAULT, KEEP_DEFAULT));
    let interval = interval.unwrap_or(current_interval);
    let keep = keep.unwrap_or(current_keep);
    let enabled = ask(context, client, ArchiveRequest::Enable { interval, keep }).await?;
    if keep < current_keep && status.schedule.or(status.former_schedule).is_some() {
        let [before, after, grace] = [current_keep, keep, current_keep.min(Duration::from_millis(DAY_MS))]
            .map(|time| lasting(milliseconds(time)));
        warn(&format!(
            "the keep time is now {after} instead of {before}; points that are already older are deleted in {grace}, \
             unless you raise --keep again"
        ));
    }
    Ok(enabled)
}

fn lasting(ms: u64) -> String {
    quorate_cluster_config::format_period(Duration::from_millis(ms))
}

async fn next_point(
    context: &Context,
    client: &Client,
    request: ArchiveRequest,
    wait: WaitArg,
) -> Result<ArchiveStatus, Failure> {
    let round = ask(context, client, request).await?.next_round;
    let left = |status: &ArchiveStatus| {
        status.schedule.ok_or_else(|| Failure::message("the archive was disabled, run `quorate archive enable`"))?;
        let why = status.error.as_deref().unwrap_or("a round is in progress");
        let left = format!("no whole point yet, {} log entries left: {why}", status.backlog_entries);
        Ok(status.point.as_ref().is_none_or(|point| point.round < round).then_some(left))
    };
    follow(context, client, wait.wait, left).await
}

async fn verify(context: &Context, client: &Client, expected: Option<String>, wait: WaitArg) -> Result<(), Failure> {
    ask(context, client, ArchiveRequest::Verify { expected }).await?;
    let lost = || Failure::message("the metadata leader has changed during the verification, run it again");
    let left = |status: &ArchiveStatus| {
        let found = status.verification.as_ref().ok_or_else(lost)?;
        let left = format!("checked {} of {} points and {}", found.points, found.points_total, ByteSize(found.bytes));
        Ok((!found.is_done).then_some(left))
    };
    let status = follow(context, client, wait.wait, left).await?;
    let advice =
        if status.damage.is_some() { ", put damaged objects back or run `quorate archive repair`" } else { "" };
    show_verification(context, status.verification.ok_or_else(lost)?, advice)
}

fn show_verification(context: &Context, found: ArchiveVerification, advice: &str) -> Result<(), Failure> {
    let view = VerifiedView { points: found.points, bytes: found.bytes, hash: found.hash, problems: found.problems };
    context.show(&view)?;
    if view.problems.is_empty() {
        return Ok(());
    }
    Err(Failure::message(format!("the archive has failed the verification{advice}")))
}

impl View for ArchiveView {
    fn text(&self) -> String {
        let schedule = self.interval_ms.zip(self.keep_ms);
        let schedule =
            schedule.map(|(interval, keep)| format!("a point every {}, kept for {}", lasting(interval), lasting(keep)));
        let restores =
            self.restores.iter().map(|of| format!("{} ({} of {})", of.topic, of.partitions_available, of.partitions));
        let inheriting = Some(u64::from(self.partitions_reading_source)).filter(|partitions| *partitions > 0);
        let inheriting = inheriting
            .map(|partitions| format!("keep the source, which has old records of {}", count(partitions, "partition")));
        let restores: Vec<_> = restores.chain(inheriting).collect();
        let shown = |text: &Option<String>| or_dash(text.as_ref().map(|text| visible(text, "")));
        let point = self.point.as_ref();
        fields([
            ("archive", schedule.unwrap_or_else(|| "disabled".to_owned())),
            ("location", shown(&self.location)),
            ("newest point", or_dash(point.map(|point| moment::format(point.time_ms)))),
            ("hash", shown(&point.map(|point| point.hash.clone()))),
            ("behind by", or_dash(point.map(|point| lasting(point.age_ms)))),
            ("entries left", self.backlog_entries.to_string()),
            ("error", shown(&self.error)),
            ("damage", shown(&self.damage)),
            ("restoring", or_dash((!restores.is_empty()).then(|| restores.join(", ")))),
        ])
    }
}

impl View for VerifiedView {
    fn text(&self) -> String {
        let summary = format!(
            "checked {} and {}; the newest hash is {}",
            count(self.points, "point"),
            ByteSize(self.bytes),
            or_dash(self.hash.as_ref())
        );
        [&summary].into_iter().chain(&self.problems).map(|line| visible(line, "")).collect::<Vec<_>>().join("\n")
    }
}
