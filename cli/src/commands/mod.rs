//! The commands, one per file.

mod archive;
mod bench;
mod cluster;
mod completions;
pub(crate) mod consume;
mod context;
mod doctor;
mod get;
mod grant;
mod group;
mod local;
mod log;
mod man;
mod mirror;
mod node;
mod pipe;
mod produce;
mod quota;
mod security;
mod table;
mod tls;
mod token;
mod topic;
mod transaction;
mod user;

use std::io;

use clap::Subcommand;
use quorate_cluster_config::LogLines;

use crate::cli::Cli;
use crate::context::Context;
use crate::error::Failure;

/// The commands of `quorate`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a cluster of real nodes on this machine
    #[command(subcommand)]
    Local(local::LocalCommand),
    /// Show cluster information, health and tasks, and rebalance replicas
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// List, invite, add, drain and remove nodes
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// Show node certificates and manage the certificate authority (CA)
    #[command(subcommand)]
    Tls(tls::TlsCommand),
    /// Create, list, describe, alter, compact, trim, recover, restore and delete topics
    #[command(subcommand)]
    Topic(topic::TopicCommand),
    /// List, describe, reset and delete consumer groups
    #[command(subcommand)]
    Group(group::GroupCommand),
    /// List, describe and abort transactions
    #[command(subcommand)]
    Transaction(transaction::TransactionCommand),
    /// Back up the cluster continuously, and check the backup
    #[command(subcommand)]
    Archive(archive::ArchiveCommand),
    /// Copy topics and consumer groups from Kafka or another cluster, with their offsets
    #[command(subcommand)]
    Mirror(mirror::MirrorCommand),
    /// Create, list, describe and delete users, and change their passwords
    #[command(subcommand)]
    User(user::UserCommand),
    /// Create, list and revoke access tokens for applications
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Grant, list, revoke and check permissions
    Grant(grant::GrantArgs),
    /// Set, list and clear per-user quotas
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Show and change authentication and encryption settings
    #[command(subcommand)]
    Security(security::SecurityCommand),
    /// Append the lines of stdin or of a file to a topic
    Produce(produce::ProduceArgs),
    /// Print the records of a topic
    Consume(consume::ConsumeArgs),
    /// Transform or copy records into another topic, exactly once
    Pipe(pipe::PipeArgs),
    /// Print the latest value of one key
    Get(get::GetArgs),
    /// Print the current value of each key of a topic
    Table(table::TableArgs),
    /// Measure throughput and latency of a cluster or a disk
    #[command(subcommand)]
    Bench(bench::BenchCommand),
    /// Manage saved cluster connections and select the default
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Check whether this machine is suitable for running a node
    Doctor(doctor::DoctorArgs),
    /// Generate a shell completion script
    Completions(completions::CompletionsArgs),
    /// Write the man pages of all commands to a directory
    #[command(hide = true)]
    Man(man::ManArgs),
    /// Inspect a replica's log files, without a cluster
    #[command(subcommand)]
    Log(log::LogCommand),
}

/// Runs a command to completion.
pub(crate) fn run(cli: Cli) -> Result<(), Failure> {
    trace_if_asked()?;
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().map_err(|error| {
            Failure::message(format!("cannot start, {error}, check the process and open file limits"))
        })?;
    let context = Context::new(&cli.global);
    let outcome = runtime.block_on(async {
        match cli.command {
            Command::Local(command) => local::run(&context, command).await,
            Command::Cluster(command) => cluster::run(&context, command).await,
            Command::Node(command) => node::run(&context, command).await,
            Command::Tls(command) => tls::run(&context, command).await,
            Command::Topic(command) => topic::run(&context, command).await,
            Command::Group(command) => group::run(&context, command).await,
            Command::Transaction(command) => transaction::run(&context, command).await,
            Command::User(command) => user::run(&context, command).await,
            Command::Token(command) => token::run(&context, command).await,
            Command::Grant(args) => grant::run(&context, args).await,
            Command::Quota(command) => quota::run(&context, command).await,
            Command::Security(command) => security::run(&context, command).await,
            Command::Produce(args) => produce::run(&context, args).await,
            Command::Consume(args) => consume::run(&context, args).await,
            Command::Archive(command) => archive::run(&context, command).await,
            Command::Mirror(command) => mirror::run(&context, command).await,
            Command::Pipe(args) => pipe::run(&context, args).await,
            Command::Get(args) => get::run(&context, args).await,
            Command::Table(args) => table::run(&context, args).await,
            Command::Bench(command) => bench::run(&context, command).await,
            Command::Log(command) => log::run(&context, command),
            Command::Context(command) => context::run(&context, command).await,
            Command::Doctor(args) => doctor::run(&context, &args).await,
            Command::Completions(args) => completions::run(&args),
            Command::Man(args) => man::run(&args),
        }
    });
    // Do not wait for tasks that still run, such as a connection attempt.
    runtime.shutdown_background();
    outcome
}

/// Writes traces of the SDK to stderr, if `QUORATE_LOG_FILTER` is set.
fn trace_if_asked() -> Result<(), Failure> {
    const VARIABLE: &str = "QUORATE_LOG_FILTER";
    let Some(filter) = std::env::var_os(VARIABLE).filter(|filter| !filter.is_empty()) else {
        return Ok(());
    };
    let filter = tracing_subscriber::EnvFilter::try_new(filter.to_string_lossy()).map_err(|error| {
        Failure::Usage(format!(
            "{VARIABLE} is not a valid log filter, {error}, use a value such as info or quorate=debug"
        ))
    })?;
    // Traces contain text from nodes, so escape sequences are escaped. Color codes would be escaped too.
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(|| LogLines(io::stderr())).with_ansi(false).init();
    Ok(())
}
