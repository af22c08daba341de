//! A node that must not start reports the reason in one line, and does not affect the other nodes.

use std::{fs, process::Command, time::Duration};

use quorate_chaos_tests::harness::{Cluster, Node, NodeKind, WayIn, alone, free_ports, until};

const REFUSED_WITHIN: Duration = Duration::from_secs(40);

/// Starts a node that refuses to run, and returns the line with the reason.
pub(crate) async fn refusal(node: &mut Node) -> String {
    let logged = node.log().len();
    node.start();
    let status = node.exited(REFUSED_WITHIN).await;
    let log = node.log().split_off(logged);
    assert_eq!(status.code(), Some(1), "{log}");
    let mut reasons = log.lines().filter(|line| line.starts_with("quorate-node: "));
    let reason = reasons.next().unwrap_or_else(|| panic!("no reason: {log}")).to_owned();
    assert!(reasons.next().is_none() && log.lines().last() == Some(&reason), "not one last line: {log}");
    assert!(!log.contains("panicked"), "{log}");
    reason
}

/// A node outside of the cluster, with its own ports and no data.
fn outsider(cluster: &Cluster, name: &str, seeds: Option<&str>) -> Node {
    let ports = free_ports(2);
    let alone = format!("127.0.0.1:{}", ports[1]);
    let seeds = WayIn::Seeds(seeds.unwrap_or(&alone).to_owned());
    Node::new(NodeKind::Shipped, &cluster.directory().join(name), (ports[0], ports[1]), seeds)
}

async fn assert_goes_on(cluster: &Cluster) {
    let cli = cluster.cli();
    cli.ok(&["produce", "orders"], b"goes on\n").await;
    let read = cli.ok(&["consume", "orders"], b"").await;
    assert!(read.ends_with(b"goes on\n"), "{}", String::from_utf8_lossy(&read));
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_another_cluster_is_refused() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let client = cluster.client().await;
    cluster.create_topic(&client, "orders", 1).await;
    let mut other = Cluster::start(NodeKind::Shipped, 1).await;
    other.nodes[0].stop().await;
    cluster.nodes[2].kill_9();
    let place = cluster.directory().join("other");
    let third = &cluster.nodes[2];
    let mut intruder = Node::new(NodeKind::Shipped, &place, (third.client_port, third.peer_port), third.way_in.clone());
    fs::create_dir_all(&place).unwrap();
    fs::rename(&other.nodes[0].data_dir, &intruder.data_dir).unwrap();
    let reason = refusal(&mut intruder).await;
    println!("{reason}");
    assert!(reason.contains("belongs to cluster"), "{reason}");
    assert_goes_on(&cluster).await;
    cluster.nodes[2].start();
    cluster.wait_until_up().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_or_port_in_use_is_refused() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 1).await;
    let used = &cluster.nodes[0];

    let mut same_data = outsider(&cluster, "same-data", None);
    same_data.data_dir.clone_from(&used.data_dir);
    let reason = refusal(&mut same_data).await;
    println!("{reason}");
    assert!(reason.contains("in use") && reason.contains("--data-dir"), "{reason}");

    let mut same_client_port = outsider(&cluster, "same-client-port", None);
    same_client_port.client_port = used.client_port;
    let reason = refusal(&mut same_client_port).await;
    println!("{reason}");
    assert!(reason.contains(&used.client_address()) && reason.contains("--listen"), "{reason}");

    let mut same_peer_port = outsider(&cluster, "same-peer-port", Some(&used.peer_address()));
    same_peer_port.peer_port = used.peer_port;
    let reason = refusal(&mut same_peer_port).await;
    println!("{reason}");
    assert!(reason.contains(&used.peer_address()) && reason.contains("--peer-listen"), "{reason}");
    cluster.wait_until_up().await;
}

/// Checks that a process exits because another one is running as node 3, at this address.
async fn assert_exits_as_duplicate(node: &mut Node, running_at: &str) {
    let status = node.exited(REFUSED_WITHIN).await;
    let log = node.log();
    let reason = format!("quorate-node: another process is already running as node 3 at {running_at}");
    assert!(status.code() == Some(3) && log.lines().last().is_some_and(|line| line.starts_with(&reason)), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn of_a_node_and_its_copy_the_one_that_comes_later_exits() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let client = cluster.client().await;
    cluster.create_topic(&client, "orders", 1).await;
    let mut copy = outsider(&cluster, "copy", None);
    fs::create_dir_all(&copy.data_dir).unwrap();
    cluster.nodes[2].stop().await;
    let copied = Command::new("cp").arg("-R").arg(cluster.nodes[2].data_dir.join(".")).arg(&copy.data_dir).status();
    assert!(copied.unwrap().success());
    cluster.nodes[2].start();
    cluster.wait_until_up().await;
    copy.start();
    assert_exits_as_duplicate(&mut copy, &cluster.nodes[2].peer_address()).await;
    assert!(cluster.nodes[2].log().contains("rejected a second process"));

    // A rejected copy stays out when it is restarted while the original does not respond.
    cluster.nodes[2].pause();
    copy.start();
    let status = copy.exited(REFUSED_WITHIN).await;
    assert!(status.code() == Some(3) && copy.log().contains("was rejected earlier"), "{}", copy.log());

    // Any other copy cannot be told from a node that has moved.
    fs::remove_file(copy.data_dir.join("rejected-copy")).unwrap();
    copy.start();
    let registered = async || {
        let nodes = client.cluster_info().await.map_err(|error| error.to_string())?.nodes;
        let is_registered = nodes.iter().any(|node| node.peer_address.to_string() == copy.peer_address());
        if is_registered { Ok(()) } else { Err(format!("{nodes:?}")) }
    };
    until("the copy is registered", REFUSED_WITHIN, registered).await;
    cluster.nodes[2].resume();
    assert_exits_as_duplicate(&mut cluster.nodes[2], &copy.peer_address()).await;
    assert_goes_on(&cluster).await;
}
