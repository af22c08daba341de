//! The subcommands, one per file.

pub(crate) mod check;
pub(crate) mod crowd;
pub(crate) mod failover;
pub(crate) mod figures;
pub(crate) mod flood;
pub(crate) mod grow;
pub(crate) mod list;
pub(crate) mod node;
pub(crate) mod overload;
pub(crate) mod pipelining;
#[cfg(feature = "planted-bugs")]
pub(crate) mod planted;
pub(crate) mod power_cuts;
pub(crate) mod repair;
pub(crate) mod replay;
pub(crate) mod retries;
pub(crate) mod run;
pub(crate) mod simulate;
pub(crate) mod verify_lines;

use std::{future::Future, io, path::Path, process::ExitCode, time::Duration};

use quorate_chaos_tests::{chaos::Outcome, harness::NodeKind};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;

/// The exit code of an inconclusive run.
const INCONCLUSIVE: u8 = 3;

/// The exit code if the program could not do its work. It says nothing about the cluster.
const CANNOT: u8 = 4;

/// How long the program waits for blocking tasks after its work. A client that hangs must not prevent the exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// The exit code of an outcome.
fn exit_code(outcome: Outcome) -> ExitCode {
    match outcome {
        Outcome::Passed => ExitCode::SUCCESS,
        Outcome::Violated => ExitCode::FAILURE,
        Outcome::Inconclusive => INCONCLUSIVE.into(),
    }
}

/// Runs `work` to its end, or until Ctrl-C or SIGTERM. Then drops it, which also ends its processes.
fn block_on<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let filter = EnvFilter::try_from_env("QUORATE_LOG_FILTER").unwrap_or_else(|_| EnvFilter::new("off"));
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr).with_ansi(false).init();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let done = runtime.block_on(async {
        let mut terminated = signal(SignalKind::terminate())?;
        tokio::select! {
            done = work => return done,
            interrupted = tokio::signal::ctrl_c() => interrupted?,
            _ = terminated.recv() => {}
        }
        Err(io::Error::new(io::ErrorKind::Interrupted, "interrupted"))
    });
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    done
}

/// Runs a measurement on a new cluster with nodes of this kind. Its files may be below the given directory.
///
/// # Errors
/// The exit code; the reason has been printed. If the cluster fails during the measurement, that is a violation.
fn measure<T>(nodes: NodeKind, work: impl AsyncFnOnce(&Path) -> Result<T, String>) -> Result<T, ExitCode> {
    let measured = nodes.program().map_err(io::Error::other).and_then(|_| {
        block_on(async {
            let directory = tempfile::tempdir()?;
            io::Result::Ok(work(directory.path()).await)
        })
    });
    measured.map_err(|error| fail(&error))?.map_err(|why| {
        eprintln!("quorate-chaos: {}: {why}", Outcome::Violated);
        exit_code(Outcome::Violated)
    })
}

/// Prints why a command could not do its work.
fn fail(error: &dyn std::fmt::Display) -> ExitCode {
    eprintln!("quorate-chaos: {error}");
    CANNOT.into()
}
