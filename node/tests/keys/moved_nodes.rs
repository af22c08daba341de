//! Nodes that return with their data at other addresses.

use quorate::Address;
use quorate_cluster_config::NodeConfig;
use quorate_node::Build;

use crate::{nodes::Nodes, support::free_addresses};

/// Gives these stopped nodes new addresses. Returns their peer addresses.
fn relocate(nodes: &mut Nodes, moved: &[u64]) -> Vec<Address> {
    let relocate = |node: &u64| {
        let config = nodes.config(*node);
        [config.listen, config.peer_listen] = free_addresses();
        config.peer_listen.clone()
    };
    moved.iter().map(relocate).collect()
}

/// Starts these nodes with changed settings, and waits until all running nodes know each other's addresses.
async fn start(nodes: &mut Nodes, started: &[u64], change: impl Fn(&mut NodeConfig)) {
    for node in started {
        change(nodes.config(*node));
        nodes.start_again(*node).await;
    }
    nodes.until_registered().await;
}

async fn stopped(count: usize, is_sealed: bool) -> Nodes {
    let mut nodes = Nodes::start_many(count, |_| Build::default()).await;
    if is_sealed {
        nodes.seal().await;
    }
    for node in 1..=count as u64 {
        nodes.stop(node).await;
    }
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_find_each_other_at_new_addresses_with_and_without_mutual_tls() {
    for is_sealed in [false, true] {
        let mut nodes = stopped(3, is_sealed).await;
        let seeds = relocate(&mut nodes, &[1, 2, 3]);
        start(&mut nodes, &[1, 2, 3], |config| config.seeds.clone_from(&seeds)).await;
        nodes.append_marker("moved").await;
        assert_eq!(nodes.net.count() == 0, is_sealed);
        nodes.stop_all().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_may_swap_addresses() {
    for is_sealed in [false, true] {
        let mut nodes = stopped(3, is_sealed).await;
        let before = [2, 3, 1].map(|node| nodes.config(node).clone());
        for (node, other) in (1..).zip(before) {
            let config = nodes.config(node);
            config.listen = other.listen;
            config.peer_listen = other.peer_listen;
        }
        start(&mut nodes, &[1, 2, 3], |config| config.seeds.clear()).await;
        nodes.stop_all().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn five_nodes_need_only_one_address_in_common() {
    let mut nodes = stopped(5, false).await;
    let first = relocate(&mut nodes, &[1, 2, 3, 4, 5]).swap_remove(0);
    let join = |config: &mut NodeConfig| {
        config.seeds.clear();
        config.join.extend((config.peer_listen != first).then(|| first.clone()));
    };
    // The node that all others look for comes last.
    start(&mut nodes, &[5, 4, 3, 2, 1], join).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_moves_while_one_node_stays_down_and_another_cluster_takes_an_old_address() {
    let mut nodes = stopped(3, false).await;
    let mut other = stopped(1, false).await;
    let taken = nodes.peer_address(1);
    start(&mut other, &[1], |config| (config.peer_listen, config.seeds) = (taken.clone(), Vec::new())).await;
    let seeds = relocate(&mut nodes, &[1, 2, 3]);
    start(&mut nodes, &[1, 2], |config| config.seeds.clone_from(&seeds)).await;
    start(&mut nodes, &[3], |config| config.seeds.clone_from(&seeds)).await;
    assert_eq!(other.client(1).await.cluster_info().await.unwrap().nodes.len(), 1);
    nodes.stop_all().await;
    other.stop_all().await;
}
