//! The default addresses of the cluster, if neither flags, variables nor contexts select one.

use quorate_cluster_config::{Address, CLIENT_PORT_DEFAULT};

use super::state::{LocalCluster, LocalDir, LocalNode};

/// The default port on this machine. If it belongs to a local cluster, the addresses of its other running nodes follow,
/// because the first node may be stopped or removed.
pub(crate) fn defaults() -> Vec<Address> {
    let cluster = LocalDir::resolve(None).and_then(|dir| dir.load()).ok().flatten();
    with_others(cluster.as_ref(), |node| node.running().is_some())
}

fn with_others(cluster: Option<&LocalCluster>, runs: impl Fn(&LocalNode) -> bool) -> Vec<Address> {
    let usual = Address::loopback(CLIENT_PORT_DEFAULT);
    let cluster = cluster.filter(|cluster| cluster.nodes.iter().any(|node| node.client_address() == usual));
    let running = cluster.into_iter().flat_map(LocalCluster::members).filter(|node| runs(node));
    let others: Vec<_> = running.map(LocalNode::client_address).filter(|address| *address != usual).collect();
    [vec![usual], others].concat()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::num::NonZeroU16;

    use super::*;
    use crate::local::ports;

    #[test]
    fn the_other_nodes_of_a_local_cluster_stand_in_for_the_first() {
        let dir = LocalDir::resolve(Some(std::path::Path::new("/nowhere"))).unwrap();
        let cluster = |base_port: u16| {
            let base_port = NonZeroU16::new(base_port).unwrap();
            LocalCluster::new(&dir, base_port, &ports::assign(base_port, 3).unwrap())
        };
        let ports = |cluster: Option<&LocalCluster>, runs: fn(&LocalNode) -> bool| {
            with_others(cluster, runs).iter().map(Address::port).collect::<Vec<_>>()
        };
        let mut here = cluster(7101);
        assert_eq!(ports(Some(&here), |_| true), [7101, 7102, 7103]);
        here.note_removed(1);
        assert_eq!(ports(Some(&here), |node| node.number != 2), [7101, 7103]);
        assert_eq!(ports(Some(&here), |_| false), [7101]);
        assert_eq!(ports(Some(&cluster(8101)), |_| true), [7101], "another cluster may be at the usual port");
        assert_eq!(ports(None, |_| true), [7101]);
    }
}
