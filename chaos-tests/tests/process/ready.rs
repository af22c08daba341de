//! The status that a node reports to service managers, health checks and monitoring.

use std::{
    collections::BTreeSet,
    fs,
    io::ErrorKind,
    os::unix::net::UnixDatagram,
    path::Path,
    process::{Command, Output},
    time::Duration,
};

use quorate::{
    Client,
    mirror::{MirrorProgress, Mirrors},
};
use quorate_chaos_tests::{
    harness::{Cli, Node, NodeKind, WayIn, alone, binary, free_ports, recommended, servers, until},
    node_faults::NodeFaults,
};
use tempfile::TempDir;

const WITHIN: Duration = Duration::from_secs(40);

/// Two seeds, neither of them started, and the directory of their files.
fn seeds() -> (TempDir, Vec<Node>) {
    seeds_of(NodeKind::Shipped, 2)
}

fn seeds_of(kind: NodeKind, count: u16) -> (TempDir, Vec<Node>) {
    let place = tempfile::tempdir().unwrap();
    let ports = free_ports(3 * count);
    let (ports, _) = ports.as_chunks();
    let seeds: Vec<String> = ports.iter().map(|ports: &[u16; 3]| format!("127.0.0.1:{}", ports[1])).collect();
    let seed = |ports: &[u16; 3]| {
        let directory = place.path().join(ports[0].to_string());
        let mut node = Node::new(kind, &directory, (ports[0], ports[1]), WayIn::Seeds(seeds.join(",")));
        node.settings = vec![("QUORATE_HTTP_LISTEN".to_owned(), format!("127.0.0.1:{}", ports[2]))];
        node
    };
    let nodes = ports.iter().map(seed).collect();
    (place, nodes)
}

/// Asks a node as a health check does: with its own settings.
fn ready(node: &Node, arguments: &[&str]) -> Output {
    let mut command = Command::new(binary("quorate-node"));
    command.arg("ready").args(arguments).arg("--data-dir").arg(&node.data_dir);
    command.envs(node.settings.iter().cloned()).output().unwrap()
}

async fn until_ready(node: &Node, arguments: &[&str]) {
    let asked = async || match ready(node, arguments) {
        answer if answer.status.success() => Ok(()),
        answer => Err(String::from_utf8_lossy(&answer.stderr).into_owned()),
    };
    until("the node is ready", WITHIN, asked).await;
}

/// Waits until the node says that it is not ready for this reason.
async fn until_not_ready(node: &Node, arguments: &[&str], reason: &str) -> String {
    let asked = async || {
        let answer = ready(node, arguments);
        let said = String::from_utf8_lossy(&answer.stderr).into_owned();
        if answer.status.code() == Some(1) && said.contains(reason) { Ok(said) } else { Err(format!("{answer:?}")) }
    };
    until(reason, WITHIN, asked).await
}

async fn start_all(nodes: &mut [Node]) {
    nodes.iter_mut().for_each(Node::start);
    for node in &*nodes {
        until_ready(node, &["--caught-up"]).await;
    }
}

async fn metrics_of(node: &Node) -> Result<String, String> {
    let port = node.settings[0].1.rsplit_once(':').unwrap().1.parse().unwrap();
    Ok(crate::conditions::get(port, "/metrics").await?.1)
}

/// The metrics that the alerts and the board ask for. Those of a histogram or a counter have an end of their own.
fn asked_for() -> BTreeSet<String> {
    let packaging = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/monitoring");
    let files = ["alerts.yaml", "grafana/quorate.json"].map(|file| fs::read_to_string(packaging.join(file)).unwrap());
    let is_of_name = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let words = files.iter().flat_map(|file| file.split(|character| !is_of_name(character)));
    // A healthy node has no series for conditions.
    words.filter(|word| word.starts_with("quorate_") && *word != "quorate_condition").map(str::to_owned).collect()
}

/// Waits until the service manager hears this.
async fn until_told(manager: &UnixDatagram, expected: &str) {
    let mut heard = String::new();
    let hear = async || {
        let mut message = [0; 4096];
        loop {
            match manager.recv(&mut message) {
                Ok(count) => heard.push_str(&String::from_utf8_lossy(&message[..count])),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error.to_string()),
            }
        }
        if heard.contains(expected) { Ok(()) } else { Err(heard.clone()) }
    };
    until(expected, WITHIN, hear).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_manager_and_health_checks_hear_how_far_a_node_is() {
    let _alone = alone().await;
    let (place, mut nodes) = seeds();
    let socket = place.path().join("notify");
    let manager = UnixDatagram::bind(&socket).unwrap();
    manager.set_nonblocking(true).unwrap();
    nodes[0].settings.push(("NOTIFY_SOCKET".to_owned(), socket.to_str().unwrap().to_owned()));
    let silent = ready(&nodes[0], &[]);
    let error = String::from_utf8_lossy(&silent.stderr);
    assert!(silent.status.code() == Some(1) && error.contains("check that it is running"), "{error}");

    nodes[0].start();
    until_told(&manager, "READY=1\n").await;
    until_told(&manager, "STATUS=waiting for 1 of 2 seeds").await;
    let waiting = ready(&nodes[0], &[]);
    let error = String::from_utf8_lossy(&waiting.stderr);
    assert!(waiting.status.code() == Some(1) && error.contains("not part of a cluster yet"), "{error}");

    nodes[1].start();
    until_told(&manager, "STATUS=node ").await;
    until_ready(&nodes[0], &["--caught-up"]).await;
    until_ready(&nodes[1], &[]).await;
    nodes[0].stop().await;
    until_told(&manager, "STOPPING=1\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_tells_what_its_topics_hold_and_how_far_behind_groups_are() {
    let _alone = alone().await;
    let (place, mut nodes) = seeds();
    let archive = ("QUORATE_ARCHIVE__URL".to_owned(), place.path().join("archive").display().to_string());
    nodes.iter_mut().for_each(|node| node.settings.push(archive.clone()));
    start_all(&mut nodes).await;
    let cli = Cli::new(&servers(&nodes));
    cli.ok(&["archive", "enable"], b"").await;
    cli.ok(&["topic", "create", "orders", "--partitions", "1", "--replication-factor", "2"], b"").await;
    cli.ok(&["topic", "create", "prices", "--replication-factor", "2", "--config", "cleanup.policy=compact"], b"")
        .await;
    cli.ok(&["topic", "create", "standby", "--replication-factor", "2", "--config", "mirror.source=a/1"], b"").await;
    // A mirror has a delay only once it has been complete.
    let mirrors = Mirrors::of(&Client::connect(&servers(&nodes)).await.unwrap());
    let standby = mirrors.list().await.unwrap().remove(0);
    let complete = |index| (index, MirrorProgress { complete_as_of_ms: Some(0), ..MirrorProgress::default() });
    mirrors.progress(standby.id, (0..standby.config.partitions).map(complete).collect()).await.unwrap();
    cli.ok(&["produce", "orders"], b"one\ntwo\n").await;
    cli.ok(&["consume", "orders", "--group", "billing"], b"").await;
    cli.ok(&["produce", "orders"], b"three\nfour\nfive\n").await;
    cli.refused(1, &["topic", "describe", "payments"], b"").await;

    let asked_for = asked_for();
    assert!(asked_for.len() > 15, "{asked_for:?}");
    let expected = [
        "quorate_build_info{version=\"0.",
        "quorate_topic_records{topic=\"orders\"} 5",
        "quorate_consumer_group_lag{group=\"billing\",topic=\"orders\",partition=\"0\"} 3",
        "quorate_mirror_partitions{topic=\"standby\",state=\"stopped\"} 0",
        "quorate_refusals_total{code=\"UnknownTopic\"} ",
        "quorate_http_requests_total{status=\"200\"} ",
        "quorate_append_duration_seconds_count ",
        // Prometheus computes no quantiles without this bucket.
        "quorate_append_duration_seconds_bucket{le=\"+Inf\"} ",
        "quorate_fsync_duration_seconds_bucket{le=\"+Inf\"} ",
        "quorate_disk_size_bytes ",
        "quorate_series_left_out 0",
    ];
    until("all metrics are there", WITHIN, async || {
        let mut metrics = String::new();
        for node in &nodes {
            metrics.push_str(&metrics_of(node).await?);
        }
        let is_there = |expected: &str| metrics.lines().any(|line| line.starts_with(expected));
        let mut expected = expected.iter().copied().chain(asked_for.iter().map(String::as_str));
        match expected.find(|expected| !is_there(expected)) {
            None => Ok(()),
            Some(missing) => Err(format!("{missing}: {metrics}")),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_has_lost_its_majority_does_not_keep_the_alerts_silent() {
    let _alone = alone().await;
    let (_place, mut nodes) = seeds();
    start_all(&mut nodes).await;
    let cli = Cli::new(&servers(&nodes[..1]));
    cli.ok(&["topic", "create", "orders", "--partitions", "4", "--replication-factor", "2"], b"").await;
    nodes[1].kill_9();
    until("nothing counts as led", WITHIN, async || {
        let metrics = metrics_of(&nodes[0]).await?;
        let value = |name: &str| metrics.lines().find_map(|line| line.strip_prefix(name)?.parse::<f64>().ok());
        let leaderless = value("quorate_leaderless_partitions ");
        let all = value("quorate_partitions ");
        let is_told = all >= Some(4.0) && leaderless == all && value("quorate_metadata_leader ") == Some(0.0);
        if is_told { Ok(()) } else { Err(metrics.clone()) }
    })
    .await;
    let json =
        async |arguments: &[&str]| serde_json::from_slice::<serde_json::Value>(&cli.ok(arguments, b"").await).unwrap();
    assert_eq!(json(&["topic", "list", "--output", "json"]).await[0]["leaderless_partitions"], 4);
    let described = json(&["topic", "describe", "orders", "--output", "json"]).await;
    assert!(described["partitions"].as_array().unwrap().iter().all(|partition| partition["leader"].is_null()));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_whose_disks_fill_together_stay_caught_up() {
    let _alone = alone().await;
    let (_place, mut nodes) = seeds_of(NodeKind::PowerLoss, 2);
    start_all(&mut nodes).await;
    for node in &nodes {
        node.set_faults(NodeFaults { full: true, ..NodeFaults::default() }).unwrap();
    }
    for node in &nodes {
        until_not_ready(node, &[], "log.reserve_bytes").await;
        let answer = ready(node, &["--caught-up"]);
        assert!(answer.status.success(), "{answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_stays_caught_up_if_a_full_disk_stops_all_its_replicas() {
    let _alone = alone().await;
    let (_place, mut nodes) = seeds_of(NodeKind::PowerLoss, 1);
    start_all(&mut nodes).await;
    let cli = Cli::new(&servers(&nodes));
    cli.ok(&["topic", "create", "orders", "--partitions", "1", "--replication-factor", "1"], b"").await;
    // A write fails only if the disk fills between two measurements of its free space. Later ones are rejected.
    until("the replica has stopped", 3 * WITHIN, async || {
        nodes[0].set_faults(NodeFaults::default()).unwrap();
        until_ready(&nodes[0], &[]).await;
        nodes[0].set_faults(NodeFaults { no_space: true, ..NodeFaults::default() }).unwrap();
        cli.run(&["produce", "orders", "--timeout", "1s"], "some record\n".repeat(200_000).as_bytes()).await;
        until_not_ready(&nodes[0], &[], "log.reserve_bytes").await;
        let health = String::from_utf8(cli.run(&["cluster", "health"], b"").await.stdout).unwrap();
        if health.contains("all of its replicas have failed") { Ok(()) } else { Err(health) }
    })
    .await;
    let answer = ready(&nodes[0], &["--caught-up"]);
    assert!(answer.status.success(), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_lost_its_disk_has_caught_up_once_the_old_replicas_are_rebuilt() {
    replace_a_node(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_at_another_address_has_caught_up_once_the_old_replicas_are_rebuilt() {
    replace_a_node(true).await;
}

async fn replace_a_node(is_moved: bool) {
    let _alone = alone().await;
    let (_place, mut nodes) = seeds_of(NodeKind::Shipped, 3);
    start_all(&mut nodes).await;
    let cli = Cli::new(&servers(&nodes[..2]));
    cli.ok(&["topic", "create", "orders", "--partitions", "1", "--replication-factor", "3"], b"").await;
    cli.ok(&["produce", "orders"], b"one\n").await;
    nodes[2].kill_9();
    fs::remove_dir_all(&nodes[2].data_dir).unwrap();
    if is_moved {
        let ports = free_ports(2);
        let way_in = WayIn::Join(nodes[0].peer_address());
        let mut moved = Node::new(NodeKind::Shipped, &nodes[2].data_dir, (ports[0], ports[1]), way_in);
        moved.settings.clone_from(&nodes[2].settings);
        nodes[2] = moved;
    }
    nodes[2].start();
    until_ready(&nodes[2], &[]).await;
    let advice = until_not_ready(&nodes[2], &["--caught-up"], "run `quorate node remove 3 --dead`").await;

    // The command is refused until the old node counts as down.
    until("the old node is removed", WITHIN, async || {
        let removal = cli.run(&recommended(&advice, "node remove"), b"").await;
        if removal.code == Some(0) { Ok(()) } else { Err(removal.stderr) }
    })
    .await;
    until_ready(&nodes[2], &["--caught-up"]).await;
    // Now there is no majority without the new node.
    nodes[0].stop().await;
    cli.ok(&["produce", "orders"], b"two\n").await;
    assert_eq!(cli.ok(&["consume", "orders"], b"").await, b"one\ntwo\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_names_a_node_that_lacks_a_listener_of_the_others() {
    let _alone = alone().await;
    let (_place, mut nodes) = seeds();
    let ports = free_ports(2);
    let listener = |port: u16| ("QUORATE_LISTENERS".to_owned(), format!("outside=127.0.0.1:{port}"));
    nodes[0].settings.push(listener(ports[0]));
    start_all(&mut nodes).await;
    let cli = Cli::of(&binary("quorate"));
    let first = nodes[0].client_address();
    let directory = tempfile::tempdir().unwrap();
    let arguments = ["doctor", "--server", first.as_str(), "--dir", directory.path().to_str().unwrap()];
    until("the doctor warns", WITHIN, async || {
        let found = String::from_utf8_lossy(&cli.run(&arguments, b"").await.stdout).into_owned();
        let line = found.lines().find(|line| line.contains("node 2: it lacks the listener outside, which node 1 has"));
        let warns = line.is_some_and(|line| line.contains(" note "));
        if warns { Ok(()) } else { Err(found) }
    })
    .await;
    assert!(ready(&nodes[1], &[]).status.success(), "it serves the clients of its first listener");

    nodes[1].stop().await;
    nodes[1].settings.push(listener(ports[1]));
    nodes[1].start();
    until_ready(&nodes[1], &["--caught-up"]).await;
    until("the doctor finds the cluster healthy", WITHIN, async || {
        let found = String::from_utf8_lossy(&cli.run(&arguments, b"").await.stdout).into_owned();
        let complaints = ["lacks the listener", "unhealthy", "no response"];
        let is_well = found.contains("\ncluster ") && !complaints.iter().any(|complaint| found.contains(complaint));
        if is_well { Ok(()) } else { Err(found) }
    })
    .await;
}
