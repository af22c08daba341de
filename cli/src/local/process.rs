//! Identifies processes by PID and start time, because the system may reuse a PID.

use std::io;

use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};

/// One process, distinguished from later ones with the same id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessIdentity {
    pub(crate) pid: u32,
    /// Linux: field 22 of `/proc/PID/stat` (ticks since boot) and the boot it counts from; elsewhere `ps -o lstart=`.
    pub(crate) start_time: String,
}

/// The result of sending a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signalled {
    Sent,
    /// The process had already exited.
    Gone,
}

impl ProcessIdentity {
    /// The process with this id. `None` if it has exited, even if its parent has not reaped it yet.
    pub(crate) fn of(pid: u32) -> Option<Self> {
        Some(Self { pid, start_time: platform::start_time(pid)? })
    }

    pub(crate) fn is_running(&self) -> bool {
        platform::started_at(self.pid, &self.start_time)
    }

    /// Sends a signal to this process, never to a later one with the same id.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<Signalled> {
        let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw) else {
            return Ok(Signalled::Gone);
        };
        match platform::signal(self, pid, signal) {
            Ok(true) => Ok(Signalled::Sent),
            Ok(false) | Err(rustix::io::Errno::SRCH) => Ok(Signalled::Gone),
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(target_os = "linux")]
mod platform {
    use std::fs;

    use rustix::io::Errno;
    use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

    use super::ProcessIdentity;

    pub(super) fn start_time(pid: u32) -> Option<String> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let ticks = super::running_since(&stat)?;
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        Some(format!("{ticks}@{}", boot.trim()))
    }

    pub(super) fn started_at(pid: u32, recorded: &str) -> bool {
        start_time(pid).is_some_and(|found| found == recorded)
    }

    /// Opens a descriptor of the process before the check, so that the id cannot pass to another process before the
    /// signal.
    pub(super) fn signal(process: &ProcessIdentity, pid: Pid, signal: Signal) -> Result<bool, Errno> {
        let pinned = match pidfd_open(pid, PidfdFlags::empty()) {
            Ok(descriptor) => Some(descriptor),
            // Kernels before 5.3 and some sandboxes have no such descriptors.
            Err(Errno::NOSYS | Errno::PERM | Errno::INVAL) => None,
            Err(error) => return Err(error),
        };
        if !process.is_running() {
            return Ok(false);
        }
        match pinned {
            Some(descriptor) => pidfd_send_signal(descriptor, signal)?,
            None => kill_process(pid, signal)?,
        }
        Ok(true)
    }
}

/// Start times from `ps`, which formats them according to the locale and the time zone.
#[cfg(any(test, not(target_os = "linux")))]
mod ps {
    use std::process::Command;

    type Environment = &'static [(&'static str, &'static str)];

    const FIXED: Environment = &[("LC_ALL", "C"), ("TZ", "UTC0")];
    /// Versions up to 0.1.1 recorded local time, in the demo's locale or in the user's.
    const LEGACY: [Environment; 2] = [&[("LC_ALL", "C")], &[]];

    pub(super) fn start_time(pid: u32) -> Option<String> {
        start_time_with(pid, FIXED)
    }

    pub(super) fn started_at(pid: u32, recorded: &str) -> bool {
        let environments = [FIXED].into_iter().chain(LEGACY);
        environments.map_while(|environment| start_time_with(pid, environment)).any(|found| found == recorded)
    }

    pub(super) fn start_time_with(pid: u32, environment: &[(&str, &str)]) -> Option<String> {
        let mut ps = Command::new("ps");
        ps.args(["-o", "stat=", "-o", "lstart=", "-p", &pid.to_string()]).envs(environment.iter().copied());
        let line = String::from_utf8(ps.output().ok()?.stdout).ok()?;
        let (state, started) = line.trim().split_once(char::is_whitespace)?;
        (!state.starts_with('Z')).then(|| started.trim().to_owned())
    }
}

#[cfg(not(target_os = "linux"))]
mod platform {
    use rustix::io::Errno;
    use rustix::process::{Pid, Signal, kill_process};

    use super::ProcessIdentity;
    pub(super) use super::ps::{start_time, started_at};

    pub(super) fn signal(process: &ProcessIdentity, pid: Pid, signal: Signal) -> Result<bool, Errno> {
        if !process.is_running() {
            return Ok(false);
        }
        kill_process(pid, signal).map(|()| true)
    }
}

/// The start time in `/proc/PID/stat`, unless the process is a zombie. A zombie whose other threads still run counts as
/// running, because its ports and files are still in use.
#[cfg(target_os = "linux")]
fn running_since(stat: &str) -> Option<&str> {
    const STATE: usize = 0;
    const THREADS: usize = 17;
    const START_TIME: usize = 19;
    // The command name is in parentheses and may itself contain spaces and parentheses, so count from the last one.
    let mut fields = stat.rsplit_once(')')?.1.split_ascii_whitespace();
    let state = fields.nth(STATE)?;
    let threads = fields.nth(THREADS - STATE - 1)?;
    let start_time = fields.nth(START_TIME - THREADS - 1)?;
    let has_ended = matches!(state, "Z" | "X" | "x") && matches!(threads, "0" | "1");
    (!has_ended).then_some(start_time)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::process::Command;

    use super::*;

    #[cfg(target_os = "linux")]
    #[test]
    fn the_start_time_is_found_behind_any_command_name() {
        let stat =
            |state, threads| format!("42 (a) b (c)) {state} 1 42 42 0 -1 4 0 0 0 0 0 0 0 0 20 0 {threads} 0 98765 1 2");
        assert_eq!(running_since(&stat("S", 1)), Some("98765"));
        assert_eq!(running_since(&stat("Z", 1)), None);
        assert_eq!(running_since(&stat("Z", 3)), Some("98765"), "its other threads still end");
        assert_eq!(running_since("42 (a"), None);
    }

    /// Compares the start times of this process as two shells with different settings see them.
    #[test]
    fn the_start_time_from_ps_does_not_depend_on_the_locale_or_the_time_zone() {
        if let Ok(recorded) = std::env::var("PARENT_START_TIME") {
            let parent = std::os::unix::process::parent_id();
            assert_eq!(ps::start_time(parent).unwrap(), recorded);
            assert!(ps::started_at(parent, &recorded));
            assert!(!ps::started_at(parent, "Thu Jan  1 00:00:00 1970"));
            for environment in [&[("LC_ALL", "C")][..], &[]] {
                let legacy = ps::start_time_with(parent, environment).unwrap();
                assert!(legacy != recorded && ps::started_at(parent, &legacy), "{legacy}");
            }
            return;
        }
        let Some(recorded) = ps::start_time(std::process::id()) else {
            return println!("skipped: no ps that supports lstart is installed");
        };
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", std::thread::current().name().unwrap()]).env("PARENT_START_TIME", recorded);
        let output = child.env("LC_ALL", "en_AU.UTF-8").env("TZ", "AEST-10").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
    }

    #[test]
    fn this_process_runs_and_is_no_other() {
        let this = ProcessIdentity::of(std::process::id()).unwrap();
        assert!(this.is_running());
        let earlier = ProcessIdentity { start_time: "1@earlier".to_owned(), ..this };
        assert!(!earlier.is_running());
        // Without the check of the start time, this would kill the test itself.
        assert_eq!(earlier.signal(Signal::KILL).unwrap(), Signalled::Gone);
    }

    #[test]
    fn a_killed_process_is_gone_even_before_its_parent_notices() {
        let mut child = Command::new("sleep").arg("60").spawn().unwrap();
        let process = ProcessIdentity::of(child.id()).unwrap();
        assert_eq!(process.signal(Signal::KILL).unwrap(), Signalled::Sent);
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
        while process.is_running() && std::time::Instant::now() < deadline {
            std::thread::yield_now();
        }
        assert!(!process.is_running());
        child.wait().unwrap();
        assert_eq!(process.signal(Signal::KILL).unwrap(), Signalled::Gone);
    }
}
