//! `quorate local status`

use clap::Args;
use futures::future::join_all;
use quorate::ClusterInfo;
use serde::Serialize;

use super::DirArg;
use crate::context::Context;
use crate::error::Failure;
use crate::local::state::{LocalDir, LocalNode};
use crate::local::wait;
use crate::output::{Columns, View, or_dash};

#[derive(Debug, Args)]
#[command(after_help = "\
STATE is up (the node responds), silent (its process is running but does not respond), stopped, or removed (from the \
cluster; it is not restarted). NODE is the number that `kill` and `restart` accept; ID is the node ID in the cluster.

Example:
  quorate local status --dir /tmp/five")]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    dir: DirArg,
}

#[derive(Serialize)]
struct StatusView {
    dir: String,
    nodes: Vec<NodeView>,
}

#[derive(Serialize)]
struct NodeView {
    number: u16,
    id: Option<u64>,
    state: &'static str,
    pid: Option<u32>,
    client_address: String,
    peer_address: String,
    data_dir: String,
    log: String,
}

pub(crate) async fn run(context: &Context, args: StatusArgs) -> Result<(), Failure> {
    let dir = args.dir.resolve()?;
    let mut cluster = dir.load_existing()?;
    let answers = join_all(cluster.nodes.iter().map(answer)).await;
    for info in answers.iter().flatten() {
        cluster.learn(info);
    }
    let nodes = cluster.nodes.iter().zip(answers).map(|(node, answer)| NodeView::new(&dir, node, answer)).collect();
    context.show(&StatusView { dir: dir.path().display().to_string(), nodes })
}

/// Returns the response of a running node, if any.
async fn answer(node: &LocalNode) -> Option<ClusterInfo> {
    node.running()?;
    wait::probe(node).await.ok()
}

impl NodeView {
    fn new(dir: &LocalDir, node: &LocalNode, answer: Option<ClusterInfo>) -> Self {
        let process = node.running();
        let state = match (process, &answer) {
            (None, _) if node.standing.removed => "removed",
            (None, _) => "stopped",
            (Some(_), None) => "silent",
            (Some(_), Some(_)) => "up",
        };
        Self {
            number: node.number,
            id: answer.map(|info| info.answered_by.0),
            state,
            pid: process.map(|process| process.pid),
            client_address: node.client_address().to_string(),
            peer_address: node.peer_address().to_string(),
            data_dir: node.data_dir.display().to_string(),
            log: dir.log_path(node.number).display().to_string(),
        }
    }
}

impl View for StatusView {
    fn text(&self) -> String {
        let headers = ["NODE", "STATE", "ID", "PID", "CLIENTS", "PEERS", "DATA"];
        let mut columns = Columns::new(&headers).right(&[0, 2, 3]);
        for node in &self.nodes {
            columns.row([
                node.number.to_string(),
                node.state.to_owned(),
                or_dash(node.id),
                or_dash(node.pid),
                node.client_address.clone(),
                node.peer_address.clone(),
                node.data_dir.clone(),
            ]);
        }
        columns.text()
    }
}
