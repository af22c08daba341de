//! Enabling authentication on a running cluster, using the operator's commands.

use std::time::Duration;

use quorate_chaos_tests::harness::{Cli, Cluster, NodeKind, alone, recommended, until};
use serde_json::Value;

const WITHIN: Duration = Duration::from_secs(20);

async fn json(cli: &Cli, arguments: &[&str]) -> Value {
    serde_json::from_slice(&cli.ok(&[arguments, &["--output", "json"]].concat(), b"").await).unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_closed_and_a_user_does_what_he_was_given_the_right_to() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let anonymous = cluster.cli();
    let status = String::from_utf8(anonymous.ok(&["security", "status"], b"").await).unwrap();
    assert!(status.contains("read, write and delete all") && status.contains("user create"), "{status}");
    // A new cluster begins at an older level of the metadata.
    let status = status.replace("NAME", "anna");
    let create = [recommended(&status, "user create"), vec!["--output", "json"]].concat();
    let created = until("there can be users", WITHIN, async || {
        let ran = anonymous.run(&create, b"").await;
        if ran.code == Some(0) { Ok(ran.stdout) } else { Err(ran.stderr) }
    });
    let created: Value = serde_json::from_slice(&created.await).unwrap();
    let rights = String::from_utf8(anonymous.ok(&["grant", "list", "anonymous"], b"").await).unwrap();
    assert_eq!(rights.lines().last().unwrap().split_whitespace().collect::<Vec<_>>(), ["anonymous", "admin"]);
    let refused = anonymous.refused(1, &["security", "require"], b"").await;
    assert!(refused.contains("log in as an administrator first"), "{refused}");
    let login = format!("anna:{}", text(&created["password"]));
    let anna = anonymous.with_login(&login);
    anna.ok(&["security", "require"], b"").await;
    assert_eq!(anna.ok(&["grant", "list", "anonymous"], b"").await, b"anonymous has no permissions\n");
    // A client that is refused tries the other nodes, which may hear of the change a moment later.
    for node in &cluster.nodes[1..] {
        let there = Cli::new(&node.client_address()).with_login(&login);
        until("the node knows that the cluster is closed", WITHIN, async || {
            let ran = there.run(&["grant", "list", "anonymous"], b"").await;
            if ran.stdout == b"anonymous has no permissions\n" { Ok(()) } else { Err(format!("{ran:?}")) }
        })
        .await;
    }
    let refused = anonymous.refused(1, &["topic", "list"], b"").await;
    assert!(refused.contains("login"), "{refused}");

    anna.ok(&["topic", "create", "shop/orders"], b"").await;
    anna.ok(&["user", "create", "bob", "--password-stdin"], b"correct horse\n").await;
    let given = anna.ok(&["grant", "bob", "write", "shop/orders", "--group", "billing"], b"").await;
    assert_eq!(given, b"bob has: write shop/orders, read group:billing\n");
    let home = tempfile::tempdir().unwrap();
    let address = cluster.nodes[0].client_address();
    let add = ["context", "add", "prod", &address, "--login", "anna", "--secret-stdin"];
    for (secret, is_wrong) in [("wrong", true), (&login["anna:".len()..], false)] {
        let added = anonymous.with_home(home.path(), "anna").run(&add, secret.as_bytes()).await;
        assert_eq!((added.code, added.stderr.contains("its login failed")), (Some(0), is_wrong), "{added:?}");
    }
    let bob = anonymous.with_login("bob:correct horse");
    bob.ok(&["produce", "shop/orders"], b"one cup\n").await;
    let refused =
        bob.refused(1, &["topic", "trim", "shop/orders", "--partition", "0", "--before", "1", "--yes"], b"").await;
    assert!(refused.contains("`quorate grant bob manage shop/orders`"), "{refused}");
    let refused = bob.refused(1, &["user", "list"], b"").await;
    assert!(refused.contains("'admin'"), "{refused}");

    bob.ok(&["user", "password", "--password-stdin"], b"battery staple\n").await;
    let bob = anonymous.with_login("bob:battery staple");
    let refused = bob.refused(1, &["user", "password", "anna"], b"").await;
    assert!(refused.contains("'admin'"), "{refused}");

    let token = ["token", "create", "bob/ci", "--expires", "90d", "--only", "read shop/*"];
    let token = json(&anna, &token).await;
    let reader = anonymous.with_login(&format!("bob/ci:{}", text(&token["secret"])));
    assert_eq!(reader.ok(&["consume", "shop/orders"], b"").await, b"one cup\n");
    let refused = reader.refused(1, &["produce", "shop/orders"], b"no\n").await;
    assert!(refused.contains("the token bob/ci is limited"), "{refused}");
    let refused = reader.refused(1, &["user", "password"], b"").await;
    assert!(refused.contains("log in with the password instead of a token"), "{refused}");
    let may = async |who, right| {
        let ran = anna.run(&["grant", "check", who, right, "shop/orders", "--output", "json"], b"").await;
        let checked: Value = serde_json::from_slice(&ran.stdout).unwrap();
        (ran.code, checked["allowed"].as_bool())
    };
    let yes = (Some(0), Some(true));
    let no = (Some(1), Some(false));
    assert_eq!([may("bob", "write").await, may("bob/ci", "write").await, may("bob/ci", "read").await], [yes, no, yes]);

    anna.ok(&["token", "revoke", "bob/ci"], b"").await;
    reader.refused(1, &["topic", "list"], b"").await;
    anna.ok(&["grant", "revoke", "bob", "write", "shop/orders"], b"").await;
    let refused = bob.refused(1, &["topic", "describe", "shop/orders"], b"").await;
    assert!(refused.contains("does not exist, or bob has no permission on it"), "{refused}");
    anna.ok(&recommended(&refused, "grant"), b"").await;
    let exists = anna.refused(1, &["user", "create", "bob", "--password-stdin"], b"a new password\n").await;
    anna.ok(&[recommended(&exists, "user password"), vec!["--password-stdin"]].concat(), b"a new password\n").await;
    let bob = anonymous.with_login("bob:a new password");
    until("bob reads with the new password and permission", WITHIN, async || {
        let ran = bob.run(&["consume", "shop/orders"], b"").await;
        if ran.stdout == b"one cup\n" { Ok(()) } else { Err(ran.stderr) }
    })
    .await;
    let refused = anna.refused(1, &["user", "delete", "anna", "--yes"], b"").await;
    assert!(refused.contains("would no longer be an administrator"), "{refused}");
    anna.ok(&["user", "delete", "bob", "--yes"], b"").await;
    let users = json(&anna, &["user", "list"]).await;
    let names: Vec<&str> = users.as_array().unwrap().iter().map(|user| text(&user["name"])).collect();
    assert_eq!(names, ["anna", "anonymous"]);
    // The metadata leader creates the topic and moves the records there in the background.
    let required = r#""user":"anna","credential":"password","action":"security.require""#;
    until("the audit tells who has closed the cluster", WITHIN, async || {
        let ran = anna.run(&["consume", "_quorate/audit"], b"").await;
        let audit = String::from_utf8_lossy(&ran.stdout).into_owned();
        if ran.code == Some(0) && audit.contains(required) { Ok(()) } else { Err(format!("{audit}{}", ran.stderr)) }
    })
    .await;
    anna.ok(&["security", "open", "--yes"], b"").await;
    anonymous.ok(&["topic", "list"], b"").await;
}
