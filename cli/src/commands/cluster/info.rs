//! `quorate cluster info`

use clap::Args;
use quorate_views::ClusterView;

use crate::context::Context;
use crate::error::Failure;
use crate::output::{View, fields, nodes, or_dash, time};

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate cluster info --server node1:7101,node2:7101")]
pub(crate) struct InfoArgs {}

pub(crate) async fn run(context: &Context) -> Result<(), Failure> {
    let client = context.connect().await?;
    let info = context.within("fetching cluster information", client.cluster_info()).await?;
    context.show(&ClusterView::new(&info))
}

impl View for ClusterView {
    fn text(&self) -> String {
        let recoveries = self.metadata_recoveries.iter().map(|row| {
            let time = time(row.decided_at_ms);
            let lost = nodes(&row.lost_nodes);
            format!("\n{time}: metadata was recovered from node {} alone; abandoned: {lost}", row.node)
        });
        let head = fields([
            ("Cluster", self.cluster_id.clone()),
            ("Responding node", self.answered_by.to_string()),
            ("Metadata leader", or_dash(self.metadata_leader)),
            ("Metadata index", self.metadata_index.to_string()),
            ("Nodes", format!("{} of {} up", self.nodes_up, self.nodes)),
            ("Topics", self.topics.to_string()),
            ("Partitions", self.partitions.to_string()),
            ("Metadata level", self.metadata_level.to_string()),
        ]);
        head + &recoveries.collect::<String>()
    }
}
