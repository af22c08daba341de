//! Consumer processes that are killed, interrupted and paused by signals.

use std::{collections::BTreeSet, process::Stdio, time::Duration};

use quorate::{Name, TopicAlteration};
use quorate_chaos_tests::harness::{Cluster, NodeKind, alone, binary, until, wait_until_assigned};
use rustix::process::{Pid, Signal};
use tokio::process::{Child, Command};

const WITHIN: Duration = Duration::from_secs(30);

fn billing() -> Name {
    Name::parse("billing").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_members_share_thirty_partitions_and_go_on_after_one_is_killed() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 30).await;
    let member = || -> Child {
        let mut command = Command::new(binary("quorate"));
        command.args(["consume", topic.topic.as_str(), "--group", "billing", "--follow"]);
        command.env("QUORATE_SERVER", cluster.servers()).stdin(Stdio::null()).stdout(Stdio::null());
        command.kill_on_drop(true).spawn().unwrap()
    };
    let mut members: Vec<Child> = (0..10).map(|_| member()).collect();
    let before = wait_until_assigned(&client, &billing(), 10, 30).await;
    assert!(before.members.iter().all(|member| member.assigned.len() == 3), "{before:#?}");

    members[0].start_kill().unwrap();
    let after = wait_until_assigned(&client, &billing(), 9, 30).await;
    // Assignments are cooperative and sticky: no other member gave up a partition.
    for member in &after.members {
        let had = before.members.iter().find(|other| other.id == member.id).unwrap();
        assert!(had.assigned.iter().all(|partition| member.assigned.contains(partition)), "{had:?} {member:?}");
    }
    let moved = members[1].id().unwrap();
    signal(moved, Signal::INT);
    wait_until_assigned(&client, &billing(), 8, 30).await;
}

fn signal(process: u32, signal: Signal) {
    rustix::process::kill_process(Pid::from_raw(process.cast_signed()).unwrap(), signal).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_that_were_stopped_for_longer_than_any_timeout_go_on_with_new_partitions_too() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 2).await;
    let follower = |arguments: &[&str]| {
        let output = tempfile::NamedTempFile::new().unwrap();
        let mut command = Command::new(binary("quorate"));
        command.args(["consume", topic.topic.as_str(), "--follow"]).args(arguments);
        command.env("QUORATE_SERVER", cluster.servers()).stdin(Stdio::null()).stdout(output.reopen().unwrap());
        (command.kill_on_drop(true).spawn().unwrap(), output)
    };
    let followers = [follower(&["--from", "last"]), follower(&["--from", "last", "--group", "billing"])];
    wait_until_assigned(&client, &billing(), 1, 2).await;
    let signal_all = |which| followers.iter().for_each(|(follower, _)| signal(follower.id().unwrap(), which));
    let printed = |output: &tempfile::NamedTempFile| -> BTreeSet<String> {
        std::fs::read_to_string(output.path()).unwrap().lines().map(str::to_owned).collect()
    };
    // Whoever begins at the end has its position in a partition once it prints a record of it.
    let reads_both = async || {
        for partition in ["0", "1"] {
            let produce = ["produce", topic.topic.as_str(), "--partition", partition];
            cluster.cli().ok(&produce, format!("begun {partition}").as_bytes()).await;
        }
        let all: Vec<_> = followers.iter().map(|(_, output)| printed(output)).collect();
        if all.iter().all(|lines| lines.len() == 2) { Ok(()) } else { Err(format!("{all:?}")) }
    };
    until("both followers read both partitions", WITHIN, reads_both).await;
    signal_all(Signal::STOP);
    let given_up = async || match client.group(&billing()).await {
        Ok(group) if group.members.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("the member is given up", WITHIN, given_up).await;
    client.alter_topic(&topic, &TopicAlteration::default().partitions(5)).await.unwrap();
    let lines: Vec<String> = (0..500).map(|number| format!("line {number}")).collect();
    let produce = ["produce", topic.topic.as_str(), "--batch-size", "100"];
    assert_eq!(cluster.cli().run(&produce, lines.join("\n").as_bytes()).await.code, Some(0));
    signal_all(Signal::CONT);
    for (_, output) in &followers {
        let all = async || {
            let count = printed(output).iter().filter(|line| line.starts_with("line ")).count();
            if count == lines.len() { Ok(()) } else { Err(format!("{count} of {}", lines.len())) }
        };
        until("all is printed", WITHIN, all).await;
    }
}
