//! `quorate-chaos node`: a node for chaos tests. When it is killed, its disk loses all unsynced writes, and disk and
//! clock faults can be injected while it runs. It is part of the binary that starts it, so that both are always the
//! same build.
//!
//! It differs from the shipped node only in its file system and clock. While the file `hold-sync` exists in the data
//! directory, every sync blocks. The file `faults.json` in that directory lists other faults.

use std::{io, process::ExitCode, sync::Arc, time::Duration};

use clap::Args;
use quorate_chaos_tests::chaos::archive::{FaultyStore, STORE_FAULTS};
use quorate_chaos_tests::{
    node_faults::{FAULTS, FaultyClock, FaultyVfs, Watched},
    power_loss::{HOLD_SYNC, PowerLossVfs},
};
use quorate_cluster_config::{Loaded, NodeConfig, Sources};
use quorate_node::OpenArchive;
use quorate_node::{Build, Expulsion, Node, NodeLog, Seams, end_process_after, runtime_builder};
use tokio::signal::unix::{SignalKind, signal};

use super::{CANNOT, fail};

#[derive(Debug, Args)]
#[command(
    after_help = "The node exits when its standard input is closed, so it cannot outlive the run that started it."
)]
pub(crate) struct Arguments {
    /// The node's data directory
    #[arg(long, value_name = "DIR")]
    data_dir: String,
    /// The address to listen on for clients
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// The address to listen on for other nodes
    #[arg(long, value_name = "HOST:PORT")]
    peer_listen: Option<String>,
    /// The address at which other nodes reach this one, if not --peer-listen
    #[arg(long, value_name = "HOST:PORT")]
    peer_advertise: Option<String>,
    /// Peer addresses of all nodes that form the cluster, including this one
    #[arg(long, value_name = "HOST:PORT,…")]
    seeds: Option<String>,
    /// Simulate a newer build: claim support for N more metadata levels and N more peer protocol versions than this
    /// build has
    #[arg(long, value_name = "N", default_value_t = 0, env = "CHAOS_NODE_LATER")]
    later: u16,
    /// The shutdown timeout in seconds, after which the process exits anyway
    #[arg(long, value_name = "SECONDS", default_value_t = 25, env = "CHAOS_NODE_STOP_WITHIN")]
    stop_within: u64,
}

/// Bytes of a region of the journal. Small, so that the regions are written repeatedly between two faults.
const JOURNAL_REGION_BYTES: u64 = 64 << 10;

pub(crate) fn run(arguments: Arguments) -> ExitCode {
    std::thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(i32::from(CANNOT));
    });
    match serve(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error),
    }
}

fn serve(args: Arguments) -> Result<(), Box<dyn std::error::Error>> {
    let flags = [
        ("data_dir", Some(args.data_dir)),
        ("listen", args.listen),
        ("peer_listen", args.peer_listen),
        ("peer_advertise", args.peer_advertise),
        ("seeds", args.seeds),
    ];
    let flags = flags.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
    let sources = Sources { flags, ..Sources::default() };
    let (Loaded { config, .. }, extended) = NodeConfig::load_extended(&sources.with_process_environment())?;
    drop(NodeLog::install(config.peer_advertised()));
    let faults = Watched::start(config.data_dir.join(FAULTS));
    let hold = config.data_dir.join(HOLD_SYNC);
    let disk = Arc::new(PowerLossVfs::torn(hold, Arc::clone(&faults), u64::from(std::process::id())));
    let vfs = Arc::new(FaultyVfs::new(disk, Arc::clone(&faults)));
    let mut build = Build::default();
    build.levels.max += u32::from(args.later);
    build.peer_versions.max += args.later;
    let stop_within = Duration::from_secs(args.stop_within);
    let clock = Arc::new(FaultyClock(faults));
    let archive = match std::env::var_os(STORE_FAULTS) {
        Some(_) => OpenArchive::new(|_, url| FaultyStore::open(url, false)),
        None => OpenArchive::default(),
    };
    let seams = Seams { vfs, build, clock, archive, journal_region_bytes: JOURNAL_REGION_BYTES, ..Seams::default() };
    let runtime = runtime_builder(config.worker_threads).build()?;
    runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let node = tokio::select! {
            node = Node::start_extended(config, seams, extended) => Some(node?),
            _ = terminate.recv() => None,
        };
        let Some(node) = node else {
            end_process_after(stop_within);
            return Ok(());
        };
        tracing::info!("ready");
        let expelled = tokio::select! {
            _ = terminate.recv() => None,
            why = node.expelled() => Some(why),
        };
        end_process_after(stop_within);
        node.stop().await;
        match expelled {
            Some(Expulsion::NotUnderstood(reason)) => Err(reason.into()),
            Some(Expulsion::Displaced(address)) => Err(format!("this node is also running at {address}").into()),
            Some(Expulsion::Removed | Expulsion::Disowned) | None => Ok(()),
        }
    })
}
