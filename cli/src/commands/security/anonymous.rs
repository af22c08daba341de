//! The list of unauthenticated clients in `quorate security status`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate::{AnonymousClient, AnonymousClients, Client, Error};
use serde::Serialize;

use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, nodes, time};

const HOUR: Duration = Duration::from_secs(60 * 60);

/// The unauthenticated clients. Both fields are `None` if the caller is not an administrator or the node runs an older
/// build.
#[derive(Default, Serialize)]
pub(super) struct AnonymousView {
    anonymous_clients: Option<Vec<ClientView>>,
    /// The nodes that did not report their clients.
    silent_nodes: Option<Vec<u64>>,
}

#[derive(Serialize)]
struct ClientView {
    address: IpAddr,
    /// `kafka`, or `quorate` with the version of its protocol.
    protocol: String,
    encrypted: bool,
    last_seen_ms: i64,
}

impl AnonymousView {
    pub(super) async fn ask(context: &Context, client: &Client) -> Result<Self, Failure> {
        match context.within("fetching the unauthenticated clients", client.anonymous_clients()).await {
            Ok(found) => Ok(Self::new(&found)),
            Err(Failure::Client(Error::Refused { .. })) => Ok(Self::default()),
            Err(failure) => Err(failure),
        }
    }

    fn new(found: &AnonymousClients) -> Self {
        let view = |client: &AnonymousClient| ClientView {
            address: client.address,
            protocol: client.protocol.to_string(),
            encrypted: client.is_encrypted,
            last_seen_ms: client.last_seen_ms,
        };
        Self {
            anonymous_clients: Some(found.clients.iter().map(view).collect()),
            silent_nodes: Some(found.silent.iter().map(|node| node.0).collect()),
        }
    }

    /// Returns the number of addresses seen in the last hour.
    pub(super) fn last_hour(&self) -> Option<usize> {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(HOUR).as_millis();
        let clients = self.anonymous_clients.as_ref()?.iter();
        let lately = clients.filter(|client| u128::try_from(client.last_seen_ms).is_ok_and(|at| at >= since));
        Some(lately.map(|client| client.address).collect::<BTreeSet<_>>().len())
    }

    /// `None` if there is nothing to report.
    pub(super) fn text(&self) -> Option<String> {
        let clients = self.anonymous_clients.as_ref()?;
        let silent = self.silent_nodes.as_ref()?;
        let mut columns = Columns::new(&["UNAUTHENTICATED CLIENT", "PROTOCOL", "ENCRYPTED", "LAST SEEN"]);
        for client in clients {
            let encrypted = if client.encrypted { "yes" } else { "no" };
            let last_seen = time(client.last_seen_ms);
            columns.row([client.address.to_string(), client.protocol.clone(), encrypted.to_owned(), last_seen]);
        }
        let listed = (!clients.is_empty()).then(|| columns.text());
        let missing = (!silent.is_empty())
            .then(|| format!("No client list from {}: down or running an older build", nodes(silent)));
        let parts: Vec<_> = listed.into_iter().chain(missing).collect();
        (!parts.is_empty()).then(|| parts.join("\n\n"))
    }
}

#[cfg(test)]
mod tests {
    use quorate::{ClientProtocol, NodeId};

    use super::*;

    #[test]
    fn addresses_of_the_last_hour_are_counted_once() {
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        let seen = |last: u8, protocol, ago_minutes: i64| AnonymousClient {
            address: IpAddr::from([10, 0, 0, last]),
            protocol,
            is_encrypted: false,
            last_seen_ms: now_ms - ago_minutes * 60_000,
        };
        let clients = vec![
            seen(1, ClientProtocol::Kafka, 0),
            seen(1, ClientProtocol::Quorate(7), 30),
            seen(2, ClientProtocol::Kafka, 59),
            seen(3, ClientProtocol::Kafka, 61),
        ];
        let view = AnonymousView::new(&AnonymousClients { clients, silent: vec![NodeId(3)] });
        assert_eq!(view.last_hour(), Some(2));
        let text = view.text().unwrap_or_default();
        assert!(text.contains("quorate 7") && text.contains("No client list from node 3"), "{text}");
        assert_eq!((AnonymousView::default().last_hour(), AnonymousView::default().text()), (None, None));
    }
}
