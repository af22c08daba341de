//! `quorate node list`

use clap::Args;
use quorate::NodeId;
use quorate_views::NodeView;
use serde::Serialize;

use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View};

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  quorate node list --output json\n  quorate node list --keys")]
pub(crate) struct ListArgs {
    /// Show the public keys with which the nodes authenticate each other
    #[arg(long)]
    keys: bool,
}

#[derive(Serialize)]
#[serde(transparent)]
struct NodesView {
    nodes: Vec<NodeView>,
}

pub(crate) async fn run(context: &Context, args: ListArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let info = context.within("fetching the nodes", client.cluster_info()).await?;
    let nodes = info.nodes.iter().map(|node| NodeView::new(node, info.metadata_leader == Some(node.id)));
    let mut nodes: Vec<NodeView> = nodes.collect();
    if args.keys {
        let keys = context.within("fetching the keys", client.peers()).await?.keys;
        for node in &mut nodes {
            node.key = Some(keys.get(&NodeId(node.id)).map(ToString::to_string));
        }
    }
    context.show(&NodesView { nodes })
}

fn state_in_words(node: &NodeView) -> String {
    let drained = if node.drained { ", drained" } else { "" };
    let leaving = match node.leaving {
        None => "",
        Some("dead") => ", removed as dead",
        Some(_) => ", leaving",
    };
    format!("{}{drained}{leaving}", node.state)
}

impl NodesView {
    /// Keys get a table of their own because they would not fit on a line with the other columns.
    fn keys(&self) -> String {
        let mut columns = Columns::new(&["NODE", "PEERS", "KEY"]).right(&[0]);
        for node in &self.nodes {
            let key = node.key.clone().flatten().unwrap_or_else(|| "none yet".to_owned());
            columns.row([node.id.to_string(), node.peer_address.clone(), key]);
        }
        columns.text()
    }
}

impl View for NodesView {
    fn text(&self) -> String {
        if self.nodes.iter().any(|node| node.key.is_some()) {
            return self.keys();
        }
        let headers = ["NODE", "STATE", "RACK", "CLIENTS", "PEERS", "REPLICAS", "LEADERS", "FAILED", "METADATA"];
        let mut columns = Columns::new(&headers).right(&[0, 5, 6, 7]);
        for node in &self.nodes {
            columns.row([
                node.id.to_string(),
                state_in_words(node),
                node.rack.clone().unwrap_or_default(),
                node.client_address.clone(),
                node.peer_address.clone(),
                node.replicas.to_string(),
                node.leaders.to_string(),
                node.failed_replicas.to_string(),
                match (node.metadata_leader, node.metadata_voter) {
                    (true, _) => "leader",
                    (false, true) => "voter",
                    (false, false) => "copy",
                }
                .to_owned(),
            ]);
        }
        columns.text()
    }
}
