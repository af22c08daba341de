//! Tests the one-line errors of `quorate local start --secure`. These tests use the fake node;
//! `chaos-tests/tests/process/secure.rs` starts real secured clusters.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use crate::support::{fake_node, free_port, program};

/// A home directory, and a port for a cluster of one node.
struct Home {
    directory: tempfile::TempDir,
    port: String,
}

impl Home {
    fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap(), port: free_port().to_string() }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(program());
        for name in ["QUORATE_SERVER", "QUORATE_CONTEXT", "QUORATE_TOKEN", "XDG_STATE_HOME", "XDG_CONFIG_HOME"] {
            command.env_remove(name);
        }
        command.env("HOME", self.path()).env("QUORATE_NODE_BIN", fake_node()).args(arguments).output().unwrap()
    }

    fn start(&self, further: &[&str]) -> Output {
        self.run(&[&["local", "start", "--nodes", "1", "--base-port", &self.port, "--detach"], further].concat())
    }

    /// Returns the single error line of a start that is expected to fail.
    fn refused(&self, further: &[&str]) -> String {
        let refused = self.start(&[&["--secure"], further].concat());
        let line = String::from_utf8(refused.stderr).unwrap();
        assert_eq!((refused.status.code(), line.lines().count(), refused.stdout.len()), (Some(1), 1, 0), "{line}");
        line
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        self.run(&["local", "stop"]);
    }
}

#[test]
fn nodes_without_users_are_stopped_and_start_without_the_flag_as_ever() {
    let home = Home::new();
    let refused = home.refused(&[]);
    assert!(refused.contains("admin.sock: No such file") && refused.contains("older builds"), "{refused}");
    let status = home.run(&["local", "status"]);
    assert!(String::from_utf8(status.stdout).unwrap().contains("stopped"));
    let started = home.start(&[]);
    let line = format!("a cluster of 1 node is up: --server 127.0.0.1:{}\n", home.port);
    assert!(started.status.success() && String::from_utf8(started.stdout).unwrap().starts_with(&line));
}

#[test]
fn what_would_keep_a_cluster_open_is_found_before_it_starts() {
    let home = Home::new();
    let name = format!("local-{}", home.port);
    assert!(home.run(&["context", "add", &name, "10.0.0.1:7101"]).status.success());
    let refused = home.refused(&[]);
    let remove: Vec<&str> = crate::support::recommended(&refused, "context remove").split(' ').skip(1).collect();
    assert!(remove.contains(&&*name) && home.run(&remove).status.success(), "{refused}");

    let saved = home.path().join(".config/quorate/contexts.toml");
    fs::write(&saved, "nonsense").unwrap();
    let refused = home.refused(&[]);
    assert!(refused.contains("cannot read") && refused.contains("contexts.toml"), "{refused}");
    assert!(!home.path().join(".local/state/quorate/local/node-1").exists(), "no node was started");
}

#[test]
fn a_login_for_the_cluster_that_was_here_before_is_pointed_out() {
    let home = Home::new();
    let address = format!("127.0.0.1:{}", home.port);
    let add = ["context", "add", "old", &address, "--login", "anna", "--secret-command", "echo hush"];
    assert!(home.run(&add).status.success());
    let warned = home.start(&[]);
    let line = String::from_utf8(warned.stderr).unwrap();
    assert!(warned.status.success() && line.contains("`quorate context remove old`"), "{line}");
    assert!(home.run(&["local", "stop"]).stderr.is_empty());
    assert!(home.start(&[]).stderr.is_empty(), "the login may be for this cluster by now");
    let directory = home.path().join(".local/state/quorate/local/node-1");
    assert_ne!(fs::metadata(directory).unwrap().permissions().mode() & 0o077, 0, "open clusters stay as they were");
}
