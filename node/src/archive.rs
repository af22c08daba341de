//! `quorate-node archive …`

use std::{
    error::Error,
    io::{self, Write},
    process::ExitCode,
    time::{Duration, Instant, UNIX_EPOCH},
};

use quorate_archive::{Archive, Report};
use quorate_cluster_config::{ArchiveConfig, visible};
use quorate_node::OpenArchive;

use crate::args::ArchiveCommand;

/// The interval between lines about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) fn run(command: &ArchiveCommand, mut config: ArchiveConfig) -> Result<ExitCode, Box<dyn Error>> {
    let (ArchiveCommand::List { url } | ArchiveCommand::Verify { url, .. }) = command;
    let url = url.clone().or(config.restore_from.take()).or(config.url.take());
    config.restore_from =
        Some(url.ok_or("archive.url is not set; give the directory or the s3:// URL of the archive")?);
    config.validate()?;
    let archives = OpenArchive::default().open(&config)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut is_sound = true;
        for archive in archives.sources().await? {
            writeln!(io::stdout(), "{}", visible(&archive.url(), ""))?;
            match command {
                ArchiveCommand::List { .. } => list(&archive).await?,
                ArchiveCommand::Verify { expect, .. } => is_sound &= verify(&archive, expect.as_deref()).await?,
            }
        }
        Ok(if is_sound { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    })
}

async fn list(archive: &Archive) -> Result<(), Box<dyn Error>> {
    /// The end of the year 9999.
    const TIME_MAX_MS: i64 = 253_402_300_799_999;
    for point in archive.history().await?.kept() {
        let time = UNIX_EPOCH + Duration::from_millis(point.time_ms.clamp(0, TIME_MAX_MS).cast_unsigned());
        let hash = archive.hash_of(*point).await.map_or_else(|error| error.to_string(), |hash| hash.to_string());
        let kind = if point.is_whole { "whole  " } else { "partial" };
        writeln!(io::stdout(), "{}  {kind}  {}", humantime::format_rfc3339_millis(time), visible(&hash, ""))?;
    }
    Ok(())
}

async fn verify(archive: &Archive, expected: Option<&str>) -> Result<bool, Box<dyn Error>> {
    let summary = |report: &Report| {
        format!("checked {} of {} points and {} bytes", report.points, report.points_total, report.bytes)
    };
    let mut last = Instant::now();
    let progress = |report: &Report| {
        if last.elapsed() >= PROGRESS_INTERVAL {
            last = Instant::now();
            drop(writeln!(io::stderr(), "{}", summary(report)));
        }
    };
    let report = archive.verify(expected, progress).await?;
    writeln!(io::stdout(), "{}", summary(&report))?;
    for problem in &report.problems {
        writeln!(io::stdout(), "{}", visible(problem, ""))?;
    }
    Ok(report.problems.is_empty())
}
