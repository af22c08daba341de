//! Reads secrets from a prompt, stdin or a command. Never from command-line arguments, which other users can see.

use std::io::{self, IsTerminal, Write};
use std::process::Stdio;
use std::time::Duration;

use quorate::Login;
use quorate_cluster_config::{EncodingError, decode_text};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use tokio::process::Command;

use crate::error::{Failure, note};
use crate::interrupt::interrupted;
use crate::saved_login::{SavedLogin, SavedSecret};

/// The timeout for a password manager, which may itself prompt for a password.
const COMMAND_MAX: Duration = Duration::from_secs(120);
/// The longest line that is read.
const LINE_BYTES_MAX: u64 = 4 << 10;

/// The secret of a saved login.
pub(crate) async fn of(login: &SavedLogin) -> Result<String, Failure> {
    match &login.secret {
        SavedSecret::Kept(secret) => Ok(secret.clone()),
        SavedSecret::Command(command) => of_command(command).await,
    }
}

/// Runs a command that prints a secret as its first line.
async fn of_command(command: &str) -> Result<String, Failure> {
    let failed = |why: String| Failure::message(format!("cannot get the secret with '{command}', {why}"));
    let mut running = Command::new("sh");
    running.args(["-c", command]).stdout(Stdio::piped()).kill_on_drop(true);
    let running = running.spawn().map_err(|error| failed(error.to_string()))?;
    let output = tokio::time::timeout(COMMAND_MAX, running.wait_with_output()).await;
    let output =
        output.map_err(|_| failed("the command timed out".to_owned()))?.map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(format!("the command failed with {}", output.status)));
    }
    let secret = first_line(&output.stdout).map_err(|_| failed("its output is not valid UTF-8".to_owned()))?;
    if secret.is_empty() { Err(failed("it printed nothing".to_owned())) } else { Ok(secret) }
}

/// Parses `NAME:SECRET` from an environment variable, which may have been copied from a file with a byte-order mark.
pub(crate) fn login_of_variable(text: &str) -> Login {
    Login::from_text(text.trim_start_matches('\u{feff}'))
}

/// Decodes the first line, without its byte-order mark and line ending. Neither can be part of a secret, which is
/// printable ASCII.
fn first_line(bytes: &[u8]) -> Result<String, EncodingError> {
    let mut line = bytes.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default().to_vec();
    // In little-endian UTF-16, the line feed has a second byte.
    if line.starts_with(b"\xff\xfe") && line.ends_with(b"\n") {
        line.push(0);
    }
    Ok(decode_text(&line)?.trim_end_matches(['\r', '\n']).to_owned())
}

/// Reads a secret from the first line of stdin.
pub(crate) fn from_stdin() -> Result<String, Failure> {
    line().map_err(|error| Failure::message(format!("cannot read a secret from stdin, {error}")))
}

/// Prompts for a secret on the terminal, without echo.
pub(crate) async fn ask(question: &str) -> Result<String, Failure> {
    if !io::stdin().is_terminal() {
        let message =
            "cannot prompt for a secret because stdin is not a terminal, use --secret-stdin or --secret-command";
        return Err(Failure::message(message));
    }
    let failed =
        |error: io::Error| Failure::message(format!("cannot prompt for a secret, {error}, use --secret-stdin"));
    let _silent = EchoOff::begin().map_err(failed)?;
    let mut stderr = io::stderr();
    write!(stderr, "{question}: ").and_then(|()| stderr.flush()).map_err(failed)?;
    let read = tokio::task::spawn_blocking(line);
    // If the signal terminated the process, terminal echo would stay off.
    let line = tokio::select! {
        line = read => line.map_err(io::Error::other).flatten().map_err(failed),
        stopped = interrupted() => stopped.and(Err(Failure::message("interrupted"))),
    };
    note("");
    line
}

fn line() -> io::Result<String> {
    let mut line = Vec::new();
    io::BufRead::read_until(&mut io::Read::take(io::stdin().lock(), LINE_BYTES_MAX), b'\n', &mut line)?;
    let secret = first_line(&line).map_err(io::Error::other)?;
    if secret.is_empty() { Err(io::Error::other("it is empty")) } else { Ok(secret) }
}

/// Disables terminal echo until it is dropped.
struct EchoOff {
    before: Termios,
}

impl EchoOff {
    fn begin() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut silent = before.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        tcsetattr(io::stdin(), OptionalActions::Flush, &silent)?;
        Ok(Self { before })
    }
}

impl Drop for EchoOff {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.before);
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_secret_is_the_same_however_it_was_saved() {
        for text in ["\u{feff} hush ", "\u{feff} hush \r\n", "\u{feff} hush \nuser: anna\n"] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
            for bytes in [text.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(first_line(&bytes).as_deref(), Ok(" hush "), "{bytes:?}");
            }
        }
        assert_eq!(of_command(r"printf '\357\273\277hush\r\n'").await.unwrap(), "hush");
        assert_eq!(format!("{:?}", login_of_variable("\u{feff}anna/ci:hush\r")), "Login(anna/ci)");
    }

    #[tokio::test]
    async fn a_command_prints_the_secret_as_its_first_line() {
        assert_eq!(of_command("printf 'hush\\nuser: anna\\n'").await.unwrap(), "hush");
        for (command, part) in
            [("exit 3", "exit status: 3"), ("true", "printed nothing"), ("printf '\\377'", "not valid UTF-8")]
        {
            let refused = of_command(command).await.unwrap_err().to_string();
            assert!(refused.contains(part) && refused.contains(command), "{refused}");
        }
    }
}
