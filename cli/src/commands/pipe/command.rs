//! Runs a command on one batch, with limits on its time and its output.

use std::ffi::{OsStr, OsString};
use std::io::{self, PipeReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use bytes::Bytes;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe::Sender;
use tokio::process::{Child, ChildStderr};

const OUTPUT_BYTES_MAX: usize = 64 << 20;
/// The size of the end of stderr that is kept.
const STDERR_BYTES_MAX: usize = 1_024;
/// The wait for the end of stderr after the command has exited. A process that it has started may keep stderr open.
const STDERR_GRACE: Duration = Duration::from_millis(100);
/// Up to this size, an input may fit into the command's own buffer. See [`write_input`].
const BUFFERED_BYTES_MAX: usize = 256 << 10;
const DRAIN_INTERVAL: Duration = Duration::from_millis(1);

/// The reason why a batch has no results.
#[derive(PartialEq, Eq)]
pub(super) struct BatchError {
    pub(super) kind: ErrorKind,
    pub(super) why: String,
    /// The end of what the command has written to stderr, if that was kept.
    pub(super) stderr: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ErrorKind {
    /// One of the records may be the cause.
    Rejected,
    /// The command may only have been too slow for that many records.
    TimedOut,
    /// A signal has ended the command, which need not happen again.
    Killed,
    /// Other records would fail, too.
    Fatal,
}

impl ErrorKind {
    pub(super) fn because(self, why: String) -> BatchError {
        BatchError { kind: self, why, stderr: Vec::new() }
    }
}

/// The user's command.
pub(super) struct Command<'a> {
    pub(super) program: &'a OsStr,
    pub(super) arguments: &'a [OsString],
    pub(super) timeout: Duration,
    /// True if errors include the end of stderr. It is passed on to the stderr of this process in any case.
    pub(super) keeps_stderr: bool,
}

/// The input of a command.
#[derive(Default)]
pub(super) struct Input {
    pub(super) bytes: Vec<u8>,
    /// The position of the last record.
    pub(super) last_start: usize,
}

/// The result of a command that has succeeded.
pub(super) struct Finished {
    pub(super) output: Bytes,
    /// False if it has read nothing of the last record.
    pub(super) has_read_all: bool,
}

/// Kills a command and its children when it is dropped.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.0.inspect(|group| _ = kill_process_group(*group, Signal::KILL));
    }
}

impl Command<'_> {
    pub(super) async fn run(&self, input: &Input) -> Result<Finished, BatchError> {
        let (mut child, stdin, unread) = self.spawn(input.bytes.len()).map_err(|error| self.cannot_run(&error))?;
        let group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
        let mut stderr = Vec::new();
        let finished = {
            let mut forwarding = pin!(forward(child.stderr.take(), &mut stderr));
            let mut running = pin!(self.communicate(child, group, input, stdin, &unread));
            tokio::select! {
                () = &mut forwarding => running.await,
                finished = &mut running => {
                    _ = tokio::time::timeout(STDERR_GRACE, forwarding).await;
                    finished
                }
            }
        };
        finished.map_err(|error| BatchError { stderr, ..error })
    }

    /// Also returns both ends of the command's stdin. The reading end shows how much the command has left unread.
    fn spawn(&self, input_bytes: usize) -> io::Result<(Child, Sender, PipeReader)> {
        let (reader, writer) = io::pipe()?;
        let mut command = tokio::process::Command::new(self.program);
        command.args(self.arguments).stdin(reader.try_clone()?).stdout(Stdio::piped()).process_group(0);
        if self.keeps_stderr {
            command.stderr(Stdio::piped());
        }
        let stdin = Sender::from_owned_fd(writer.into())?;
        let child = command.spawn()?;
        enlarge(&stdin, input_bytes);
        child.stdout.iter().for_each(|stdout| enlarge(stdout, input_bytes));
        Ok((child, stdin, reader))
    }

    async fn communicate(
        &self,
        mut child: Child,
        mut group: ProcessGroup,
        input: &Input,
        stdin: Sender,
        unread: &PipeReader,
    ) -> Result<Finished, BatchError> {
        let mut written = 0;
        let finishing = async {
            let mut ending = pin!(self.read_output(&mut child, input.bytes.len()));
            tokio::select! {
                result = write_input(input, stdin, unread, &mut written) => result.map_err(|error| self.cannot_run(&error))?,
                ended = &mut ending => return ended,
            }
            ending.await
        };
        let (output, status) = tokio::time::timeout(self.timeout, finishing).await.map_err(|_| {
            let timeout = humantime::format_duration(self.timeout);
            let why = format!("{} did not finish within {timeout} (raise --command-timeout)", self.program.display());
            ErrorKind::TimedOut.because(why)
        })??;
        // Its ID may be reused from now on.
        group.0 = None;
        self.check(status)?;
        let read = written - buffered(unread).map_err(|error| self.cannot_run(&error))?.min(written);
        Ok(Finished { output, has_read_all: read > input.last_start || input.bytes.is_empty() })
    }

    async fn read_output(&self, child: &mut Child, expected_bytes: usize) -> Result<(Bytes, ExitStatus), BatchError> {
        let mut output = Vec::with_capacity(expected_bytes + 1);
        if let Some(stdout) = child.stdout.take() {
            let mut limited = stdout.take(OUTPUT_BYTES_MAX as u64 + 1);
            limited.read_to_end(&mut output).await.map_err(|error| self.cannot_run(&error))?;
        }
        if output.len() > OUTPUT_BYTES_MAX {
            let why = format!("{} printed more than {} MiB", self.program.display(), OUTPUT_BYTES_MAX >> 20);
            return Err(ErrorKind::Rejected.because(why));
        }
        Ok((output.into(), child.wait().await.map_err(|error| self.cannot_run(&error))?))
    }

    fn check(&self, status: ExitStatus) -> Result<(), BatchError> {
        let name = self.program.display();
        Err(match status.code() {
            Some(0) => return Ok(()),
            Some(code @ (126 | 127)) => ErrorKind::Fatal.because(format!(
                "{name} exited with code {code}, which means that a program cannot be run; correct the command"
            )),
            // A shell reports the signal of its child in this way.
            Some(code @ 129..=159) => ErrorKind::Killed.because(format!("{name} exited with code {code}")),
            Some(code) => ErrorKind::Rejected.because(format!("{name} exited with code {code}")),
            None => ErrorKind::Killed
                .because(format!("{name} was killed by signal {}", status.signal().unwrap_or_default())),
        })
    }

    fn cannot_run(&self, error: &io::Error) -> BatchError {
        let name = self.program.display();
        ErrorKind::Fatal.because(format!("cannot run {name}: {error}; check its path, or use sh -c for shell syntax"))
    }
}

/// Writes the input, and closes it.
///
/// A command that wants only one line still fills its buffer with the following ones, and would seem to have read them.
/// The last record of a small input is therefore held back until the command has taken the others.
async fn write_input(input: &Input, mut stdin: Sender, unread: &PipeReader, written: &mut usize) -> io::Result<()> {
    let held_from = if input.bytes.len() <= BUFFERED_BYTES_MAX { input.last_start } else { 0 };
    for end in [held_from, input.bytes.len()] {
        while buffered(unread)? > 0 {
            tokio::time::sleep(DRAIN_INTERVAL).await;
        }
        while *written < end {
            *written += stdin.write(&input.bytes[*written..end]).await?;
        }
    }
    Ok(())
}

/// Returns the number of bytes in a pipe.
fn buffered(pipe: &PipeReader) -> io::Result<usize> {
    Ok(usize::try_from(rustix::io::ioctl_fionread(pipe)?).unwrap_or(usize::MAX))
}

/// With the default of 64 KiB, two processes wake each other dozens of times per batch. A user's quota may prevent a
/// change.
#[cfg(target_os = "linux")]
fn enlarge(pipe: impl std::os::fd::AsFd, bytes: usize) {
    _ = rustix::pipe::fcntl_setpipe_size(pipe, bytes.clamp(64 << 10, 1 << 20));
}

#[cfg(not(target_os = "linux"))]
fn enlarge(_pipe: impl std::os::fd::AsFd, _bytes: usize) {}

/// Copies a command's stderr to that of this process, and keeps its end.
async fn forward(stderr: Option<ChildStderr>, end: &mut Vec<u8>) {
    let Some(mut stderr) = stderr else { return };
    let mut buffer = vec![0; 8 << 10];
    while let Ok(length @ 1..) = stderr.read(&mut buffer).await {
        _ = io::stderr().write_all(&buffer[..length]);
        end.extend(&buffer[..length]);
        end.drain(..end.len().saturating_sub(STDERR_BYTES_MAX));
    }
}
