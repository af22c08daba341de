//! Test support: a cluster of one fake node or of real nodes, run by `quorate local`, and helpers that run the CLI
//! against it.

#[path = "../../../sdk/testing/src/ports.rs"]
mod ports;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

/// A local cluster, stopped when dropped.
pub(crate) struct Local {
    dir: tempfile::TempDir,
    pub(crate) port: u16,
    node: PathBuf,
    variables: Vec<(&'static str, &'static str)>,
}

pub(crate) fn program() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_quorate"))
}

pub(crate) fn fake_node() -> PathBuf {
    program().parent().unwrap().join("examples/fake-node")
}

/// A base port for a local cluster. Its peer ports are 100 above the client ports, its HTTP ports 200.
pub(crate) fn free_port() -> u16 {
    ports::reserve_ports(210).expect("free ports")
}

/// Returns the command in backticks that a message recommends and that contains `part`.
pub(crate) fn recommended<'a>(message: &'a str, part: &str) -> &'a str {
    let mut quoted = message.split('`').skip(1).step_by(2);
    quoted.find(|command| command.contains(part)).unwrap_or_else(|| panic!("{part} is not recommended: {message}"))
}

impl Local {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts the fake node with these environment variables.
    pub(crate) fn start_with(variables: &[(&'static str, &'static str)]) -> Self {
        Self::start_nodes(fake_node(), "1", variables)
    }

    /// Starts real nodes.
    pub(crate) fn start_real(nodes: &str) -> Self {
        Self::start_nodes(program().with_file_name("quorate-node"), nodes, &[])
    }

    /// The directory that contains the files of all nodes.
    pub(crate) fn dir(&self) -> PathBuf {
        self.dir.path().join("cluster")
    }

    fn start_nodes(node: PathBuf, nodes: &str, variables: &[(&'static str, &'static str)]) -> Self {
        let local = Self { dir: tempfile::tempdir().unwrap(), port: free_port(), node, variables: variables.to_vec() };
        let port = local.port.to_string();
        let started = local.run(&["local", "start", "--nodes", nodes, "--base-port", &port, "--detach", "--dir"], b"");
        assert!(started.status.success(), "{started:?}");
        local
    }

    /// Runs `quorate`. If the last argument is `--dir`, the cluster's directory is added.
    pub(crate) fn run(&self, arguments: &[&str], input: &[u8]) -> Output {
        let mut command = Command::new(program());
        command.args(arguments);
        if arguments.last() == Some(&"--dir") {
            command.arg(self.dir());
        }
        self.output(command, input)
    }

    /// Starts `quorate` with pipes for its input and output.
    pub(crate) fn spawn(&self, line: &str) -> Child {
        let mut command = Command::new(program());
        self.prepare(command.args(line.split(' ')));
        command.spawn().unwrap()
    }

    /// Runs a command line in a shell, as a user would paste it. It must succeed.
    pub(crate) fn paste(&self, line: &str, input: &[u8]) -> Vec<u8> {
        let mut command = Command::new("sh");
        let path = format!("{}:{}", program().parent().unwrap().display(), std::env::var("PATH").unwrap());
        command.args(["-c", line]).env("PATH", path);
        let output = self.output(command, input);
        assert!(output.status.success(), "{line}: {output:?}");
        output.stdout
    }

    fn output(&self, mut command: Command, input: &[u8]) -> Output {
        self.prepare(&mut command);
        let mut child = command.spawn().unwrap();
        // The write fails if the command ends early and closes its stdin.
        let _ = child.stdin.take().unwrap().write_all(input);
        child.wait_with_output().unwrap()
    }

    /// Returns what `quorate` prints to stdout and stderr on a terminal. Needs `script` from util-linux to create the
    /// terminal.
    pub(crate) fn on_terminal(&self, arguments: &[&str]) -> String {
        let quoted = |word: &str| format!("'{}'", word.replace('\'', r"'\''"));
        let mut line = vec![quoted(program().to_str().unwrap())];
        line.extend(arguments.iter().map(|word| quoted(word)));
        if arguments.last() == Some(&"--dir") {
            line.push(quoted(self.dir().to_str().unwrap()));
        }
        let mut command = Command::new("script");
        command.args(["--quiet", "--return", "--command", &line.join(" "), "/dev/null"]).env("SHELL", "/bin/sh");
        self.prepare(&mut command);
        let mut child = command.spawn().expect("`script` of util-linux");
        // Closed only afterwards: the end of the input would be typed on the terminal, too.
        let input = child.stdin.take();
        let output = child.wait_with_output().unwrap();
        drop(input);
        // Terminals emit a carriage return before each line break.
        String::from_utf8(output.stdout).unwrap().replace("\r\n", "\n")
    }

    fn prepare(&self, command: &mut Command) {
        // A node rejects the variables that it does not know.
        command.env_remove("QUORATE_PIPE_KILLS");
        command
            .env("QUORATE_SERVER", format!("127.0.0.1:{}", self.port))
            .env("QUORATE_NODE_BIN", &self.node)
            .envs(self.variables.iter().copied())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
    }

    pub(crate) fn ok(&self, arguments: &[&str], input: &[u8]) -> Vec<u8> {
        let output = self.run(arguments, input);
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        output.stdout
    }

    pub(crate) fn refused(&self, arguments: &[&str], input: &[u8]) -> String {
        let output = self.run(arguments, input);
        assert_eq!(output.status.code(), Some(1), "{arguments:?}: {output:?}");
        let line = String::from_utf8(output.stderr).unwrap();
        assert_eq!(line.lines().count(), 1, "{line}");
        line
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        self.run(&["local", "stop", "--dir"], b"");
    }
}
