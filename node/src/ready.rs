//! `quorate-node ready`: a readiness check that needs no external HTTP client. It queries the node that runs with the
//! same settings.

use std::{
    io::{self, Read, Write},
    net::{TcpStream, ToSocketAddrs},
    time::Duration,
};

use quorate_cluster_config::Address;

/// The timeout for connecting, and for each read and write.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 64 << 10;

/// The reason that the readiness check failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotReady {
    /// The HTTP port is disabled.
    #[error("cannot check readiness because http_listen is off: set it to an address")]
    Off,
    /// The node is unreachable.
    #[error("no node responds at {0}: {1}; check that it is running with the same http_listen")]
    Unreachable(Address, io::Error),
    /// The node reports that it is not ready.
    #[error("{0}")]
    Reported(String),
    /// Another service listens on the address.
    #[error("the service at {0} is not a Quorate node")]
    NotANode(Address),
}

/// Succeeds if the node at this address is ready. With `caught_up`, its replicas must also have caught up since it
/// started.
pub(crate) fn check(http_listen: Option<&Address>, caught_up: bool) -> Result<(), NotReady> {
    let address = http_listen.ok_or(NotReady::Off)?;
    let path = if caught_up { "/readyz?caught-up" } else { "/readyz" };
    let response = get(address, path).map_err(|error| NotReady::Unreachable(address.clone(), error))?;
    match parse(&response) {
        Some((200, _)) => Ok(()),
        Some((503, reason)) => Err(NotReady::Reported(reason.to_owned())),
        _ => Err(NotReady::NotANode(address.clone())),
    }
}

fn get(address: &Address, path: &str) -> io::Result<String> {
    // A wildcard address includes the loopback address.
    let host = match address.host() {
        _ if !address.is_unspecified() => address.host(),
        host if host.contains(':') => "::1",
        _ => "127.0.0.1",
    };
    let mut failed = io::Error::new(io::ErrorKind::NotFound, "the host name does not resolve to an address");
    for to in (host, address.port()).to_socket_addrs()? {
        match TcpStream::connect_timeout(&to, IO_TIMEOUT) {
            Ok(stream) => return exchange(stream, path),
            Err(error) => failed = error,
        }
    }
    Err(failed)
}

fn exchange(mut stream: TcpStream, path: &str) -> io::Result<String> {
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.take(RESPONSE_BYTES_MAX).read_to_string(&mut response)?;
    Ok(response)
}

/// Returns the status code and body of a response.
fn parse(response: &str) -> Option<(u16, &str)> {
    let (head, body) = response.split_once("\r\n\r\n")?;
    let status = head.strip_prefix("HTTP/1.1 ")?.get(..3)?.parse().ok()?;
    Some((status, body.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_has_a_status_and_a_body() {
        let unavailable = "HTTP/1.1 503 Service Unavailable\r\ncontent-length: 9\r\n\r\nnot yet.\n";
        assert_eq!(parse(unavailable), Some((503, "not yet.")));
        assert_eq!(parse("HTTP/1.1 200 OK\r\n\r\n"), Some((200, "")));
        for other in ["", "SSH-2.0-OpenSSH_9.2\r\n", "HTTP/1.1 ok\r\n\r\n", "HTTP/1.1 20\r\n\r\n"] {
            assert_eq!(parse(other), None, "{other}");
        }
    }

    #[test]
    fn the_check_fails_if_http_is_off() {
        assert!(matches!(check(None, false), Err(NotReady::Off)));
    }
}
