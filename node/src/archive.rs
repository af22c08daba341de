//! `quorate-node archive …`

use std::{
    error::Error,
    io::{self, Write},
    process::ExitCode,
    time::{Duration, Instant},
};

use futures::{StreamExt, stream};
use quorate_archive::{Archive, ArchiveError, Archives, Report};
use quorate_cluster_config::{ArchiveConfig, TopicName, moment, visible};
use quorate_node::OpenArchive;
use quorate_node_broker::archive::{only_source, periods, plan_for_cluster, verification};
use quorate_protocol::encode;

use crate::args::{ArchiveCommand, ReportKind};

/// The interval between lines about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The number of points that are read concurrently.
const READ_AT_ONCE: usize = 32;

fn block_on<T>(work: impl Future<Output = T>) -> io::Result<T> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work))
}

pub(crate) fn dry_run(config: &ArchiveConfig) -> Result<ExitCode, Box<dyn Error>> {
    config.restore_from.as_ref().ok_or("--dry-run shows a restore; add --restore-from")?;
    let (plan, _) = block_on(plan_for_cluster(&*OpenArchive::default().open(config)?, config))??;
    for warning in &plan.warnings {
        writeln!(io::stderr(), "warning: {}", visible(warning, ""))?;
    }
    writeln!(io::stdout(), "{}", visible(&plan.to_string(), "\n"))?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn run(command: &ArchiveCommand, mut config: ArchiveConfig) -> Result<ExitCode, Box<dyn Error>> {
    let (ArchiveCommand::List { url } | ArchiveCommand::Verify { url, .. } | ArchiveCommand::Report { url, .. }) =
        command;
    let url = url.clone().or(config.restore_from.take()).or(config.url.take());
    config.restore_from =
        Some(url.ok_or("archive.url is not set; give the directory or the s3:// URL of the archive")?);
    config.validate()?;
    let archives = OpenArchive::default().open(&config)?;
    block_on(async {
        if let ArchiveCommand::Report { kind, argument, .. } = command {
            io::stdout().write_all(&report(&archives, &config, *kind, argument.as_deref()).await?)?;
            return Ok(io::stdout().flush().map(|()| ExitCode::SUCCESS)?);
        }
        let mut is_sound = true;
        for archive in archives.sources().await? {
            writeln!(io::stdout(), "{}", visible(&archive.url(), ""))?;
            let ArchiveCommand::Verify { expect, .. } = command else {
                list(&archive).await?;
                continue;
            };
            let report = verify(&archive, expect.as_deref()).await?;
            for line in [&summary(&report)].into_iter().chain(&report.problems) {
                writeln!(io::stdout(), "{}", visible(line, ""))?;
            }
            is_sound &= report.problems.is_empty();
        }
        Ok(if is_sound { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    })?
}

/// Returns the response that a running cluster would give.
async fn report(
    archives: &Archives,
    config: &ArchiveConfig,
    kind: ReportKind,
    argument: Option<&str>,
) -> Result<Vec<u8>, Box<dyn Error>> {
    Ok(match kind {
        ReportKind::Plan => encode(&plan_for_cluster(archives, config).await?.0)?,
        ReportKind::Points => {
            let topic = argument.map(TopicName::parse).transpose()?;
            let mut all = Vec::new();
            for archive in archives.sources().await? {
                all.extend(periods(archives, &archive, topic.as_ref()).await?);
            }
            encode(&all)?
        }
        ReportKind::Verify => encode(&verification(&verify(&only_source(archives).await?, argument).await?, true))?,
    })
}

async fn list(archive: &Archive) -> Result<(), Box<dyn Error>> {
    let mut points = stream::iter(archive.kept().await?)
        .map(|point| async move { (point, archive.hash_of(point).await) })
        .buffered(READ_AT_ONCE);
    while let Some((point, hash)) = points.next().await {
        let hash = hash.map_or_else(|error| error.to_string(), |hash| hash.to_string());
        let kind = if point.is_whole { "whole  " } else { "partial" };
        writeln!(io::stdout(), "{}  {kind}  {}", moment::format(point.time_ms), visible(&hash, ""))?;
    }
    Ok(())
}

fn summary(report: &Report) -> String {
    format!("checked {} of {} points and {} bytes", report.points, report.points_total, report.bytes)
}

async fn verify(archive: &Archive, expected: Option<&str>) -> Result<Report, ArchiveError> {
    let mut last = Instant::now();
    let progress = |report: &Report| {
        if last.elapsed() >= PROGRESS_INTERVAL {
            last = Instant::now();
            drop(writeln!(io::stderr(), "{}", summary(report)));
        }
    };
    archive.verify(expected, progress).await
}
