//! The log of a node process: one line for each event, in which warnings and errors name the node, and are summarized
//! if they repeat.

use std::{
    collections::HashMap,
    fmt, io,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use quorate_cluster_config::LogLines;
use tracing::{Event, Level, Subscriber, callsite::Identifier, field::Field};
use tracing_subscriber::{
    EnvFilter,
    fmt::{
        FmtContext, FormatEvent, FormatFields,
        format::{Format, Writer},
    },
    registry::LookupSpan,
    util::SubscriberInitExt,
};

/// The default log filter.
///
/// openraft logs a warning for every heartbeat to a node that is down, and errors whenever a replica is stopped on
/// purpose. None of its lines names the partition, so the node reports a replica's failure itself. tarpc opens an
/// `info` span for each request, which is never printed but costs about 3% of a busy node's CPU time. Its only error is
/// a bare `DeadlineExceeded` for each request that times out, which the caller handles.
pub const LOG_FILTER_DEFAULT: &str = "info,openraft=off,tarpc=off";

/// One statement may log this many warnings or errors in a period. Further ones are only counted.
const REPEATS_MAX: u64 = 50;
const PERIOD: Duration = Duration::from_secs(60);
/// The interval at which ended periods are summarized.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(5);

/// A handle to the log of this process.
#[derive(Clone, Debug)]
pub struct NodeLog(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    name: Mutex<String>,
    repeats: Mutex<HashMap<Identifier, Repeats>>,
}

/// The events of one statement in its current period.
#[derive(Debug)]
struct Repeats {
    since: Instant,
    count: u64,
    /// The message of the first one that was left out.
    message: String,
}

impl NodeLog {
    /// Sends the log of this process to stderr, with the filter in `QUORATE_LOG_FILTER`. Warnings give the node's
    /// `name`.
    #[must_use]
    pub fn install(name: impl fmt::Display) -> Self {
        let log = Self::new(name);
        let filter = EnvFilter::try_from_env("QUORATE_LOG_FILTER");
        log.subscriber(filter.unwrap_or_else(|_| EnvFilter::new(LOG_FILTER_DEFAULT)), io::stderr).init();
        let summarized = log.clone();
        let summarize = move || {
            loop {
                thread::sleep(SUMMARY_INTERVAL);
                summarized.summarize(Instant::now());
            }
        };
        if let Err(error) = thread::Builder::new().name("log-summary".to_owned()).spawn(summarize) {
            tracing::warn!(%error, "cannot start a thread; warnings that repeat are left out until the node restarts");
        }
        log
    }

    /// Changes the name that warnings give, once the node knows its ID.
    pub fn rename(&self, name: impl fmt::Display) {
        *self.0.name.lock() = name.to_string();
    }

    /// Logs what has been left out so far, before the process ends.
    pub fn finish(&self) {
        self.summarize(Instant::now() + PERIOD);
    }

    fn new(name: impl fmt::Display) -> Self {
        Self(Arc::new(Shared { name: Mutex::new(name.to_string()), repeats: Mutex::default() }))
    }

    /// Creates the subscriber. It escapes text from other nodes and clients, so that they cannot forge log lines.
    fn subscriber<W: io::Write + 'static>(
        &self,
        filter: EnvFilter,
        to: fn() -> W,
    ) -> impl Subscriber + Send + Sync + use<W> {
        let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(move || LogLines(to()));
        builder.with_ansi(false).event_format(self.clone()).finish()
    }

    /// Counts a warning or an error. Returns false if it is to be left out.
    fn count(&self, event: &Event<'_>) -> bool {
        let mut repeats = self.0.repeats.lock();
        let new = || Repeats { since: Instant::now(), count: 0, message: String::new() };
        let repeats = repeats.entry(event.metadata().callsite()).or_insert_with(new);
        repeats.count += 1;
        if repeats.count == REPEATS_MAX + 1 {
            event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
                if field.name() == "message" {
                    repeats.message = format!("{value:?}");
                }
            });
        }
        repeats.count <= REPEATS_MAX
    }

    /// Ends the periods that are over, and logs what each has left out.
    fn summarize(&self, now: Instant) {
        let ended: Vec<_> = self.0.repeats.lock().extract_if(|_, repeats| now >= repeats.since + PERIOD).collect();
        for (_, Repeats { count, message, .. }) in ended.into_iter().filter(|(_, ended)| ended.count > REPEATS_MAX) {
            tracing::warn!(times = count - REPEATS_MAX, "left out repeated lines in the last minute: {message}");
        }
    }
}

impl<S, N> FormatEvent<S, N> for NodeLog
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        if *event.metadata().level() > Level::WARN {
            return Format::default().format_event(context, writer, event);
        }
        if !self.count(event) {
            return Ok(());
        }
        let mut line = String::new();
        Format::default().format_event(context, Writer::new(&mut line), event)?;
        writeln!(writer, "{} this_node={}", line.trim_end_matches('\n'), self.0.name.lock())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    thread_local! {
        static WRITTEN: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    }

    struct Written;

    impl io::Write for Written {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            WRITTEN.with_borrow_mut(|written| written.write(bytes))
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn logged(events: impl FnOnce(&NodeLog)) -> String {
        let log = NodeLog::new("10.0.0.1:7201");
        tracing::subscriber::with_default(log.subscriber(EnvFilter::new("info"), || Written), || events(&log));
        String::from_utf8_lossy(&WRITTEN.take()).into_owned()
    }

    #[test]
    fn untrusted_text_cannot_forge_log_lines() {
        let forged = "gone\n2026-12-22T00:00:00Z  INFO quorate_node: stopping \u{9b}2J\u{202e}\x1b[2J";
        let info = logged(|_| tracing::info!(error = %forged, text = forged, "{forged}"));
        let warning = logged(|_| tracing::warn!(error = %forged, text = forged, "{forged}"));
        for written in [info, warning] {
            let line = written.strip_suffix('\n').unwrap_or_default();
            assert!(line.contains(r"error=gone\n2026") && !line.contains(char::is_control), "{written:?}");
            assert!(!line.contains('\u{202e}'), "{written:?}");
        }
    }

    #[test]
    fn warnings_name_the_node_and_are_summarized_if_they_repeat() {
        let written = logged(|log| {
            let repeat = |times| (0..times).for_each(|partition| tracing::warn!(partition, "it is slow"));
            repeat(1_000);
            log.rename(3);
            log.summarize(Instant::now());
            tracing::error!("something else");
            log.summarize(Instant::now() + PERIOD);
            repeat(1);
        });
        let lines: Vec<_> = written.lines().filter_map(|line| Some(line.split_once(": ")?.1)).collect();
        let expected = [
            "it is slow partition=49 this_node=10.0.0.1:7201",
            "something else this_node=3",
            "left out repeated lines in the last minute: it is slow times=950 this_node=3",
            "it is slow partition=0 this_node=3",
        ];
        assert_eq!(lines[49..], expected);
    }
}
