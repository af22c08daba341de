//! `quorate local start --secure`: authentication is transparent to the owner, and other users are denied access.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use quorate_chaos_tests::harness::{Cli, Ran, alone, binary, free_ports};
use serde_json::Value;
use tempfile::TempDir;

/// A user of the system, with a home directory. Dropping it stops the nodes, which are not child processes of the test.
struct User {
    home: TempDir,
    cli: Cli,
    /// The directories of its further local clusters.
    further: Vec<String>,
}

impl User {
    fn new(name: &str) -> Self {
        // The paths of the admin sockets do not fit in a socket address.
        let home = TempDir::with_prefix("x".repeat(100)).unwrap();
        let cli = Cli::of(&binary("quorate")).with_home(home.path(), name);
        Self { home, cli, further: Vec::new() }
    }

    async fn run(&self, command: &str) -> Ran {
        let ran = self.cli.run(&command.split(' ').collect::<Vec<_>>(), b"").await;
        assert_eq!(ran.code, Some(0), "{ran:?}");
        ran
    }

    async fn json(&self, command: &str) -> Value {
        serde_json::from_slice(&self.run(&format!("{command} --output json")).await.stdout).unwrap()
    }

    async fn reads(&self, topic: &str) -> String {
        String::from_utf8(self.run(&format!("consume {topic}")).await.stdout).unwrap()
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let own = self.home.path().join(".local/state/quorate/local").to_str().unwrap_or_default().to_owned();
        for dir in self.further.iter().chain([&own]).filter(|dir| Path::new(dir).exists()) {
            let stopped = std::process::Command::new(self.cli.program()).args(["local", "stop", "--dir", dir]).output();
            if !std::thread::panicking() {
                assert!(stopped.is_ok_and(|output| output.status.success()), "the local cluster was not stopped");
            }
        }
    }
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secure_cluster_serves_its_owner_by_the_same_commands_and_nobody_else() {
    let _alone = alone().await;
    let anna = User::new("CORP\\anna");
    let bob = User::new("bob");
    let port = free_ports(204)[0];
    let started = anna.run(&format!("local start --secure --detach --base-port {port}")).await;
    println!("started within {:.2?}", started.took);
    let said = String::from_utf8(started.stdout).unwrap();
    assert!(said.contains(&format!("the context local-{port} logs in as CORP_anna\n")), "{said}");
    assert_eq!(anna.json("security status").await["between_nodes"], "sealed");

    anna.run("topic create orders").await;
    anna.cli.ok(&["produce", "orders"], b"one cup\n").await;
    assert_eq!(anna.reads("orders").await, "one cup\n");
    let security = anna.json("security status").await;
    let found = (&security["open"], &security["logged_in_as"], &security["encrypted"]);
    assert_eq!(found, (&Value::from(false), &Value::from("CORP_anna"), &Value::from(true)));
    for node in 0..3 {
        let server = format!("127.0.0.1:{}", port + node);
        let refused = bob.cli.refused(1, &["topic", "list", "--server", &server], b"").await;
        assert!(refused.contains("login"), "{refused}");
    }
    let home = anna.home.path();
    assert_eq!(mode(&home.join(".config/quorate/contexts.toml")), 0o600);
    assert_eq!(mode(&home.join(".local/state/quorate/local/node-3")), 0o700);

    anna.run("local add").await;
    anna.run("local restart 2").await;
    let states = anna.json("local status").await;
    let states: Vec<&Value> = states["nodes"].as_array().unwrap().iter().map(|node| &node["state"]).collect();
    assert_eq!(states, ["up"; 4]);
    assert_eq!(mode(&home.join(".local/state/quorate/local/node-4")), 0o700);

    let stopped = anna.run("local stop").await.stderr;
    assert!(stopped.contains(&format!("the context local-{port} is still current")), "{stopped}");
    anna.run("local start --detach").await;
    assert_eq!(anna.reads("orders").await, "one cup\n");

    // Without the context the user gets another login, and the password is unchanged.
    anna.run("local stop").await;
    anna.run(&format!("context remove local-{port}")).await;
    let again = anna.json("local start --detach").await;
    assert_eq!(again["login"], "CORP_anna/local-start");
    assert_eq!(anna.reads("orders").await, "one cup\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_cluster_is_closed_when_it_starts_again_and_another_one_stays_as_it_is() {
    let _alone = alone().await;
    let mut anna = User::new("anna");
    let bob = User::new("bob");
    let ports = free_ports(402);
    let first = ports[0];
    let second = ports[201];
    let start = format!("local start --nodes 1 --detach --base-port {first}");
    let began = anna.run(&start).await;
    println!("an open one started within {:.2?}", began.took);
    let server = format!("--server 127.0.0.1:{first}");
    bob.run(&format!("topic create orders --replication-factor 1 {server}")).await;
    anna.run("local stop").await;
    let closed = anna.run(&format!("{start} --secure")).await;
    println!("and was closed within {:.2?}", closed.took);
    assert_eq!(anna.json("security status").await["between_nodes"], "sealed");
    assert_eq!(anna.json("topic list").await[0]["name"], "orders");
    let refused = bob.cli.refused(1, &["topic", "list", "--server", &format!("127.0.0.1:{first}")], b"").await;
    assert!(refused.contains("login"), "{refused}");

    let dir = anna.home.path().join("two").to_str().unwrap().to_owned();
    anna.further.push(dir.clone());
    anna.run(&format!("local start --secure --nodes 1 --detach --base-port {second} --dir {dir}")).await;
    assert_eq!(anna.json("topic list").await, Value::from(Vec::<Value>::new()), "it is the current one now");
    assert_eq!(anna.json(&format!("topic list --context local-{first}")).await[0]["name"], "orders");
}
