//! The `quorate-node` binary, which runs one node of a cluster.

mod archive;
mod args;
mod man;
mod ready;

use std::{process::ExitCode, time::Duration};

use clap::Parser;
use quorate_cluster_config::{NodeId, visible};
use quorate_node::{
    Build, Expulsion, FormError, MetadataRescue, Node, NodeError, NodeLog, Seams, end_process_after,
    raise_open_files_limit, recover_metadata, runtime_builder, tell_service_manager,
};
use tokio::signal::unix::{SignalKind, signal};

use self::args::{Args, Command};

/// Small batches cause many small allocations that are made on one thread and freed on another. With glibc's allocator,
/// a node grows and shrinks its heaps about once every two batches.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The exit code of a node that was removed as dead, was removed before it started, or is running in another process.
/// Service managers should not restart it.
const EXIT_REJECTED: u8 = 3;

/// The shutdown timeout. Service managers kill the process silently after 30 seconds or more.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(25);

fn main() -> ExitCode {
    // The allocator spreads a replica's memory over many pages. With huge pages, an idle replica uses 1.8 MB.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let args = Args::parse();
    match run(args) {
        Ok(code) => code,
        Err(error) => {
            // The message may contain text from another node.
            eprintln!("quorate-node: {}", visible(&error.to_string(), ""));
            let is_rejected =
                error.downcast_ref::<NodeError>().is_some_and(|error| error.is_removal() || error.is_duplicate());
            if is_rejected { ExitCode::from(EXIT_REJECTED) } else { ExitCode::FAILURE }
        }
    }
}

/// Describes the metadata on a stopped node, and whether it was recovered.
fn describe(rescue: &MetadataRescue) -> String {
    let list = |nodes: &[NodeId]| match nodes {
        [] => "none".to_owned(),
        nodes => nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
    };
    let last = rescue.last.map_or_else(|| "none".to_owned(), |(term, index)| format!("term {term}, index {index}"));
    let mut text = format!(
        "node {} of cluster {}\nlast metadata entry: {last}\ntopics known: {}\nmetadata voters: {}\n\
         nodes that will copy the metadata from this node: {}\n",
        rescue.node,
        rescue.cluster,
        rescue.topics,
        list(&rescue.voters),
        list(&rescue.left),
    );
    text.push_str(if rescue.done {
        "the metadata was recovered from this node: start it, then the others, and run `quorate topic recover TOPIC` \
         for partitions without a majority"
    } else {
        "nothing was changed; metadata changes after that entry would be lost. Start the missing nodes if you can. \
         Only if they are permanently lost and no other surviving node has a higher last entry, add --accept-data-loss"
    });
    text
}

fn run(args: Args) -> Result<ExitCode, Box<dyn std::error::Error>> {
    if let Some(Command::Man { directory }) = &args.command {
        man::write(directory)?;
        return Ok(ExitCode::SUCCESS);
    }
    let (loaded, extended) = args.load()?;
    if let Some(Command::Archive { command }) = &args.command {
        return archive::run(command, loaded.config.archive);
    }
    if args.dry_run {
        return archive::dry_run(&loaded.config.archive);
    }
    if let Some(Command::Ready { caught_up }) = args.command {
        ready::check(loaded.config.http_listen.as_ref(), caught_up)?;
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
    let log = NodeLog::install(loaded.config.peer_advertised());
    if let Some(notice) = quorate_cluster_config::UNOPTIMIZED_NOTICE {
        tracing::info!("{notice}");
    }
    raise_open_files_limit();
    tell_service_manager();
    let runtime = runtime_builder(loaded.config.worker_threads).build()?;
    let seams = Seams { build: Build { commit: args::commit(), ..Build::default() }, ..Seams::default() };
    let data_dir = loaded.config.data_dir.clone();
    // A directory that the node has yet to create is identified by its path.
    let pinned = quorate_log_engine::PinnedDirectory::open(&data_dir).ok();
    let ended: Result<ExitCode, Box<dyn std::error::Error>> = runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let node = tokio::select! {
            node = Node::start_extended(loaded.config, seams, extended) => Some(node?),
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
        };
        let Some(node) = node else {
            end_process_after(SHUTDOWN_TIMEOUT);
            return Ok(ExitCode::SUCCESS);
        };
        let identity = node.identity().cloned();
        if let Some(identity) = &identity {
            log.rename(identity.node);
            tracing::info!(node = %identity.node, cluster = %identity.cluster, "ready");
        }
        let expelled = tokio::select! {
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
            why = node.expelled() => Some(why),
        };
        match expelled {
            Some(Expulsion::Removed) => {
                tracing::warn!(
                    "this node was removed from the cluster and is stopping; to reuse the machine, start the node with \
                     an empty data directory and --join"
                );
            }
            Some(Expulsion::Disowned) => {
                tracing::error!(
                    "other nodes report that this node was removed from the cluster as dead, so it is stopping; to \
                     reuse the machine, start the node with an empty data directory and --join"
                );
            }
            Some(Expulsion::NotUnderstood(_) | Expulsion::Displaced(_)) | None => {}
        }
        tracing::info!("stopping");
        end_process_after(SHUTDOWN_TIMEOUT);
        node.stop().await;
        match expelled {
            Some(Expulsion::NotUnderstood(reason)) => Err(reason.into()),
            Some(Expulsion::Displaced(running_at)) => {
                let node = identity.ok_or("the node has no identity")?.node;
                Err(NodeError::from(FormError::Duplicate { node, running_at }).into())
            }
            Some(Expulsion::Disowned) => Ok(ExitCode::from(EXIT_REJECTED)),
            Some(Expulsion::Removed) | None => Ok(ExitCode::SUCCESS),
        }
    });
    if let Err(error) = &ended
        && matches!(error.downcast_ref::<NodeError>(), Some(NodeError::Form(FormError::Duplicate { .. })))
        && let Err(error) = pinned
            .as_ref()
            .map_or(Ok(&*data_dir), |pinned| pinned.check())
            .and_then(quorate_node::DataDir::mark_as_copy)
    {
        tracing::warn!(%error, "cannot mark the data directory as a copy; make sure that this process is not restarted");
    }
    log.finish();
    ended
}
