//! Tells systemd how far the node is, if that asks for it (`Type=notify`): `systemctl status` shows it.

use std::{
    env,
    fmt::{Arguments, Display},
    os::unix::net::UnixDatagram,
    path::PathBuf,
    sync::OnceLock,
};

use quorate_cluster_config::visible;

/// Where the service manager listens. Not set in programs that have nodes within them: those have more to tell than a node.
static SOCKET: OnceLock<PathBuf> = OnceLock::new();

/// From now on, the node tells the service manager that has started this process how far it is.
pub fn tell_service_manager() {
    if let Some(path) = env::var_os("NOTIFY_SOCKET") {
        _ = SOCKET.set(path.into());
    }
}

/// The ports are open. Its cluster may have to form yet, for which the first seed needs others that may be started after it.
pub(crate) fn ready() {
    send("READY=1\n");
}

/// What the node does, in a line that may hold what others say.
pub(crate) fn status(text: Arguments<'_>) {
    if SOCKET.get().is_some() {
        send(&status_line(text));
    }
}

/// The node hands over what it leads, and ends.
pub(crate) fn stopping() {
    send("STOPPING=1\nSTATUS=hands over what it leads\n");
}

/// Each line is a message of its own, so nobody else may add one.
fn status_line(text: impl Display) -> String {
    format!("STATUS={}\n", visible(&text.to_string(), ""))
}

fn send(message: &str) {
    let Some(path) = SOCKET.get() else { return };
    if let Err(error) = UnixDatagram::unbound().and_then(|socket| socket.send_to(message.as_bytes(), path)) {
        tracing::debug!(%error, "the service manager cannot be told how far the node is");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_others_say_stays_within_the_line() {
        let line = status_line("waits for node1:7201: closed\nMAINPID=1\n");
        assert_eq!(line.matches('\n').count(), 1, "{line}");
        assert!(line.starts_with("STATUS=waits for node1:7201: closed") && line.ends_with('\n'), "{line}");
    }
}
