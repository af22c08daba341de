//! Forming a cluster that requires authentication, and adding nodes to it, using the operator's commands.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_chaos_tests::{
    harness::{Cli, Node, NodeKind, WayIn, alone, binary, free_ports, recommended, servers, until},
    netns,
    node_faults::NodeFaults,
};
use serde_json::Value;
use tempfile::TempDir;

use crate::refused_start::refusal;

const WITHIN: Duration = Duration::from_secs(40);
const HOUR_MS: i64 = 3_600_000;

/// The files and the nodes of a test.
struct Fixture(TempDir);

impl Fixture {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// Saves what a command has printed.
    fn save(&self, name: &str, printed: &[u8]) -> PathBuf {
        let path = self.0.path().join(name);
        fs::write(&path, printed).unwrap();
        path
    }

    async fn secret(&self, name: &str) -> PathBuf {
        self.save(name, &Cli::new("").ok(&["tls", "secret"], b"").await)
    }

    /// One seed for each of these secrets.
    fn seeds(&self, kind: NodeKind, secrets: &[Option<&Path>]) -> Vec<Node> {
        let ports = free_ports(2 * u16::try_from(secrets.len()).unwrap());
        let ports: Vec<(u16, u16)> = ports.as_chunks().0.iter().map(|&[client, peer]| (client, peer)).collect();
        let seeds = ports.iter().map(|(_, peer)| format!("127.0.0.1:{peer}")).collect::<Vec<_>>().join(",");
        let seed = |(number, (ports, secret)): (usize, (&(u16, u16), &Option<&Path>))| {
            let directory = self.0.path().join(format!("node-{}", number + 1));
            let mut node = Node::new(kind, &directory, *ports, WayIn::Seeds(seeds.clone()));
            set_secret(&mut node, *secret);
            node.start();
            node
        };
        ports.iter().zip(secrets).enumerate().map(seed).collect()
    }

    /// A new node, which is not started yet.
    fn newcomer(&self, name: &str, way_in: WayIn, invitation: Option<&Path>) -> Node {
        let ports = free_ports(2);
        let mut node = Node::new(NodeKind::Shipped, &self.0.path().join(name), (ports[0], ports[1]), way_in);
        let file = |path: &Path| ("QUORATE_INVITATION_FILE".to_owned(), path.to_str().unwrap().to_owned());
        node.settings = invitation.map(file).into_iter().collect();
        node
    }
}

fn set_secret(node: &mut Node, secret: Option<&Path>) {
    let file = |path: &Path| ("QUORATE_CLUSTER_SECRET_FILE".to_owned(), path.to_str().unwrap().to_owned());
    node.settings = secret.map(file).into_iter().collect();
}

/// Creates the first administrator at the socket of a node, and logs in.
async fn administrator(nodes: &[Node]) -> Cli {
    let anonymous = Cli::new(&servers(nodes));
    let advice = until("a node says how to create the first administrator", WITHIN, async || {
        nodes.iter().map(Node::log).find(|log| log.contains("the first administrator")).ok_or_else(String::new)
    });
    let advice = advice.await.replace("DATA_DIR", nodes[0].data_dir.to_str().unwrap()).replace("NAME", "anna");
    let create = [recommended(&advice, "--server"), vec!["--output", "json"]].concat();
    let created = until("the first administrator", WITHIN, async || {
        let ran = anonymous.run(&create, b"").await;
        if ran.code == Some(0) { Ok(ran.stdout) } else { Err(ran.stderr) }
    });
    let created: Value = serde_json::from_slice(&created.await).unwrap();
    let anna = anonymous.with_login(&format!("anna:{}", created["password"].as_str().unwrap()));
    wait_until_up(&anna, nodes.len()).await;
    anna
}

/// Waits until all nodes are up, as each command may ask any of them.
async fn wait_until_up(cli: &Cli, count: usize) {
    let up = async || {
        let ran = cli.run(&["node", "list", "--output", "json"], b"").await;
        let nodes: Value = serde_json::from_slice(&ran.stdout).map_err(|_| ran.stderr)?;
        let nodes = nodes.as_array().cloned().unwrap_or_default();
        let up = nodes.iter().filter(|node| node["state"] == "up").count();
        if (up, nodes.len()) == (count, count) { Ok(()) } else { Err(format!("{nodes:?}")) }
    };
    until("all nodes are up", WITHIN, up).await;
}

async fn wait_until_logged(node: &Node, text: &str) {
    let said = async || match node.log() {
        log if log.contains(text) => Ok(()),
        log => Err(log),
    };
    until(text, WITHIN, said).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn seeds_with_one_secret_form_a_closed_cluster_which_takes_only_nodes_that_it_has_invited() {
    let _alone = alone().await;
    let fixture = Fixture::new();
    let secret = fixture.secret("secret").await;
    let mut nodes = fixture.seeds(NodeKind::Shipped, &[Some(secret.as_path()); 3]);
    let anna = administrator(&nodes).await;
    let anonymous = Cli::new(&servers(&nodes));
    let refused = anonymous.refused(1, &["topic", "list"], b"").await;
    assert!(refused.contains("login"), "{refused}");
    anna.ok(&["topic", "create", "orders"], b"").await;
    anna.ok(&["produce", "orders"], b"one cup\n").await;

    let seed = WayIn::Join(nodes[0].peer_address());
    let reason = refusal(&mut fixture.newcomer("uninvited", seed.clone(), None)).await;
    println!("{reason}");
    assert!(reason.contains("only with an invitation") && reason.contains("`quorate node invite`"), "{reason}");
    let waiting = fixture.newcomer("standby", WayIn::Standby, None).peer_address();
    let refused = anna.run(&["node", "add", &waiting], b"").await;
    assert!(refused.code == Some(1) && refused.stderr.contains("`quorate node invite`"), "{refused:?}");

    let invited = anna.ok(&["node", "invite"], b"").await;
    // As Notepad saves it.
    let invitation = fixture.save("invitation", &[&b"\xef\xbb\xbf"[..], invited.trim_ascii(), b" \r\n"].concat());
    let mut fourth = fixture.newcomer("invited", seed.clone(), Some(&invitation));
    fourth.start();
    wait_until_up(&anna, 4).await;
    let reason = refusal(&mut fixture.newcomer("late", seed.clone(), Some(&invitation))).await;
    println!("{reason}");
    assert!(reason.contains("already used by node 4"), "{reason}");

    // As the pods of a set start: with the settings of the seeds, and an invitation once there is one.
    let seeds = nodes.iter().map(Node::peer_address).collect::<Vec<_>>().join(",");
    let awaited = fixture.0.path().join("awaited");
    let mut alike = fixture.newcomer("alike", WayIn::Seeds(seeds), Some(&awaited));
    alike.settings.push(("QUORATE_CLUSTER_SECRET_FILE".to_owned(), secret.to_str().unwrap().to_owned()));
    let reason = refusal(&mut alike).await;
    println!("{reason}");
    assert!(reason.contains("only with an invitation"), "{reason}");
    fixture.save("awaited", &anna.ok(&["node", "invite"], b"").await);
    alike.start();
    wait_until_up(&anna, 5).await;

    // Nothing of that is needed again.
    fs::remove_file(&secret).unwrap();
    fs::remove_file(&invitation).unwrap();
    for node in [&mut nodes[0], &mut fourth] {
        node.stop().await;
        node.start();
    }
    wait_until_up(&anna, 5).await;
    assert_eq!(anna.ok(&["consume", "orders"], b"").await, b"one cup\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn seeds_without_a_common_secret_say_so_and_form_a_cluster_once_they_have_one() {
    let _alone = alone().await;
    let fixture = Fixture::new();
    let secret = fixture.secret("secret").await;
    let other = fixture.secret("other").await;
    let mut nodes = fixture.seeds(NodeKind::Shipped, &[Some(secret.as_path()), Some(other.as_path())]);
    for node in &nodes {
        wait_until_logged(node, "it has a different cluster secret: give all seeds the same file").await;
    }
    nodes[1].kill_9();
    set_secret(&mut nodes[1], None);
    nodes[1].start();
    wait_until_logged(&nodes[0], "it has no cluster secret").await;
    wait_until_logged(&nodes[1], "is forming a cluster that requires authentication: give this node the same secret")
        .await;
    assert!(nodes.iter().all(|node| !node.log().contains("accepting the cluster formation")));
    nodes[1].kill_9();
    set_secret(&mut nodes[1], Some(&secret));
    nodes[1].start();
    administrator(&nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_that_has_expired_lets_nobody_in_nor_does_a_short_secret() {
    let _alone = alone().await;
    let fixture = Fixture::new();
    let secret = fixture.secret("secret").await;
    let nodes = fixture.seeds(NodeKind::PowerLoss, &[Some(secret.as_path())]);
    let anna = administrator(&nodes).await;
    let invitation = fixture.save("invitation", &anna.ok(&["node", "invite"], b"").await);
    let token = anna.ok(&["token", "create", "anna/hour", "--expires", "1h", "--output", "json"], b"").await;
    let token: Value = serde_json::from_slice(&token).unwrap();
    let for_an_hour = anna.with_login(&format!("anna/hour:{}", token["secret"].as_str().unwrap()));
    nodes[0].set_faults(NodeFaults { clock_offset_ms: 2 * HOUR_MS, ..NodeFaults::default() }).unwrap();
    // The node reads its faults a moment later. The token shows when, without using the invitation up.
    until("the clock of the node is ahead", WITHIN, async || {
        let ran = for_an_hour.run(&["topic", "list"], b"").await;
        if ran.code == Some(0) { Err("the token still counts".to_owned()) } else { Ok(()) }
    })
    .await;
    let seed = WayIn::Join(nodes[0].peer_address());
    let reason = refusal(&mut fixture.newcomer("late", seed.clone(), Some(&invitation))).await;
    println!("{reason}");
    assert!(reason.contains("has expired") && reason.contains("`quorate node invite`"), "{reason}");
    let short = fixture.save("short", b"hunter2\n");
    let reason = refusal(&mut fixture.newcomer("without", seed, Some(&short))).await;
    println!("{reason}");
    assert!(reason.contains("of 7 characters"), "{reason}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_none_of_the_seeds_joins_their_cluster() {
    let _alone = alone().await;
    let fixture = Fixture::new();
    let ports = free_ports(2);
    let seed = format!("127.0.0.1:{}", ports[1]);
    let way_in = |seed: &str| WayIn::Seeds(seed.to_owned());
    // As the pods of a set start: all with the same settings, in any order.
    let mut later = fixture.newcomer("later", way_in(&seed), None);
    later.start();
    wait_until_logged(&later, "not a seed, so it is joining").await;
    let mut first = Node::new(NodeKind::Shipped, &fixture.0.path().join("first"), (ports[0], ports[1]), way_in(&seed));
    first.start();
    wait_until_up(&Cli::new(&servers(&[first, later])), 2).await;
}

/// Runs where nobody else is. Its exit code tells the step that failed.
const REACHABLE: &str = r#"
ip link set lo up && for ip in 10.83.0.2 203.0.113.1 203.0.113.2; do ip addr add $ip/32 dev lo || exit 10; done
trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT
# node NAME DIGIT PEER_IP FLAGS: the client and HTTP ports listen on all addresses.
node() {
    exec "$bin/quorate-node" --data-dir $1 --listen 0.0.0.0:710$2 --advertise 10.83.0.2:710$2 --peer-listen 0.0.0.0:720$2 \
        --peer-advertise $3:720$2 --http-listen 0.0.0.0:730$2 "${@:4}" 2>>log
}
eventually() { for _ in $(seq 300); do "$@" >last 2>&1 && return; sleep 0.1; done; return 1; }
# A connection to a local address also comes from that address.
get() { exec 3<>/dev/tcp/$1/$2 && printf 'GET %s HTTP/1.0\r\n\r\n' $3 >&3 && grep -a "$4" <&3; }
serves() { (get $1 730$2 /livez '200 OK') && "$bin/quorate" --server $1:710$2 --timeout 2s cluster health; }
rejects() { ! (get $1 730$2 /livez .) && ! "$bin/quorate" --server $1:710$2 --timeout 200ms cluster health; }
stop() { kill $(jobs -p); wait; }

node first 1 203.0.113.1 &
eventually serves 10.83.0.2 1 || exit 11
grep 'anyone who can reach 10.83.0.2:7101 can read, write and delete everything; .* private addresses' last || exit 12
(get 127.0.0.1 7301 /metrics '^quorate_open_to_everyone 1') || exit 13
rejects 203.0.113.2 1 && eventually grep 'rejected a connection from a public address.*--open' log || exit 14
eventually grep 'WARN.*anyone who can reach' log || exit 15
# The peer port accepts the addresses of the nodes, and no other public address.
"$bin/quorate-node" --data-dir unknown --listen 127.0.0.1:7103 --peer-listen 127.0.0.1:7203 --http-listen off --join 203.0.113.2:7201 2>unknown.log &
node second 2 203.0.113.1 --join 203.0.113.1:7201 &
eventually serves 10.83.0.2 2 && rejects 203.0.113.2 2 || exit 16
"$bin/quorate" --server 10.83.0.2:7101 node list >last && ! grep :7103 last || exit 17
stop
node first 1 203.0.113.1 --open &
node second 2 203.0.113.1 --join 203.0.113.1:7201 &
eventually serves 203.0.113.2 1 && eventually serves 10.83.0.2 2 && rejects 203.0.113.2 2 || exit 18
stop
# A cluster that was formed with --open needs no flag later.
node open 1 10.83.0.2 --open &
eventually serves 203.0.113.2 1 && stop || exit 19
node open 1 10.83.0.2 &
eventually serves 203.0.113.2 1 || exit 20
"#;

#[test]
fn a_reachable_cluster_without_authentication_accepts_only_private_addresses_until_it_is_opened() {
    if let Err(why) = netns::possible() {
        println!("skipped: a test needs a network namespace, which cannot be created here: {why}");
        return;
    }
    let fixture = Fixture::new();
    let quoted = |path: &Path| quorate_cluster_config::shell_quoted(path.to_str().unwrap());
    let bin = quoted(binary("quorate-node").parent().unwrap());
    let script = format!("cd {} && bin={bin}\n{REACHABLE}", quoted(fixture.0.path()));
    let code = netns::enter("bash".as_ref(), &["-c".into(), script.into()]).unwrap();
    let read = |name: &str| fs::read_to_string(fixture.0.path().join(name)).unwrap_or_default();
    let said = ["log", "last"].map(read).join("\n");
    assert_eq!(code, 0, "{said}");
}
