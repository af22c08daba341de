//! Tests that the user who rotates a cluster's CA can still connect. The fake node has no certificates, so this needs
//! the real node: run `make build` first.

use std::fs;
use std::process::{Command, Output};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::support::{free_port, program};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A home directory. Dropping it stops its local cluster.
struct Home(tempfile::TempDir);

impl Home {
    fn run(&self, command_line: &str) -> Output {
        let mut command = Command::new(program());
        for name in ["QUORATE_SERVER", "QUORATE_CONTEXT", "QUORATE_TOKEN", "XDG_STATE_HOME", "XDG_CONFIG_HOME"] {
            command.env_remove(name);
        }
        command.env("HOME", self.0.path()).env("USER", "anna");
        command.env("QUORATE_NODE_BIN", program().with_file_name("quorate-node"));
        command.args(command_line.split(' ')).output().unwrap()
    }

    fn ok(&self, command_line: &str) -> Output {
        let output = self.run(command_line);
        assert!(output.status.success(), "{command_line}: {output:?}");
        output
    }

    /// The fingerprint that a context has.
    fn trusted(&self, context: &str) -> String {
        let text = fs::read_to_string(self.0.path().join(".config/quorate/contexts.toml")).unwrap();
        let saved: toml::Table = toml::from_str(&text).unwrap();
        saved["contexts"][context]["ca"].as_str().unwrap().to_owned()
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        self.run("local stop");
    }
}

#[test]
fn the_context_in_use_gets_the_new_fingerprint_and_no_other_one_does() {
    let home = Home(tempfile::tempdir().unwrap());
    let port = free_port();
    home.ok(&format!("local start --secure --nodes 1 --base-port {port} --detach"));
    let context = format!("local-{port}");
    let former = home.trusted(&context);
    home.ok(&format!("context add other 127.0.0.1:{port} --ca {former}"));
    home.ok(&format!("context use {context}"));

    let begun = String::from_utf8(home.ok("tls rotate-ca").stdout).unwrap();
    let finish = crate::support::recommended(&begun, "--finish").trim_start_matches("quorate ");
    assert_eq!(home.trusted(&context), former);
    let finished = home.ok(&format!("{finish} --output json"));
    let view: serde_json::Value = serde_json::from_slice(&finished.stdout).unwrap();
    let present = view["fingerprint"].as_str().unwrap();
    assert_ne!(present, former);
    assert_eq!((home.trusted(&context), home.trusted("other")), (present.to_owned(), former));
    let said = String::from_utf8(finished.stderr).unwrap();
    assert!(said.contains(&format!("the context {context} now trusts {present}")), "{said}");

    // The node presents its new certificate within seconds.
    let began = Instant::now();
    while !home.run("topic list").status.success() {
        assert!(began.elapsed() < TIMEOUT, "{:?}", home.run("topic list"));
        sleep(Duration::from_millis(100));
    }
}

#[test]
fn the_example_does_not_empty_the_file_that_the_context_needs() {
    let help = Command::new(program()).args(["tls", "rotate-ca", "--help"]).output().unwrap();
    let help = String::from_utf8(help.stdout).unwrap();
    assert!(help.contains("quorate tls ca > new.pem && mv new.pem ca.pem") && !help.contains("> ca.pem"), "{help}");
}
