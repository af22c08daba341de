//! Notifies systemd of the node's state (`Type=notify`), which `systemctl status` shows. See sd_notify(3).

use std::{
    env,
    ffi::OsStr,
    fmt::{Arguments, Display},
    io,
    os::unix::net::{SocketAddr, UnixDatagram},
    sync::OnceLock,
};

use quorate_cluster_config::visible;

/// The socket of the service manager. It is not set in an application that embeds a node, which has its own state to
/// report.
static SOCKET: OnceLock<SocketAddr> = OnceLock::new();

/// Enables notifications to the service manager that started this process, if there is one.
pub fn tell_service_manager() {
    match env::var_os("NOTIFY_SOCKET").map(|name| address(&name)) {
        Some(Ok(address)) => _ = SOCKET.set(address),
        Some(Err(error)) => tracing::warn!(%error, "NOTIFY_SOCKET is not a valid socket address"),
        None => {}
    }
}

/// Parses a path, or `@` and a name in the abstract namespace of Linux.
fn address(name: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}

/// Reports that the ports are open. It does not wait for the cluster to form, because the other seeds may be started
/// after this one.
pub(crate) fn ready() {
    send("READY=1\n");
}

/// Reports what the node is doing. The text may contain untrusted input.
pub(crate) fn status(text: Arguments<'_>) {
    if SOCKET.get().is_some() {
        send(&status_line(text));
    }
}

/// Reports that the node is shutting down.
pub(crate) fn stopping() {
    send("STOPPING=1\nSTATUS=transferring leadership\n");
}

/// Escapes line breaks, because each line is a separate command.
fn status_line(text: impl Display) -> String {
    format!("STATUS={}\n", visible(&text.to_string(), ""))
}

fn send(message: &str) {
    let Some(address) = SOCKET.get() else { return };
    if let Err(error) = UnixDatagram::unbound().and_then(|socket| socket.send_to_addr(message.as_bytes(), address)) {
        tracing::debug!(%error, "cannot notify the service manager");
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn what_others_say_stays_within_the_line() {
        let line = status_line("waits for node1:7201: closed\nMAINPID=1\n");
        assert_eq!(line.matches('\n').count(), 1, "{line}");
        assert!(line.starts_with("STATUS=waits for node1:7201: closed") && line.ends_with('\n'), "{line}");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_socket_is_a_path_or_an_abstract_name() {
        use std::os::linux::net::SocketAddrExt;
        assert_eq!(address("@notify".as_ref()).unwrap().as_abstract_name(), Some(&b"notify"[..]));
        assert_eq!(address("/run/notify".as_ref()).unwrap().as_pathname(), Some("/run/notify".as_ref()));
    }
}
