//! Unauthenticated clients cannot fill a node's disk with log lines.

use std::time::{Duration, Instant};

use quorate_chaos_tests::harness::{Cluster, NodeKind, alone, until};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const REFUSALS: usize = 10_000;
const LINES_MAX: usize = 10;

/// Says something that no protocol begins with, and waits until the node has closed the connection.
async fn be_refused(address: &str) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(&[b'!'; 64]).await.unwrap();
    // A connection that ends before everything was read counts as reset.
    let _ = stream.read_to_end(&mut Vec::new()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_refusals_write_fewer_than_ten_lines() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 1).await;
    let node = &cluster.nodes[0];
    let before = node.log().len();
    let began = Instant::now();
    for address in [node.own_client_address(), node.peer_address()] {
        for _ in 0..REFUSALS / 2 {
            be_refused(&address).await;
        }
    }
    println!("{REFUSALS} connections were refused within {:.1?}", began.elapsed());
    let refused = || {
        let log = node.log().split_off(before);
        log.lines().filter(|line| line.contains("rejected a ")).map(str::to_owned).collect::<Vec<_>>()
    };
    until("a line for each port", Duration::from_secs(10), async || {
        let lines = refused();
        if lines.len() >= 2 { Ok(()) } else { Err(lines.join("\n")) }
    })
    .await;
    let lines = refused();
    assert!(lines.len() < LINES_MAX, "{} lines:\n{}", lines.len(), lines[..LINES_MAX].join("\n"));
    let all = node.log().split_off(before).lines().count();
    assert!(all < 10 * LINES_MAX, "the node has written {all} lines:\n{}", node.log_tail());
}
