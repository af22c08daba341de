//! Every condition that blocks writes to or reads from a node is reported in all status outputs.

use std::time::Duration;

use quorate::{Client, Condition};
use quorate_chaos_tests::{
    harness::{Cli, Cluster, NodeKind, alone, connect, free_ports, until},
    node_faults::NodeFaults,
};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const TOLD_WITHIN: Duration = Duration::from_secs(20);
const CONNECTIONS_MAX: usize = 4;

/// The status and the body of an HTTP response.
pub(crate) async fn get(port: u16, path: &str) -> Result<(u16, String), String> {
    let ask = async {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n").as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok::<_, std::io::Error>(answer)
    };
    let answer = ask.await.map_err(|error| error.to_string())?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(|| answer.clone())?;
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).ok_or_else(|| head.to_owned())?;
    Ok((status, body.to_owned()))
}

/// A condition of the node that is as `wanted`, or else all conditions of the cluster.
async fn told(client: &Client, node: u64, wanted: impl Fn(&Condition) -> bool) -> Result<Condition, String> {
    let conditions = client.conditions().await.map_err(|error| error.to_string())?;
    let found = conditions.iter().find(|condition| condition.node.0 == node && wanted(condition));
    found.cloned().ok_or_else(|| format!("{conditions:?}"))
}

async fn until_told(client: &Client, node: u64, kind: &str) -> Condition {
    let what = format!("node {node} says {kind}");
    until(&what, TOLD_WITHIN, async || told(client, node, |found| found.kind == kind).await).await
}

async fn until_healthy(cli: &Cli) {
    until("the cluster is healthy", Duration::from_secs(40), async || {
        let health = cli.run(&["cluster", "health"], b"").await;
        if health.code == Some(0) { Ok(()) } else { Err(health.stderr) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_cannot_serve_clients_says_so_wherever_it_is_asked() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::PowerLoss, 3).await;
    let http = free_ports(3);
    for (node, port) in cluster.nodes.iter_mut().zip(&http) {
        node.kill_9();
        node.settings = vec![
            ("QUORATE_HTTP_LISTEN".to_owned(), format!("127.0.0.1:{port}")),
            ("QUORATE_LIMITS__CLIENT_CONNECTIONS".to_owned(), CONNECTIONS_MAX.to_string()),
        ];
        node.start();
    }
    cluster.wait_until_up().await;
    // The client knows only the third node; the others will have problems.
    let third = cluster.nodes[2].client_address();
    let client = connect(&third, Duration::from_secs(15)).await;
    let cli = Cli::new(&third);
    cluster.create_topic(&client, "orders", 2).await;
    until_healthy(&cli).await;
    until("all are ready", TOLD_WITHIN, async || {
        let answers = [get(http[0], "/readyz").await?, get(http[1], "/readyz").await?, get(http[2], "/readyz").await?];
        if answers.iter().all(|(status, _)| *status == 200) { Ok(()) } else { Err(format!("{answers:?}")) }
    })
    .await;

    cluster.nodes[0].set_faults(NodeFaults { full: true, ..NodeFaults::default() }).unwrap();
    let full = until_told(&client, 1, "disk_full").await;
    assert!(full.unhealthy && full.message.contains("log.reserve_bytes"), "{full:?}");
    let health = cli.run(&["cluster", "health"], b"").await;
    let line = format!("node 1: {}", full.message);
    assert_eq!(health.code, Some(1), "{health:?}");
    assert!(String::from_utf8_lossy(&health.stdout).contains(&line) && health.stderr.contains(&line), "{health:?}");
    let json = cli.run(&["cluster", "health", "--output", "json"], b"").await;
    let json: Value = serde_json::from_slice(&json.stdout).unwrap();
    assert_eq!((&json["healthy"], &json["conditions"][0]["kind"]), (&Value::from(false), &Value::from("disk_full")));
    let doctor = cli.run(&["doctor", "--server", &third], b"").await;
    assert!(doctor.code == Some(1) && String::from_utf8_lossy(&doctor.stdout).contains(&line), "{doctor:?}");
    let (status, why) = get(http[0], "/readyz").await.unwrap();
    assert!(status == 503 && why.contains(&line), "{status} {why}");
    assert_eq!(get(http[0], "/livez").await.unwrap().0, 200, "a restart would not help");
    assert_eq!(get(http[2], "/readyz").await.unwrap().0, 200, "the others are well");
    let (_, metrics) = get(http[0], "/metrics").await.unwrap();
    for line in ["quorate_unhealthy_conditions 1", "quorate_condition{kind=\"disk_full\",unhealthy=\"true\"} 1"] {
        assert!(metrics.lines().any(|found| found.starts_with(line)), "{line}: {metrics}");
    }
    cluster.nodes[0].set_faults(NodeFaults::default()).unwrap();
    until_healthy(&cli).await;

    // No client handshake arrives on these connections. They count until the node closes them.
    let address = cluster.nodes[1].client_address();
    let mut held = Vec::new();
    // A connection of an earlier command may close only after the last of these was rejected, so they keep coming.
    let hold = async {
        loop {
            held.push(TcpStream::connect(&address).await.unwrap());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let refusing = tokio::select! {
        refusing = until_told(&client, 2, "client_connections_full") => refusing,
        () = hold => unreachable!(),
    };
    assert!(refusing.message.contains("limits.client_connections"), "{refusing:?}");
    drop(held);
    until_healthy(&cli).await;

    cluster.nodes[1].set_faults(NodeFaults { writes_fail: true, ..NodeFaults::default() }).unwrap();
    // A replica notices only when it writes, and the fault may begin after the first try. So each look brings something
    // to write.
    until("the node tells of its replicas", TOLD_WITHIN, async || {
        cli.run(&["--timeout", "2s", "produce", "orders"], b"one\n").await;
        told(&client, 2, |found| found.unhealthy && found.kind.ends_with("replicas_failed")).await
    })
    .await;
    let mut topics = 0;
    until("the node tells of its metadata", TOLD_WITHIN, async || {
        topics += 1;
        cli.run(&["--timeout", "2s", "topic", "create", &format!("payments-{topics}")], b"").await;
        told(&client, 2, |found| found.unhealthy && found.kind == "metadata_stopped").await
    })
    .await;
    let (status, why) = get(http[1], "/readyz").await.unwrap();
    assert!(status == 503 && why.contains("it restarts automatically"), "{status} {why}");
    // They may still be opening the replicas of the last topic.
    until("the others are well", TOLD_WITHIN, async || {
        let (status, why) = get(http[2], "/readyz").await?;
        if status == 200 { Ok(()) } else { Err(why) }
    })
    .await;
}
