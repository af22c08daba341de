//! The condition that warns when unauthenticated clients have full access.

use quorate_cluster_config::{Address, NodeConfig};
use quorate_protocol::Condition;

use crate::{JoinedNode, private_only};

/// Returns an address at which other machines get full access: as an administrator without logging in, or as a node.
fn open_address(config: &NodeConfig, is_open: bool, is_sealed: bool) -> Option<&Address> {
    let for_clients = config.exposed_to_clients().filter(|_| is_open);
    for_clients.or_else(|| config.exposed_to_nodes().filter(|_| !is_sealed))
}

/// Returns an address of this node at which other machines currently get full access without authentication, if any.
pub fn open_address_of(joined: &JoinedNode) -> Option<&Address> {
    // A new cluster that is about to require authentication serves no clients until it does.
    let is_open = joined.metadata.state().is_open() && !joined.is_enabling_authentication();
    open_address(&joined.config, is_open, joined.keyring().trusted().is_sealed())
}

/// Returns the condition of a node that has such an address.
pub(crate) fn condition(joined: &JoinedNode) -> Option<Condition> {
    let restriction = match private_only::applies(&joined.config, joined.identity.cluster) {
        true => ". Without --open, only connections from loopback and private addresses are accepted",
        false => "",
    };
    open_address_of(joined).map(|address| Condition {
        node: joined.identity.node,
        kind: "open_to_everyone".to_owned(),
        // The node can still serve clients.
        unhealthy: false,
        message: format!(
            "anyone who can reach {address} can read, write and delete everything; `quorate security status` shows how \
             to secure the cluster{restriction}"
        ),
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn what_other_machines_cannot_reach_is_no_concern_nor_what_is_closed() {
        let open = |listen: &str, peer_listen: &str, is_open, is_sealed| {
            let mut config = NodeConfig::new("data");
            config.listen = Address::parse(listen).unwrap();
            config.peer_listen = Address::parse(peer_listen).unwrap();
            open_address(&config, is_open, is_sealed).map(ToString::to_string)
        };
        let client = "10.0.0.1:7101";
        let peer = "10.0.0.1:7201";
        let here = "localhost:1";
        assert_eq!(open(here, "[::1]:2", true, false), None);
        assert_eq!(open(client, peer, true, false).as_deref(), Some(client));
        assert_eq!(open(client, here, true, false).as_deref(), Some(client));
        assert_eq!(open(client, peer, false, false).as_deref(), Some(peer), "nodes need no login");
        assert_eq!(open(client, peer, false, true), None);
    }
}
