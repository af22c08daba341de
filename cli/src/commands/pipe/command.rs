//! Runs a command on one batch, with limits on its time and its output.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::Duration;

use bytes::Bytes;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

pub(super) const OUTPUT_BYTES_MAX: usize = 64 << 20;

/// The reason why a batch has no results.
pub(super) enum BatchError {
    /// One of its records may be the cause.
    Rejected(String),
    /// A signal has ended the command, which need not happen again.
    Killed(String),
    /// Other records would fail, too.
    Fatal(String),
}

/// Kills a command and its children when it is dropped.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.0.inspect(|group| _ = kill_process_group(*group, Signal::KILL));
    }
}

/// Returns the output of a command that has succeeded. Its stderr is that of this process.
pub(super) async fn run(
    program: &OsStr,
    arguments: &[OsString],
    input: &[u8],
    timeout: Duration,
) -> Result<Bytes, BatchError> {
    let name = program.display();
    let fatal = |error: io::Error| {
        BatchError::Fatal(format!("cannot run {name}: {error}; check its path, or use sh -c for shell syntax"))
    };
    let mut command = Command::new(program);
    let mut child =
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0).spawn().map_err(fatal)?;
    let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let (mut stdin, stdout) =
        child.stdin.take().zip(child.stdout.take()).ok_or_else(|| fatal(io::ErrorKind::BrokenPipe.into()))?;
    // With the default of 64 KiB, the two processes wake each other dozens of times per batch. A user's quota may prevent it.
    #[cfg(target_os = "linux")]
    {
        _ = rustix::pipe::fcntl_setpipe_size(&stdin, input.len().clamp(64 << 10, 1 << 20));
        _ = rustix::pipe::fcntl_setpipe_size(&stdout, input.len().clamp(64 << 10, 1 << 20));
    }
    // A command need not read all of its input: only its exit status counts.
    let write = async move { Ok(stdin.write_all(input).await) };
    let read = async {
        let mut output = Vec::with_capacity(input.len() + 1);
        match stdout.take(OUTPUT_BYTES_MAX as u64 + 1).read_to_end(&mut output).await.map_err(fatal)? {
            ..=OUTPUT_BYTES_MAX => Ok(output),
            _ => Err(BatchError::Rejected(format!("{name} printed more than {} MiB", OUTPUT_BYTES_MAX >> 20))),
        }
    };
    let finish = async { Ok((tokio::try_join!(write, read)?.1, child.wait().await.map_err(fatal)?)) };
    let (output, status) = tokio::time::timeout(timeout, finish).await.map_err(|_| {
        let timeout = humantime::format_duration(timeout);
        BatchError::Rejected(format!(
            "{name} did not finish within {timeout} (raise --command-timeout, or lower --batch-records)"
        ))
    })??;
    // Its ID may be reused from now on.
    group.0 = None;
    match status.code() {
        Some(0) => Ok(output.into()),
        Some(code @ (126 | 127)) => Err(BatchError::Fatal(format!(
            "{name} exited with code {code}, which means that a program cannot be run; correct the command"
        ))),
        // A shell reports the signal of its child in this way.
        Some(code @ 129..=159) => Err(BatchError::Killed(format!("{name} exited with code {code}"))),
        Some(code) => Err(BatchError::Rejected(format!("{name} exited with code {code}"))),
        None => Err(BatchError::Killed(format!("{name} was killed by signal {}", status.signal().unwrap_or_default()))),
    }
}
