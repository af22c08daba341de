//! Shows the throughput of `produce` on a terminal.

use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::task::AbortHandle;

use super::tracker::{Progress, Totals};
use crate::output::{Format, count};

const INTERVAL: Duration = Duration::from_millis(250);

/// A progress line on the terminal. Dropping it removes the line.
#[derive(Debug)]
pub(super) struct Meter {
    bar: ProgressBar,
    task: AbortHandle,
}

impl Meter {
    /// `None` if stderr is not a terminal or the output is JSON.
    pub(super) fn start(format: Format, progress: Progress) -> Option<Self> {
        if format == Format::Json || !io::stderr().is_terminal() {
            return None;
        }
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        // The template is a constant and valid.
        bar.set_style(ProgressStyle::with_template("{msg}").unwrap_or_else(|_| ProgressStyle::default_spinner()));
        let shown = bar.clone();
        let task = tokio::spawn(async move {
            let mut at = Instant::now();
            let mut before = Totals::default();
            loop {
                tokio::time::sleep(INTERVAL).await;
                let now = progress.acknowledged();
                shown.set_message(line(now, before, at.elapsed()));
                at = Instant::now();
                before = now;
            }
        });
        Some(Self { bar, task: task.abort_handle() })
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.task.abort();
        self.bar.finish_and_clear();
    }
}

fn line(now: Totals, before: Totals, took: Duration) -> String {
    let per_second = |part: u64| (part as f64 / took.as_secs_f64().max(f64::EPSILON)) as u64;
    let records = per_second(now.records - before.records);
    let bytes = per_second(now.bytes - before.bytes);
    format!("{} acknowledged, {records}/s, {}/s", count(now.records, "record"), ByteSize(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_tells_all_so_far_and_the_rate_of_now() {
        let now = Totals { records: 1_500, bytes: 3 << 20 };
        let before = Totals { records: 500, bytes: 1 << 20 };
        let told = line(now, before, Duration::from_millis(500));
        assert_eq!(told, "1500 records acknowledged, 2000/s, 4.0 MiB/s");
    }
}
