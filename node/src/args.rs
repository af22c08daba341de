//! The command line of `quorate-node`.

use std::{path::PathBuf, sync::LazyLock};

use clap::{Parser, Subcommand};
use quorate_cluster_config::{ConfigError, Loaded, NodeConfig, Sources, built_from, version_output};

static VERSION: LazyLock<String> = LazyLock::new(|| version_output(env!("CARGO_PKG_VERSION"), commit()));

/// The commit that this program was built from.
pub(crate) fn commit() -> Option<&'static str> {
    built_from(option_env!("QUORATE_COMMIT"), env!("CARGO_MANIFEST_DIR"))
}

/// One node of a Quorate cluster.
///
/// Every setting can also stand in the file given by --config (TOML) or in the environment (QUORATE_LISTEN,
/// QUORATE_LOG__WRITER_THREADS, …); a flag wins over the environment, the environment over the file.
#[derive(Debug, Parser)]
#[command(
    version = VERSION.as_str(),
    args_conflicts_with_subcommands = false,
    after_help = "Example: a cluster of three on one machine; run this three times with other ports and directories:\n  \
    quorate-node --data-dir /var/lib/quorate/1 --listen 127.0.0.1:7101 --peer-listen 127.0.0.1:7201 \\\n      \
    --http-listen 127.0.0.1:7301 --seeds 127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203\n\n\
Example: another node for that cluster:\n  \
    quorate-node --data-dir /var/lib/quorate/4 --listen 127.0.0.1:7104 --peer-listen 127.0.0.1:7204 \\\n      \
    --http-listen 127.0.0.1:7304 --join 127.0.0.1:7201,127.0.0.1:7202\n\n\
A new cluster that other machines can reach needs --cluster-secret-file or --open.\n\n\
Exit code 0: stopped by a signal, or removed by `quorate node remove`; 1: failed, with one line on stderr; 2: the command line \
itself is wrong; 3: the other nodes say that this one was removed, as dead or before this start."
)]
pub(crate) struct Args {
    /// A TOML file with settings
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The directory that holds all of the node's data
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Option<String>,
    /// Where clients connect [default: 127.0.0.1:7101]
    #[arg(long, global = true, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// What clients are told to connect to, if not --listen
    #[arg(long, global = true, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// Further addresses for clients, each with what its clients are told to connect to, and perhaps the one stream that Kafka
    /// clients see there
    #[arg(long, global = true, value_name = "NAME=HOST:PORT [advertise=HOST:PORT] [stream=NAME],…")]
    listeners: Option<String>,
    /// Where other nodes connect [default: 127.0.0.1:7201]
    #[arg(long, global = true, value_name = "HOST:PORT")]
    peer_listen: Option<String>,
    /// What other nodes are told to connect to, if not --peer-listen
    #[arg(long, global = true, value_name = "HOST:PORT")]
    peer_advertise: Option<String>,
    /// Where /metrics, /livez and /readyz are answered; off: nowhere [default: 127.0.0.1:7301]
    #[arg(long, global = true, value_name = "HOST:PORT|off")]
    http_listen: Option<String>,
    /// Peer addresses of the nodes that form the cluster, the same everywhere: a node that is not among them joins their cluster
    #[arg(long, global = true, value_name = "HOST:PORT,…")]
    seeds: Option<String>,
    /// Peer addresses of nodes of a cluster that this node joins, as long as it has no data
    #[arg(long, global = true, value_name = "HOST:PORT,…", conflicts_with_all = ["seeds", "standby"])]
    join: Option<String>,
    /// Wait, as long as this node has no data, until `quorate node add` adds it to a cluster
    #[arg(long, global = true, conflicts_with = "seeds")]
    standby: bool,
    /// Let a new cluster form open although other machines can reach it: everybody who does may do everything
    #[arg(long, global = true)]
    open: bool,
    /// A file with the secret of a new cluster, the same on all seeds: the cluster forms closed. See `quorate tls secret`
    #[arg(long, global = true, value_name = "FILE")]
    cluster_secret_file: Option<String>,
    /// A file with the invitation that a closed cluster wants of a new node. See `quorate node invite`
    #[arg(long, global = true, value_name = "FILE")]
    invitation_file: Option<String>,
    /// The failure domain this node is in: replicas of a partition are spread over as many domains as possible
    #[arg(long, global = true, value_name = "NAME")]
    rack: Option<String>,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Shows the configuration
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Asks the running node with the same settings whether it is ready: exit code 0 if it is, 1 if not
    #[command(after_help = "Examples:\n  quorate-node ready --config /etc/quorate/node.toml\n  \
        quorate-node ready --config /etc/quorate/node.toml --caught-up   # before the next node is restarted")]
    Ready {
        /// Only once all of its replicas have caught up with their leaders since its start
        #[arg(long)]
        caught_up: bool,
    },
    /// Writes the manual pages into a directory
    #[command(hide = true)]
    Man {
        /// The directory, which must exist
        directory: PathBuf,
    },
    /// Recovers the metadata from this node alone, after a majority of the nodes that vote on them is gone for good: data are lost
    ///
    /// The node must be stopped. Without --accept-data-loss the command only shows what the node holds. Of the nodes that are left,
    /// the one with the greatest last entry holds most: recover there and only there, then start it and the others. They take the
    /// metadata from it. What was decided after its last entry is lost: topics, nodes, moves of replicas. The lost nodes count as
    /// dead and must never be started again with their data. Partitions without a majority need `quorate topic recover` after that.
    #[command(after_help = "Examples:\n  quorate-node recover-metadata --data-dir /var/lib/quorate/1 --lost 2,3\n  \
        quorate-node recover-metadata --data-dir /var/lib/quorate/1 --lost 2,3 --accept-data-loss")]
    RecoverMetadata {
        /// The nodes that are gone for good
        #[arg(long, value_name = "N,…", value_delimiter = ',', required = true)]
        lost: Vec<u64>,
        /// Accept the loss of what only the lost nodes have
        #[arg(long)]
        accept_data_loss: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Prints every setting with its value and where that comes from
    Show,
}

impl Args {
    pub(crate) fn load(&self) -> Result<Loaded, ConfigError> {
        let flags = [
            ("data_dir", &self.data_dir),
            ("listen", &self.listen),
            ("advertise", &self.advertise),
            ("listeners", &self.listeners),
            ("peer_listen", &self.peer_listen),
            ("peer_advertise", &self.peer_advertise),
            ("http_listen", &self.http_listen),
            ("seeds", &self.seeds),
            ("join", &self.join),
            ("standby", &self.standby.then(|| "true".to_owned())),
            ("open", &self.open.then(|| "true".to_owned())),
            ("cluster_secret_file", &self.cluster_secret_file),
            ("invitation_file", &self.invitation_file),
            ("rack", &self.rack),
        ];
        let flags = flags.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value.clone()?))).collect();
        let sources = Sources { file: self.config.clone(), flags, ..Sources::default() };
        NodeConfig::load(&sources.with_process_environment())
    }
}
