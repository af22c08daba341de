//! The command line of `quorate-node`.

use std::{path::PathBuf, sync::LazyLock};

use clap::{
    Parser, Subcommand,
    builder::{OsStringValueParser, TypedValueParser},
};
use quorate_cluster_config::{
    ConfigError, ExtendedConfig, Loaded, NodeConfig, Resources, Sources, built_from, version_output,
};

static VERSION: LazyLock<String> = LazyLock::new(|| version_output(env!("CARGO_PKG_VERSION"), commit()));

/// Returns the commit that this binary was built from.
pub(crate) fn commit() -> Option<&'static str> {
    built_from(option_env!("QUORATE_COMMIT"), env!("CARGO_MANIFEST_DIR"))
}

/// Parses a path that becomes a setting. Settings are text.
fn text_path() -> impl TypedValueParser<Value = String> {
    let advice = "the path is not valid UTF-8; rename it, or use a symbolic link to it";
    OsStringValueParser::new().try_map(move |path| path.into_string().map_err(|_| advice))
}

/// Runs one node of a Quorate cluster.
///
/// Every setting can also be specified in the TOML file given by --config, or as an environment variable
/// (QUORATE_LISTEN, QUORATE_LOG__WRITER_THREADS, …). Flags override the environment, and the environment overrides the
/// file.
#[derive(Debug, Parser)]
#[command(
    version = VERSION.as_str(),
    args_conflicts_with_subcommands = false,
    after_help = "Example: a three-node cluster on one machine; run this three times with different ports and \
    directories:\n  \
    quorate-node --data-dir /var/lib/quorate/1 --listen 127.0.0.1:7101 --peer-listen 127.0.0.1:7201 \\\n      \
    --http-listen 127.0.0.1:7301 --seeds 127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203\n\n\
Example: add a node to that cluster:\n  \
    quorate-node --data-dir /var/lib/quorate/4 --listen 127.0.0.1:7104 --peer-listen 127.0.0.1:7204 \\\n      \
    --http-listen 127.0.0.1:7304 --join 127.0.0.1:7201,127.0.0.1:7202\n\n\
A new cluster without --cluster-secret-file or --open accepts only loopback and private addresses.\n\n\
Exit codes:\n  \
    0  stopped by a signal, or removed by `quorate node remove`\n  \
    1  failed; the error is printed as one line on stderr\n  \
    2  invalid command line\n  \
    3  other nodes report that this node was removed, either as dead or before it started, or that it is already running"
)]
pub(crate) struct Args {
    /// Configuration file in TOML format
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Directory for all of the node's data
    #[arg(long, global = true, value_name = "DIR", value_parser = text_path())]
    data_dir: Option<String>,
    /// Address to listen on for clients [default: 127.0.0.1:7101]
    #[arg(long, global = true, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Address advertised to clients, if different from --listen
    #[arg(long, global = true, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// Additional client listeners, each with its advertised address and, optionally, the only stream that Kafka
    /// clients see on it
    #[arg(long, global = true, value_name = "NAME=HOST:PORT [advertise=HOST:PORT] [stream=NAME],…")]
    listeners: Option<String>,
    /// Address to listen on for other nodes [default: 127.0.0.1:7201]
    #[arg(long, global = true, value_name = "HOST:PORT")]
    peer_listen: Option<String>,
    /// Address advertised to other nodes, if different from --peer-listen
    #[arg(long, global = true, value_name = "HOST:PORT")]
    peer_advertise: Option<String>,
    /// Address to listen on for HTTP (API, console, /metrics, /livez, /readyz), or off to disable HTTP [default:
    /// 127.0.0.1:7301]
    #[arg(long, global = true, value_name = "HOST:PORT|off")]
    http_listen: Option<String>,
    /// Peer addresses of the nodes that form the cluster; use the same list on every node. A node that is not in the
    /// list joins their cluster
    #[arg(long, global = true, value_name = "HOST:PORT,…")]
    seeds: Option<String>,
    /// Peer addresses of an existing cluster to join. A node that has data uses them only to find nodes that have
    /// moved
    #[arg(long, global = true, value_name = "HOST:PORT,…", conflicts_with_all = ["seeds", "standby"])]
    join: Option<String>,
    /// If this node has no data yet, wait until `quorate node add` adds it to a cluster
    #[arg(long, global = true, conflicts_with = "seeds")]
    standby: bool,
    /// Accept connections from public addresses even though the cluster requires no authentication; anyone who can
    /// connect has full access
    #[arg(long, global = true)]
    open: bool,
    /// File containing the secret of a new cluster, the same on all seeds. The cluster then requires authentication and
    /// uses mutual TLS between nodes. See `quorate tls secret`
    #[arg(long, global = true, value_name = "FILE", value_parser = text_path())]
    cluster_secret_file: Option<String>,
    /// File containing the invitation that a new node needs to join a cluster with mutual TLS. See `quorate node
    /// invite`
    #[arg(long, global = true, value_name = "FILE", value_parser = text_path())]
    invitation_file: Option<String>,
    /// Failure domain of this node; the replicas of a partition are spread over as many domains as possible
    #[arg(long, global = true, value_name = "NAME")]
    rack: Option<String>,
    /// Archive from which a new cluster is restored, the same on all seeds
    #[arg(long, global = true, value_name = "URL")]
    restore_from: Option<String>,
    /// Time up to which the cluster is restored, such as 2027-01-31T12:00 or @-2h [default: the newest point]
    #[arg(long, global = true, value_name = "TIME")]
    restore_to: Option<String>,
    /// Hash of the point to restore, instead of a time
    #[arg(long, global = true, value_name = "HASH")]
    restore_point: Option<String>,
    /// Show what --restore-from would restore, and exit
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Inspect an archive; needs no running cluster
    Archive {
        #[command(subcommand)]
        command: ArchiveCommand,
    },
    /// Inspect the configuration
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Check whether the node that runs with these settings is ready; exit code 0 if it is, 1 if not
    #[command(after_help = "Examples:\n  quorate-node ready --config /etc/quorate/node.toml\n  \
        quorate-node ready --config /etc/quorate/node.toml --caught-up   # before restarting the next node")]
    Ready {
        /// Also require that all of the node's replicas have caught up with their leaders since it started
        #[arg(long)]
        caught_up: bool,
    },
    /// Write the man pages to a directory
    #[command(hide = true)]
    Man {
        /// Output directory, which must exist
        directory: PathBuf,
    },
    /// Recover the metadata from this node after a majority of the metadata voters are permanently lost; causes data
    /// loss
    ///
    /// The node must be stopped. Without --accept-data-loss, the command only shows the node's metadata state. Recover
    /// on exactly one surviving node, the one with the highest last entry. Then start that node, followed by the
    /// others, which copy the metadata from it.
    ///
    /// Metadata changes after that entry, such as new topics, nodes and reassignments, are lost. The lost nodes are
    /// treated as dead and must never be started again with their old data. Afterwards, run `quorate topic recover` for
    /// partitions without a majority.
    #[command(after_help = "Examples:\n  quorate-node recover-metadata --data-dir /var/lib/quorate/1 --lost 2,3\n  \
        quorate-node recover-metadata --data-dir /var/lib/quorate/1 --lost 2,3 --accept-data-loss")]
    RecoverMetadata {
        /// IDs of the permanently lost nodes
        #[arg(long, value_name = "N,…", value_delimiter = ',', required = true)]
        lost: Vec<u64>,
        /// Accept the loss of metadata changes that only the lost nodes have
        #[arg(long)]
        accept_data_loss: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print every setting with its value and source
    Show,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ArchiveCommand {
    /// List the points that can be restored, oldest first
    List {
        /// The directory or the s3:// URL of the archive, or of one cluster in it [default: archive.url]
        url: Option<String>,
    },
    /// Check all objects and the hash chain; exit code 1 if there is a problem
    Verify {
        /// The directory or the s3:// URL of the archive, or of one cluster in it [default: archive.url]
        url: Option<String>,
        /// Also require a point with this hash
        #[arg(long, value_name = "HASH")]
        expect: Option<String>,
    },
    /// Respond to the quorate command, in the encoding of the protocol
    #[command(hide = true)]
    Report {
        kind: ReportKind,
        url: Option<String>,
        /// The topic, or the expected hash
        argument: Option<String>,
    },
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum ReportKind {
    Plan,
    Points,
    Verify,
}

impl Args {
    pub(crate) fn load(&self) -> Result<(Loaded, ExtendedConfig), ConfigError> {
        // An archive is inspected without one.
        let data_dir = self
            .data_dir
            .clone()
            .or((self.dry_run || matches!(self.command, Some(Command::Archive { .. }))).then(|| ".".to_owned()));
        let flags = [
            ("data_dir", &data_dir),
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
            ("archive.restore_from", &self.restore_from),
            ("archive.restore_to", &self.restore_to),
            ("archive.restore_point", &self.restore_point),
        ];
        let flags = flags.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value.clone()?))).collect();
        let sources = Sources { file: self.config.clone(), flags, ..Sources::default() };
        NodeConfig::load_for(&sources.with_process_environment(), Resources::of_this_process())
    }
}
