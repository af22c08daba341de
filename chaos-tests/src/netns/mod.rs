//! A kernel-level test network: each node has its own network namespace, and a router between them drops packets.
//!
//! This is stricter than a proxy, which terminates every connection itself. Here packets are lost, TCP retransmits
//! them, and packets that were in flight when a link was cut may arrive after it is healed. It does not need root if
//! the system allows unprivileged user namespaces. All of it is removed when the process exits.
//!
//! Requires only `unshare`, `nsenter` (util-linux) and `ip` (iproute2). Delays, bandwidth limits and corruption are
//! supported only by proxies.

mod router;

use std::{
    ffi::{OsStr, OsString},
    process::{Command, Output, Stdio},
};

pub use router::{Namespace, Router};

/// This variable holds the network namespace from which the process entered its own ones.
const INSIDE: &str = "CHAOS_INSIDE_NAMESPACES";
/// Mounts a new `/run` first: named namespaces are kept below it, and the user may not write to the system's.
const ENTER: &str = "mount -t tmpfs tmpfs /run && exec \"$0\" \"$@\"";
/// Tries once everything that a router needs.
const TRY: &str = "mount -t tmpfs tmpfs /run && ip netns add one && ip link add one0 type veth peer name one1 netns \
     one && ip rule add priority 100 iif one0 to 10.83.1.2/32 blackhole && nsenter --net=/run/netns/one true";

/// Returns true if this process runs in its own namespaces.
#[must_use]
pub fn is_inside() -> bool {
    std::env::var(INSIDE).is_ok_and(|outside| own_namespace().is_ok_and(|own| own != outside))
}

/// The identity of this process's network namespace.
fn own_namespace() -> Result<String, String> {
    let link = std::fs::read_link("/proc/self/ns/net").map_err(|error| format!("/proc/self/ns/net: {error}"))?;
    Ok(link.to_string_lossy().into_owned())
}

/// Checks whether this user may create the necessary namespaces and rules.
///
/// # Errors
/// The reason why not, as one line.
pub fn possible() -> Result<(), String> {
    run(&mut unshare(), &["sh", "-c", TRY]).map(drop)
}

/// Runs a program in new namespaces and returns its exit code.
///
/// # Errors
/// If it cannot be run.
pub fn enter(program: &OsStr, arguments: &[OsString]) -> Result<u8, String> {
    let mut command = unshare();
    command.args(["sh", "-c", ENTER]).arg(program).args(arguments).env(INSIDE, own_namespace()?);
    let status = command.status().map_err(|error| format!("cannot run unshare: {error}"))?;
    let code = status.code().ok_or_else(|| format!("the process in the namespaces exited with {status}"))?;
    u8::try_from(code).map_err(|_| format!("the process in the namespaces exited with {status}"))
}

/// Makes sure that a process started by [`enter`] gets SIGTERM when its parent ends. Otherwise it would run on.
pub fn end_with_parent() {
    #[cfg(target_os = "linux")]
    if is_inside()
        && let Err(error) = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))
    {
        tracing::warn!(%error, "this process may outlive the one that started it");
    }
}

fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net", "--mount", "--"]);
    command
}

/// Runs a command to its end.
fn run(command: &mut Command, arguments: &[&str]) -> Result<Output, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let ran = command.args(arguments).stdin(Stdio::null()).output();
    let output = ran.map_err(|error| format!("cannot run {program}: {error}"))?;
    if output.status.success() {
        return Ok(output);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(format!("{program}: {}", said.lines().next().unwrap_or("it failed without an error message")))
}
