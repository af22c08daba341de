//! Connects to a host name with several addresses, some of which may be unreachable (RFC 8305, "Happy Eyeballs").
//!
//! The addresses are tried in sequence, alternating between IPv6 and IPv4. An attempt does not wait for the previous
//! one to fail; otherwise an address that drops all packets would hide the healthy ones after it.

use std::{io, net::SocketAddr, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use quorate_cluster_config::Address;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep_until, timeout},
};

use crate::names::{Name, resolve};

/// The delay before the next address is tried in parallel.
const HEAD_START_MAX: Duration = Duration::from_millis(250);
/// With many addresses, the delay is shorter so that the last one is tried in time. This minimum bounds the number of
/// parallel attempts.
const HEAD_START_MIN: Duration = Duration::from_millis(10);

/// Connects to the first address of a host that responds. `limit` includes name resolution. If that is slow or fails,
/// the addresses of the last successful lookup are used.
///
/// # Errors
/// Fails if the name cannot be resolved, all addresses refuse the connection, or the timeout expires.
pub async fn connect_tcp(address: &Address, limit: Duration) -> io::Result<TcpStream> {
    let stream = connect_first(resolve(address, limit), TcpStream::connect, limit).await?;
    if let Some(name) = Name::of(address) {
        name.note_connection(stream.peer_addr()?);
    }
    Ok(stream)
}

/// [`connect_tcp`] with any resolver and any way to connect.
async fn connect_first<S, F: Future<Output = io::Result<S>>>(
    resolved: impl Future<Output = io::Result<Vec<SocketAddr>>>,
    connect: impl Fn(SocketAddr) -> F,
    limit: Duration,
) -> io::Result<S> {
    let until = Instant::now() + limit;
    let connected = async {
        let addresses = resolved.await?;
        let left = until.saturating_duration_since(Instant::now());
        let in_time = left / (2 * u32::try_from(addresses.len()).unwrap_or(u32::MAX)).max(1);
        let head_start = in_time.clamp(HEAD_START_MIN, HEAD_START_MAX);
        let mut refused = io::Error::new(io::ErrorKind::NotFound, "the host name does not resolve to any address");
        let mut untried = addresses.into_iter();
        let mut tries = FuturesUnordered::new();
        while let Some(address) = untried.next() {
            tries.push(connect(address));
            let next = Instant::now() + head_start;
            tokio::select! {
                Some(tried) = tries.next() => match tried {
                    Ok(stream) => return Ok(stream),
                    Err(error) => refused = error,
                },
                () = sleep_until(next), if untried.len() > 0 => {}
            }
        }
        while let Some(tried) = tries.next().await {
            match tried {
                Ok(stream) => return Ok(stream),
                Err(error) => refused = error,
            }
        }
        Err(refused)
    };
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no connection within {limit:.1?}"));
    timeout(limit, connected).await.map_err(late)?
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{
        future::{pending, ready},
        net::Ipv4Addr,
        sync::Mutex,
    };

    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(5);

    fn addresses(text: &str) -> Vec<SocketAddr> {
        text.split(' ').map(|address| address.parse().unwrap()).collect()
    }

    /// Connects with simulated responses. Returns the outcome, and when each address was tried.
    async fn tried(
        text: &str,
        limit: Duration,
        answers: impl Fn(SocketAddr) -> Option<io::Result<u16>>,
    ) -> (io::Result<u16>, Vec<(u16, Duration)>) {
        let began = Instant::now();
        let tries = Mutex::default();
        let connect = |address: SocketAddr| {
            Vec::push(&mut tries.lock().unwrap(), (address.port(), began.elapsed()));
            let answer = answers(address);
            async move {
                match answer {
                    Some(answer) => answer,
                    None => pending().await,
                }
            }
        };
        let connected = connect_first(ready(Ok(addresses(text))), connect, limit).await;
        (connected, tries.into_inner().unwrap())
    }

    #[tokio::test]
    async fn an_address_that_is_silent_hides_none_behind_it() {
        let (connected, tries) =
            tried("1.1.1.1:1 1.1.1.1:2 1.1.1.1:3", LIMIT, |to| (to.port() == 3).then_some(Ok(3))).await;
        assert_eq!(connected.unwrap(), 3);
        assert!(tries[1].1 >= HEAD_START_MAX && tries[2].1 >= 2 * HEAD_START_MAX, "{tries:?}");
        assert!(tries[2].1 < LIMIT / 2, "{tries:?}");
    }

    #[tokio::test]
    async fn after_one_that_refuses_the_next_is_tried_at_once_and_after_success_none() {
        let refuses = |to: SocketAddr| {
            let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
            Some(if to.port() == 3 { Ok(3) } else { Err(refused) })
        };
        let (connected, tries) = tried("1.1.1.1:1 1.1.1.1:2 1.1.1.1:3 1.1.1.1:4", LIMIT, refuses).await;
        assert_eq!((connected.unwrap(), tries.len()), (3, 3));
        assert!(tries[2].1 < HEAD_START_MAX, "{tries:?}");
        let (refused, tries) = tried("1.1.1.1:1 1.1.1.1:2", LIMIT, refuses).await;
        assert_eq!((refused.unwrap_err().kind(), tries.len()), (io::ErrorKind::ConnectionRefused, 2));
    }

    #[tokio::test]
    async fn the_last_of_many_is_tried_in_time_and_all_have_one_limit() {
        let limit = Duration::from_secs(1);
        let many: Vec<String> = (1..=20).map(|port| format!("1.1.1.1:{port}")).collect();
        let (connected, _) = tried(&many.join(" "), limit, |to| (to.port() == 20).then_some(Ok(20))).await;
        assert_eq!(connected.unwrap(), 20);
        let (late, tries) = tried("1.1.1.1:1 1.1.1.1:2", limit / 4, |_| None).await;
        assert_eq!((late.unwrap_err().kind(), tries.len()), (io::ErrorKind::TimedOut, 2));
        let unresolved = connect_first(pending(), TcpStream::connect, limit / 4).await;
        assert_eq!(unresolved.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    /// A loopback port below the ephemeral ports, so that the system gives it to no other socket.
    fn listen(backlog: u32) -> (SocketAddr, TcpListener) {
        let bound = (26_000..27_000).find_map(|port| {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind((Ipv4Addr::LOCALHOST, port).into()).ok()?;
            socket.listen(backlog).ok()
        });
        let listener = bound.unwrap();
        (listener.local_addr().unwrap(), listener)
    }

    #[tokio::test]
    async fn a_listener_that_takes_no_connections_does_not_hide_one_that_does() {
        let (stuck, _stuck) = listen(1);
        let (healthy, _healthy) = listen(8);
        // Once its queue is full, new connections are dropped silently, as behind a broken firewall.
        let mut queued = Vec::new();
        while let Ok(stream) = timeout(HEAD_START_MAX, TcpStream::connect(stuck)).await {
            queued.push(stream.unwrap());
        }
        let connected = connect_first(ready(Ok(vec![stuck, healthy])), TcpStream::connect, LIMIT).await.unwrap();
        assert_eq!(connected.peer_addr().unwrap(), healthy);
    }
}
