//! Runs the `quorate` command.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use tokio::{io::AsyncWriteExt, process::Command, time::timeout};

use super::binary;

/// A command that runs longer than this hangs. Every `--timeout` of the tests is far shorter.
const HANGS_AFTER: Duration = Duration::from_secs(40);

/// A binary and the environment to run it in.
#[derive(Clone, Debug)]
pub struct Cli {
    program: PathBuf,
    servers: Option<String>,
    login: Option<String>,
    /// The home directory, and the name of its user.
    home: Option<(PathBuf, String)>,
    hangs_after: Duration,
}

/// The result of a command.
#[derive(Clone, Debug)]
pub struct Ran {
    /// The command.
    pub command: String,
    /// Its exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// Its standard output.
    pub stdout: Vec<u8>,
    /// Its standard error.
    pub stderr: String,
    /// Its running time.
    pub took: Duration,
}

/// Returns the arguments of the command in backticks that a message recommends and that begins with `quorate {start}`.
///
/// # Panics
/// If there is none.
#[must_use]
pub fn recommended<'a>(message: &'a str, start: &str) -> Vec<&'a str> {
    let mut commands = message.split('`').filter_map(|quoted| quoted.strip_prefix("quorate "));
    let command = commands.find(|command| command.starts_with(start));
    command.unwrap_or_else(|| panic!("`quorate {start}` is not recommended: {message}")).split(' ').collect()
}

impl Cli {
    /// `quorate`, with these servers in its environment.
    #[must_use]
    pub fn new(servers: &str) -> Self {
        Self { servers: Some(servers.to_owned()), ..Self::of(&binary("quorate")) }
    }

    /// Another program.
    #[must_use]
    pub fn of(program: &Path) -> Self {
        Self { program: program.to_owned(), servers: None, login: None, home: None, hangs_after: HANGS_AFTER }
    }

    /// The same with a login in its environment: `NAME:SECRET`.
    #[must_use]
    pub fn with_login(&self, login: &str) -> Self {
        Self { login: Some(login.to_owned()), ..self.clone() }
    }

    /// The same for a user of the system with this name and home directory.
    #[must_use]
    pub fn with_home(&self, home: &Path, user: &str) -> Self {
        Self { home: Some((home.to_owned(), user.to_owned())), ..self.clone() }
    }

    /// The same with another time limit.
    #[must_use]
    pub fn within(self, hangs_after: Duration) -> Self {
        Self { hangs_after, ..self }
    }

    /// The path of the program.
    #[must_use]
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Runs the program with these arguments and this input.
    ///
    /// # Panics
    /// If it cannot be started or hangs.
    pub async fn run(&self, arguments: &[&str], input: &[u8]) -> Ran {
        let name = self.program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let command = format!("{name} {}", arguments.join(" "));
        let mut process = Command::new(&self.program);
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"QUORATE_")) {
            process.env_remove(name);
        }
        process.args(arguments).envs(self.servers.iter().map(|servers| ("QUORATE_SERVER", servers)));
        process.envs(self.login.iter().map(|login| ("QUORATE_TOKEN", login)));
        // Keeps the contexts and the local cluster of the user who runs the tests out of reach.
        let empty = tempfile::tempdir().unwrap_or_else(|error| panic!("cannot run {command}: {error}"));
        process.env("XDG_STATE_HOME", empty.path()).env("XDG_CONFIG_HOME", empty.path());
        if let Some((home, user)) = &self.home {
            process.env_remove("XDG_STATE_HOME").env_remove("XDG_CONFIG_HOME").env("HOME", home).env("USER", user);
        }
        process.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let began = Instant::now();
        let mut child = process.spawn().unwrap_or_else(|error| panic!("cannot run {command}: {error}"));
        if let Some(mut stdin) = child.stdin.take() {
            let input = input.to_vec();
            // A command that fails early closes its stdin.
            tokio::spawn(async move { stdin.write_all(&input).await });
        }
        let Ok(output) = timeout(self.hangs_after, child.wait_with_output()).await else {
            panic!("{command} hangs: it was still running after {:?}", self.hangs_after)
        };
        let output = output.unwrap_or_else(|error| panic!("{command}: {error}"));
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        Ran { command, code: output.status.code(), stdout: output.stdout, stderr, took: began.elapsed() }
    }

    /// Runs the program, which must succeed, and returns its standard output.
    ///
    /// # Panics
    /// If it fails.
    pub async fn ok(&self, arguments: &[&str], input: &[u8]) -> Vec<u8> {
        let ran = self.run(arguments, input).await;
        assert_eq!(ran.code, Some(0), "{ran:?}");
        ran.stdout
    }

    /// Runs the program, which must fail with this exit code and one line on stderr. Returns that line.
    ///
    /// # Panics
    /// If it does anything else.
    pub async fn refused(&self, code: i32, arguments: &[&str], input: &[u8]) -> String {
        let ran = self.run(arguments, input).await;
        assert_eq!(ran.code, Some(code), "{ran:?}");
        assert!(code == 2 || ran.stderr.lines().count() == 1, "not one line: {ran:?}");
        ran.stderr
    }
}
