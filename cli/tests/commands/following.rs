//! Tests when long-running read commands exit, and when they must keep running.

use std::io::{BufRead, BufReader, Write, read_to_string};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::{Local, program};

const SOON: Duration = Duration::from_secs(20);

struct Reader {
    child: Child,
    lines: BufReader<ChildStdout>,
}

impl Reader {
    fn start(local: &Local, arguments: &[&str]) -> Self {
        let mut command = Command::new(program());
        command.args(["consume", "orders"]).args(arguments).env("QUORATE_SERVER", format!("127.0.0.1:{}", local.port));
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap());
        Self { child, lines }
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.lines.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.child.id().cast_signed()).unwrap(), signal).unwrap();
    }
}

/// Waits for a command to exit. Returns its exit status and stderr.
fn ended(mut child: Child) -> (ExitStatus, String) {
    let until = Instant::now() + SOON;
    let status = loop {
        match child.try_wait().unwrap() {
            Some(status) => break status,
            None if Instant::now() < until => thread::sleep(Duration::from_millis(10)),
            None => {
                child.kill().unwrap();
                panic!("the command is still running");
            }
        }
    };
    (status, read_to_string(child.stderr.take().unwrap()).unwrap())
}

#[test]
fn a_closed_output_ends_the_command_although_nothing_more_comes() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"ready\n");
    for arguments in [&["--follow"][..], &["--follow", "--group", "billing"], &["--count", "2", "--timeout", "60s"]] {
        let mut reader = Reader::start(&local, arguments);
        assert_eq!(reader.line(), "ready");
        let Reader { child, lines } = reader;
        drop(lines);
        let (status, said) = ended(child);
        assert!(status.success() && said.is_empty(), "{arguments:?}: {status} {said}");
    }
}

#[test]
fn a_follower_that_was_stopped_for_longer_than_every_timeout_goes_on() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"before\n");
    let stopped = |arguments: &[&str]| {
        let mut reader = Reader::start(&local, arguments);
        assert_eq!(reader.line(), "before");
        reader.signal(Signal::STOP);
        reader
    };
    let mut readers = [
        stopped(&["--follow", "--timeout", "1s"]),
        stopped(&["--follow", "--group", "billing", "--timeout", "1s"]),
        // Its timeout runs whenever it is not stopped, so it must last until the next record is written.
        stopped(&["--count", "2", "--timeout", "3s"]),
    ];
    // Longer than the timeout of a request, a fetch with its wait, and a command without --follow.
    thread::sleep(Duration::from_secs(4));
    for reader in &mut readers {
        reader.signal(Signal::CONT);
    }
    thread::sleep(Duration::from_millis(300));
    local.ok(&["produce", "orders"], b"after\n");
    for reader in &mut readers {
        assert_eq!(reader.line(), "after");
        reader.signal(Signal::TERM);
    }
    for mut reader in readers {
        reader.child.wait().unwrap();
    }
}

#[test]
fn a_group_that_is_not_told_to_follow_ends_while_somebody_writes() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders", "--partitions", "2"], b"");
    local.ok(&["produce", "orders", "--partition", "0"], b"0\n1\n2\n");
    let mut writer = Command::new(program())
        .args(["produce", "orders", "--linger", "0ms", "--server", &format!("127.0.0.1:{}", local.port)])
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut input = writer.stdin.take().expect("it is piped");
    let writing = thread::spawn(move || {
        while input.write_all(b"more\n").is_ok() {
            thread::sleep(Duration::from_millis(2))
        }
    });
    let Reader { child, lines } = Reader::start(&local, &["--group", "billing"]);
    let reading = thread::spawn(move || read_to_string(lines));
    let (status, said) = ended(child);
    let printed = reading.join().unwrap().unwrap().lines().count();
    // The writer may have begun late, or written nothing since the reader saw the end.
    let until = Instant::now() + SOON;
    while String::from_utf8(local.ok(&["consume", "orders"], b"")).unwrap().lines().count() <= printed {
        assert!(Instant::now() < until, "nothing more is written");
        thread::sleep(Duration::from_millis(10));
    }
    writer.kill().unwrap();
    writer.wait().unwrap();
    writing.join().unwrap();
    assert!(status.success(), "{said}");
    // Later records are left to the next member, so only printed records may be committed.
    let rest = String::from_utf8(local.ok(&["consume", "orders", "--group", "billing"], b"")).unwrap();
    assert!(rest.lines().all(|line| line == "more") && !rest.is_empty(), "{rest}");
}
