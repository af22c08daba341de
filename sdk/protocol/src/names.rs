//! Name resolution for resolvers that are slow, down or out of date, and for names that stand for several servers.
//!
//! Each connection starts a lookup, but waits for it only briefly if the name has been resolved before. A lookup
//! outlives its callers, so a late result serves their next attempt. Old addresses are safe to use, because each
//! connection to a node verifies it.

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    sync::Arc,
    thread,
    time::Duration,
};

use parking_lot::Mutex;
use quorate_cluster_config::Address;
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

/// The longest wait for a name without known addresses. Resolvers wait 5 seconds for each name server that is down.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// The age of a lookup at which the previous addresses are used instead.
const REFRESH_WAIT: Duration = Duration::from_millis(100);
/// The maximum number of names whose addresses are kept.
const NAMES_MAX: usize = 1024;

static NAMES: Mutex<BTreeMap<Address, Arc<Name>>> = Mutex::new(BTreeMap::new());

/// What this process knows about a host name and port.
#[derive(Debug, Default)]
pub(crate) struct Name(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    /// The result of the last successful lookup.
    addresses: Vec<SocketAddr>,
    /// The time at which it finished.
    found_at: Option<Instant>,
    /// The error of the last lookup that failed.
    error: Option<io::Error>,
    /// The start of the last lookup.
    began: Option<Instant>,
    is_looking_up: bool,
    /// The address that has accepted the last TCP connection, until that is rejected.
    connected: Option<SocketAddr>,
    /// The addresses at which a handshake has failed, in that order.
    rejected: Vec<SocketAddr>,
}

impl State {
    fn has_addresses(&self, since: Option<Instant>) -> bool {
        self.found_at.is_some() && self.found_at >= since
    }
}

impl Name {
    /// Returns `None` for an IP address.
    pub(crate) fn of(address: &Address) -> Option<Arc<Self>> {
        if address.host().parse::<IpAddr>().is_ok() {
            return None;
        }
        let mut names = NAMES.lock();
        if names.len() >= NAMES_MAX && !names.contains_key(address) {
            let oldest = names.iter().min_by_key(|(_, name)| name.0.borrow().began).map(|(oldest, _)| oldest.clone());
            oldest.and_then(|oldest| names.remove(&oldest));
        }
        Some(names.entry(address.clone()).or_default().clone())
    }

    /// Returns the addresses in the order in which to try them. `look_up` blocks.
    async fn resolve(
        self: &Arc<Self>,
        since: Option<Instant>,
        limit: Duration,
        look_up: impl FnOnce() -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let now = Instant::now();
        let mut until = now + limit;
        let is_first = self.0.send_if_modified(|state| {
            let is_first = !std::mem::replace(&mut state.is_looking_up, true);
            let began = *state.began.insert(state.began.filter(|_| !is_first).unwrap_or(now));
            if state.has_addresses(since) {
                until = until.min(began + REFRESH_WAIT);
            }
            is_first
        });
        let mut finished = self.0.subscribe();
        if is_first {
            let name = self.clone();
            // Not a blocking task, for which the runtime would wait when it shuts down.
            if let Err(error) = thread::Builder::new().name("name-lookup".into()).spawn(move || name.finish(look_up()))
            {
                self.finish(Err(error));
            }
        }
        let is_late = timeout_at(until, finished.wait_for(|state| !state.is_looking_up)).await.is_err();
        let state = self.0.borrow();
        let mut addresses = state.addresses.clone();
        addresses.sort_by_key(|address| state.rejected.iter().position(|rejected| rejected == address));
        match &state.error {
            _ if state.has_addresses(since) => Ok(addresses),
            Some(error) if !is_late => Err(io::Error::new(error.kind(), error.to_string())),
            _ => Err(io::Error::new(
                ErrorKind::TimedOut,
                format!("the lookup of the host name has not finished within {limit:.1?}; check the name servers"),
            )),
        }
    }

    fn finish(&self, result: io::Result<Vec<SocketAddr>>) {
        self.0.send_modify(|state| {
            state.is_looking_up = false;
            match result {
                Ok(found) if found.is_empty() => {
                    state.error =
                        Some(io::Error::new(ErrorKind::NotFound, "the host name does not resolve to any address"));
                }
                Ok(found) => {
                    state.rejected.retain(|rejected| found.contains(rejected));
                    state.addresses = interleaved(found);
                    state.found_at = Some(Instant::now());
                }
                Err(error) => state.error = Some(error),
            }
        });
    }

    pub(crate) fn note_connection(&self, address: SocketAddr) {
        self.0.send_modify(|state| state.connected = Some(address));
    }
}

/// Returns the IP addresses of a host, in the order in which to try them. While the resolver is slow or down, they are
/// the last ones that it has returned.
///
/// # Errors
/// If none are known, and the lookup fails or does not finish within `limit`. It then continues in the background.
pub async fn resolve(address: &Address, limit: Duration) -> io::Result<Vec<SocketAddr>> {
    let look_up = lookup_of(address);
    match Name::of(address) {
        Some(name) => name.resolve(None, limit, look_up).await,
        None => look_up(),
    }
}

/// Waits until a lookup of a host has succeeded at or after `since`, so that a slow one does not use up the timeout of
/// a connection. A new client must not use older addresses: they may be those of the cluster that its own has replaced.
///
/// # Errors
/// If the lookup fails, or does not finish within `limit`.
pub async fn await_addresses(address: &Address, since: std::time::Instant, limit: Duration) -> io::Result<()> {
    let since = Some(since.into());
    if let Some(name) = Name::of(address).filter(|name| !name.0.borrow().has_addresses(since)) {
        name.resolve(since, limit, lookup_of(address)).await?;
    }
    Ok(())
}

fn lookup_of(address: &Address) -> impl FnOnce() -> io::Result<Vec<SocketAddr>> + Send + use<> {
    let address = address.clone();
    move || Ok((address.host(), address.port()).to_socket_addrs()?.collect())
}

/// An attempt to reach one server by a name that may stand for several. Unless it [succeeds](Self::succeed), the next
/// connection tries the other addresses first: this one may have reached the wrong server, or one that hangs.
#[derive(Debug)]
#[must_use]
pub struct ConnectAttempt(Option<Arc<Name>>);

impl ConnectAttempt {
    /// Begins an attempt.
    pub fn begin(address: &Address) -> Self {
        Self(Name::of(address))
    }

    /// Records that the server is the expected one.
    pub fn succeed(mut self) {
        if let Some(name) = self.0.take() {
            name.0.send_modify(|state| state.connected = None);
        }
    }
}

impl Drop for ConnectAttempt {
    fn drop(&mut self) {
        let Some(name) = &self.0 else { return };
        name.0.send_modify(|state| {
            if let Some(connected) = state.connected.take() {
                state.rejected.retain(|rejected| *rejected != connected);
                state.rejected.push(connected);
            }
        });
    }
}

/// Keeps the resolver's order of preference, but alternates between IPv6 and IPv4, because often one of them does not
/// work at all.
fn interleaved(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let first_is_v6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (preferred, others): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv6() == first_is_v6);
    let mut preferred = preferred.into_iter();
    let mut others = others.into_iter();
    let mut ordered = Vec::with_capacity(preferred.len() + others.len());
    while preferred.len() + others.len() > 0 {
        ordered.extend(preferred.next());
        ordered.extend(others.next());
    }
    ordered
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::mpsc;

    use super::*;

    fn addresses(text: &str) -> Vec<SocketAddr> {
        text.split(' ').map(|address| address.parse().unwrap()).collect()
    }

    async fn until_finished(name: &Name) {
        let mut state = name.0.subscribe();
        tokio::time::timeout(LOOKUP_TIMEOUT, state.wait_for(|state| !state.is_looking_up)).await.unwrap().unwrap();
    }

    #[test]
    fn families_take_turns_and_the_order_within_each_stays() {
        let found = addresses("[::1]:1 [::2]:1 [::3]:1 1.1.1.1:1 2.2.2.2:1");
        assert_eq!(interleaved(found), addresses("[::1]:1 1.1.1.1:1 [::2]:1 2.2.2.2:1 [::3]:1"));
        let found = addresses("1.1.1.1:1 2.2.2.2:1 [::1]:1");
        assert_eq!(interleaved(found), addresses("1.1.1.1:1 [::1]:1 2.2.2.2:1"));
        assert_eq!(interleaved(Vec::new()), []);
    }

    #[tokio::test]
    async fn a_late_result_is_kept_and_serves_while_the_resolver_is_slow_or_down() {
        let name = Arc::new(Name::default());
        let down = || Err(io::Error::other("it is down"));
        assert_eq!(name.resolve(None, LOOKUP_TIMEOUT, down).await.unwrap_err().to_string(), "it is down");
        let mut known = Err(ErrorKind::TimedOut);
        for (limit, found) in [(Duration::ZERO, "127.0.0.1:1"), (LOOKUP_TIMEOUT, "127.0.0.2:1")] {
            let (respond, response) = mpsc::channel();
            assert_eq!(
                name.resolve(None, limit, move || response.recv().unwrap()).await.map_err(|error| error.kind()),
                known
            );
            respond.send(Ok(addresses(found))).unwrap();
            until_finished(&name).await;
            known = Ok(addresses(found));
            assert_eq!(name.resolve(None, LOOKUP_TIMEOUT, down).await.map_err(|error| error.kind()), known);
            until_finished(&name).await;
        }
        let later = Instant::now() + Duration::from_secs(1);
        assert!(name.resolve(Some(later), LOOKUP_TIMEOUT, down).await.is_err(), "a new client gets no old addresses");
    }

    #[tokio::test]
    async fn failed_handshakes_take_turns_among_the_addresses() {
        let name = Arc::new(Name::default());
        let mut tried = Vec::new();
        for succeeds in [false, true, false, false, false] {
            let attempt = ConnectAttempt(Some(name.clone()));
            let first = name
                .resolve(None, LOOKUP_TIMEOUT, || Ok(addresses("127.0.0.1:1 127.0.0.1:2 127.0.0.1:3")))
                .await
                .unwrap()[0];
            name.note_connection(first);
            tried.push(first.port());
            if succeeds {
                attempt.succeed();
            }
        }
        assert_eq!(tried, [1, 2, 2, 3, 1]);
    }
}
