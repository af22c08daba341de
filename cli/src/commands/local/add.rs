//! `quorate local add`

use clap::Args;
use quorate_cluster_config::Name;
use serde::Serialize;

use super::DirArg;
use crate::context::Context;
use crate::error::Failure;
use crate::local::{binary, ports, secure, spawn, wait};
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "\
Starts another node on the next ports and returns once it has joined the cluster and responds. Its share of the \
replicas is then reassigned to it; see `quorate cluster tasks --watch`. The node ID assigned by the cluster may differ \
from the local node number; see `quorate node list`.

Examples:
  quorate local add
  quorate local add --rack b && quorate cluster tasks --watch")]
pub(crate) struct AddArgs {
    /// The rack (failure domain) of the new node
    #[arg(long, value_name = "NAME", value_parser = Name::parse)]
    rack: Option<Name>,
    #[command(flatten)]
    dir: DirArg,
}

#[derive(Serialize)]
struct AddedView {
    number: u16,
    /// The node's id in the cluster.
    node: u64,
    client_address: String,
}

pub(crate) async fn run(context: &Context, args: AddArgs) -> Result<(), Failure> {
    let context = context.with_timeout_default(wait::START_TIMEOUT_DEFAULT);
    let dir = args.dir.resolve()?;
    dir.load_existing()?;
    let program = binary::find()?;
    let _lock = dir.lock(context.deadline()).await?;
    let mut cluster = dir.load_existing()?;
    if cluster.running().is_empty() {
        let dir_flag = dir.flag();
        return Err(Failure::message(format!(
            "the local cluster is not running, start it with `quorate local start{dir_flag}`"
        )));
    }
    wait::learn(&mut cluster).await;
    let number = cluster.add(&dir, args.rack)?;
    ports::ensure_free(&[cluster.node(number)?.ports()])?;
    if cluster.context.is_some() {
        secure::invite(&dir, &cluster, number, context.timeout()).await?;
    }
    let started = spawn::start(&program, &dir, &mut cluster, number)?;
    wait::until_answering(&dir, cluster.node(number)?, &[started], context.deadline()).await?;
    let info = wait::probe(cluster.node(number)?).await.map_err(Failure::message)?;
    cluster.learn(&info);
    dir.save(&cluster)?;
    // The invitation is single-use and no longer needed. A cluster without authentication has none.
    drop(std::fs::remove_file(dir.invitation(number)));
    let client_address = cluster.node(number)?.client_address().to_string();
    context.show(&AddedView { number, node: info.answered_by.0, client_address })
}

impl View for AddedView {
    fn text(&self) -> String {
        format!("node {} at {} joined with ID {}", self.number, self.client_address, self.node)
    }
}
