//! Gives each simulated node its own log file, for its log lines and its panics.

use std::{
    collections::BTreeMap,
    fmt,
    fs::File,
    io::{self, Write},
    sync::{
        Arc, Mutex, Once, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use quorate_cluster_config::LogLines;
use quorate_testing::simulation::{Process, without_clock_cost};
use tracing_subscriber::{
    EnvFilter,
    field::RecordFields,
    fmt::{
        TestWriter,
        format::{DefaultFields, FormatFields, Writer},
    },
};

const FILTER: &str = "QUORATE_LOG_FILTER";
/// Only a node in a busy loop logs this often.
const LINES_MAX: u64 = 200_000;

static LINE_COUNT: AtomicU64 = AtomicU64::new(0);
static FILES: Mutex<BTreeMap<Process, Arc<File>>> = Mutex::new(BTreeMap::new());

/// Appends the output of a process to a file. The output of all other threads goes to stderr.
pub(super) fn attach(process: Process, file: File) {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(install);
    FILES.lock().unwrap_or_else(PoisonError::into_inner).insert(process, Arc::new(file));
}

/// Discards the further output of a process. Its threads fail in many ways before they notice that it was killed.
pub(super) fn detach(process: Process) {
    FILES.lock().unwrap_or_else(PoisonError::into_inner).remove(&process);
}

fn output() -> Box<dyn Write> {
    // Unlike `io::stderr`, this is captured by `cargo test`, where no thread has a process.
    let Some(process) = Process::current() else { return Box::new(TestWriter::with_stderr()) };
    if LINE_COUNT.fetch_add(1, Ordering::Relaxed) == LINES_MAX && std::env::var_os(FILTER).is_none() {
        eprintln!("the nodes have logged {LINES_MAX} lines: look for a busy loop at the end of the longest log");
        std::process::exit(1);
    }
    match FILES.lock().unwrap_or_else(PoisonError::into_inner).get(&process) {
        Some(file) => Box::new(Arc::clone(file)),
        None => Box::new(io::sink()),
    }
}

/// Formats fields without changing the schedule. openraft reads the clock to display an instant.
struct Fields;

impl<'a> FormatFields<'a> for Fields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'a>, fields: R) -> fmt::Result {
        without_clock_cost(|| DefaultFields::new().format_fields(writer, fields))
    }
}

fn install() {
    let default = |_| EnvFilter::new(quorate_node::LOG_FILTER_DEFAULT);
    let filter = EnvFilter::try_from_env(FILTER).unwrap_or_else(default);
    // A test may have installed its own.
    drop(
        tracing_subscriber::fmt()
            .fmt_fields(Fields)
            .with_env_filter(filter)
            .with_writer(|| LogLines(output()))
            .with_ansi(false)
            .try_init(),
    );
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match Process::current() {
        Some(_) => drop(writeln!(output(), "{}", panic.to_string().replace('\n', " "))),
        None => report(panic),
    }));
}
