//! `quorate-node`: one node of a cluster.

mod args;
mod man;
mod ready;

use std::{io, process::ExitCode, time::Duration};

use clap::Parser;
use quorate_cluster_config::{LogLines, NodeId, visible};
use quorate_node::{
    Build, Expulsion, MetadataRescue, Node, NodeError, Seams, end_process_after, raise_open_files_limit,
    recover_metadata, tell_service_manager,
};
use tokio::signal::unix::{SignalKind, signal};
use tracing::Subscriber;
use tracing_subscriber::{EnvFilter, util::SubscriberInitExt};

use self::args::{Args, Command};

/// Many small batches are many small allocations, made by one thread and freed by another. With glibc's allocator a node grew and
/// shrank its heaps once for every other batch.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// openraft warns of every heartbeat to a node that is down. `quorate cluster health` shows such nodes.
///
/// tarpc opens a span for each request, at the level of `info`. Nothing prints it, and it took a thirtieth of a busy node's time.
const FILTER_DEFAULT: &str = "info,openraft=error,tarpc=error";

/// The exit code of a node that the others have given up as dead, or that was removed before it started. Nodes are removed for good, so
/// service managers should not start it again.
const DISOWNED: u8 = 3;

/// How long a node may take to stop. Service managers kill after 30 seconds or more, without a word.
const STOP_MAX: Duration = Duration::from_secs(25);

fn main() -> ExitCode {
    // The allocator spreads what a replica needs over many pages. With huge ones, an idle replica took 1.8 MB.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let args = Args::parse();
    match run(args) {
        Ok(code) => code,
        Err(error) => {
            // Another node may have said why.
            eprintln!("quorate-node: {}", visible(&error.to_string(), ""));
            let is_removal = error.downcast_ref().is_some_and(NodeError::is_removal);
            if is_removal { ExitCode::from(DISOWNED) } else { ExitCode::FAILURE }
        }
    }
}

/// The log. Other nodes and clients have a say in it, but cannot write lines of their own.
fn log<W: io::Write + 'static>(filter: EnvFilter, to: fn() -> W) -> impl Subscriber + Send + Sync {
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(move || LogLines(to())).with_ansi(false).finish()
}

/// One thread for each core. At least two, so that a task that computes for long does not stop all others.
fn workers_default() -> usize {
    std::thread::available_parallelism().map_or(2, |cores| cores.get().max(2))
}

/// Describes the metadata on a stopped node, and whether they were recovered.
fn describe(rescue: &MetadataRescue) -> String {
    let list = |nodes: &[NodeId]| match nodes {
        [] => "none".to_owned(),
        nodes => nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
    };
    let last = rescue.last.map_or_else(|| "nothing".to_owned(), |(term, index)| format!("term {term}, index {index}"));
    let mut text = format!(
        "node {} of cluster {}\nlast entry of the metadata: {last}\ntopics known: {}\nnodes that voted: {}\nnodes that take the metadata from this one: {}\n",
        rescue.node,
        rescue.cluster,
        rescue.topics,
        list(&rescue.voters),
        list(&rescue.left),
    );
    text.push_str(if rescue.done {
        "the metadata go on from this node: start it, then the others; partitions without a majority need `quorate topic recover`"
    } else {
        "nothing was changed; whatever was decided after that entry would be lost. If no other node that is left has a greater last entry, add --accept-data-loss"
    });
    text
}

fn run(args: Args) -> Result<ExitCode, Box<dyn std::error::Error>> {
    if let Some(Command::Man { directory }) = &args.command {
        man::write(directory)?;
        return Ok(ExitCode::SUCCESS);
    }
    let loaded = args.load()?;
    if let Some(Command::Ready { caught_up }) = args.command {
        ready::ask(loaded.config.http_listen.as_ref(), caught_up)?;
        return Ok(ExitCode::SUCCESS);
    }
    if matches!(args.command, Some(Command::Config { .. })) {
        for setting in &loaded.settings {
            println!("{} = {}  # {}", setting.key, setting.value, setting.origin);
        }
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(Command::RecoverMetadata { lost, accept_data_loss }) = &args.command {
        let lost = lost.iter().copied().map(NodeId).collect();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let rescue = runtime.block_on(recover_metadata(loaded.config, Seams::default(), lost, *accept_data_loss))?;
        println!("{}", describe(&rescue));
        return Ok(ExitCode::SUCCESS);
    }
    let filter = EnvFilter::try_from_env("QUORATE_LOG_FILTER").unwrap_or_else(|_| EnvFilter::new(FILTER_DEFAULT));
    log(filter, io::stderr).init();
    if let Some(notice) = quorate_cluster_config::UNOPTIMIZED_NOTICE {
        tracing::info!("{notice}");
    }
    raise_open_files_limit();
    tell_service_manager();
    let workers = loaded.config.worker_threads.map_or_else(workers_default, |threads| threads as usize);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build()?;
    let seams = Seams { build: Build { commit: args::commit(), ..Build::default() }, ..Seams::default() };
    runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let node = tokio::select! {
            node = Node::start(loaded.config, seams) => Some(node?),
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
        };
        let Some(node) = node else {
            end_process_after(STOP_MAX);
            return Ok(ExitCode::SUCCESS);
        };
        if let Some(identity) = node.identity() {
            tracing::info!(node = %identity.node, cluster = %identity.cluster, "ready");
        }
        let expelled = tokio::select! {
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
            why = node.expelled() => Some(why),
        };
        match expelled {
            Some(Expulsion::Removed) => {
                tracing::warn!("this node was removed from the cluster and stops; to use the machine again, start it with an empty data directory and --join");
            }
            Some(Expulsion::Disowned) => {
                tracing::error!("the other nodes say that this node was removed from the cluster, as if it was dead, and it stops; to use the machine again, start it with an empty data directory and --join");
            }
            Some(Expulsion::NotUnderstood(_)) | None => {}
        }
        tracing::info!("stopping");
        end_process_after(STOP_MAX);
        node.stop().await;
        match expelled {
            Some(Expulsion::NotUnderstood(reason)) => Err(reason.into()),
            Some(Expulsion::Disowned) => Ok(ExitCode::from(DISOWNED)),
            Some(Expulsion::Removed) | None => Ok(ExitCode::SUCCESS),
        }
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    static WRITTEN: Mutex<Vec<u8>> = Mutex::new(Vec::new());

    struct Written;

    impl io::Write for Written {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            WRITTEN.lock().map_err(|_| io::Error::other("a test has failed"))?.write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn what_others_say_stays_within_its_line_of_the_log() {
        let said = "gone\n2026-12-22T00:00:00Z  INFO quorate_node: stopping \u{9b}2J\u{202e}\x1b[2J";
        tracing::subscriber::with_default(log(EnvFilter::new("info"), || Written), || {
            tracing::info!(error = %said, text = said, "{said}");
        });
        let written = WRITTEN.lock().map(|written| String::from_utf8_lossy(&written).into_owned()).unwrap_or_default();
        let line = written.strip_suffix('\n').unwrap_or_default();
        assert!(line.contains(r"error=gone\n2026") && !line.contains(char::is_control), "{written:?}");
        assert!(!line.contains('\u{202e}'), "{written:?}");
    }
}
