//! Settings for forming and joining a cluster, and whether other machines can reach the node.

use super::{NodeConfig, NodeConfigError};
use crate::Address;

impl NodeConfig {
    /// Returns the address at which other machines reach the node: that of a client port, or else of the peer port.
    /// Returns `None` if the node listens only on loopback addresses.
    #[must_use]
    pub fn exposed(&self) -> Option<&Address> {
        self.exposed_to_clients().or_else(|| self.exposed_to_nodes())
    }

    /// The address at which clients on other machines reach the node.
    #[must_use]
    pub fn exposed_to_clients(&self) -> Option<&Address> {
        let further = self.listeners.iter().map(|listener| (&listener.listen, listener.advertised()));
        let mut all = [(&self.listen, self.advertised())].into_iter().chain(further);
        all.find(|(listen, _)| !listen.is_loopback()).map(|(_, advertised)| advertised)
    }

    /// The address at which nodes on other machines reach the node.
    #[must_use]
    pub fn exposed_to_nodes(&self) -> Option<&Address> {
        (!self.peer_listen.is_loopback()).then(|| self.peer_advertised())
    }

    /// Returns true if a new cluster without authentication accepts connections from any address: either `open` is
    /// set, or no other machine can reach the node.
    #[must_use]
    pub fn may_form_open(&self) -> bool {
        self.open || self.exposed().is_none()
    }

    /// Rejects combinations of settings in which one would have no effect.
    pub(super) fn validate_entry(&self) -> Result<(), NodeConfigError> {
        let secret = self.cluster_secret_file.is_some();
        let invitation = self.invitation_file.is_some();
        let for_seeds = "the secret is only for nodes that form a cluster; a joining node needs an invitation: \
             `quorate node invite`";
        let disputes = [
            (
                secret && self.open,
                ("cluster_secret_file", "open"),
                "a cluster forms either with or without authentication, keep only one of them",
            ),
            (secret && !self.join.is_empty(), ("cluster_secret_file", "join"), for_seeds),
            (secret && self.standby, ("cluster_secret_file", "standby"), for_seeds),
            (
                invitation && self.standby,
                ("invitation_file", "standby"),
                "a node with an invitation does not wait to be added, set join instead of standby",
            ),
        ];
        let is_alone = self.join.is_empty() && self.forming_seeds().iter().all(|seed| seed == self.peer_advertised());
        match disputes.into_iter().find(|(disputed, ..)| *disputed) {
            Some((_, (one, other), advice)) => Err(NodeConfigError::EntryDisputed { one, other, advice }),
            None if invitation && is_alone => Err(NodeConfigError::NowhereToJoin),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::text::listeners;

    fn config(listen: &str, peer_listen: &str) -> NodeConfig {
        let mut config = NodeConfig::new("data");
        config.listen = Address::parse(listen).unwrap();
        config.peer_listen = Address::parse(peer_listen).unwrap();
        config
    }

    fn exposed(config: &NodeConfig) -> Option<String> {
        config.exposed().map(ToString::to_string)
    }

    fn secret(config: &mut NodeConfig) {
        config.cluster_secret_file = Some("secret".into());
    }

    #[test]
    fn each_port_counts_and_is_named_as_others_know_it() {
        assert_eq!(exposed(&config("127.0.0.1:1", "[::1]:2")), None);
        assert_eq!(exposed(&config("10.0.0.1:1", "10.0.0.1:2")).as_deref(), Some("10.0.0.1:1"));
        assert_eq!(exposed(&config("localhost:1", "10.0.0.1:2")).as_deref(), Some("10.0.0.1:2"));
        let mut everywhere = config("0.0.0.0:1", "127.0.0.1:2");
        everywhere.advertise = Some(Address::parse("node1:7").unwrap());
        assert_eq!(exposed(&everywhere).as_deref(), Some("node1:7"));
        let mut outside = config("127.0.0.1:1", "127.0.0.1:2");
        outside.listeners = listeners::parse("outside=0.0.0.0:3 advertise=node1:3").unwrap();
        assert_eq!(exposed(&outside).as_deref(), Some("node1:3"));
    }

    #[test]
    fn what_contradicts_itself_is_refused_with_what_it_is_for() {
        let refused = |change: fn(&mut NodeConfig)| {
            let mut config = config("10.0.0.1:1", "10.0.0.1:2");
            change(&mut config);
            config.validate().map_err(|error| (error.keys(), error.to_string()))
        };
        assert_eq!(refused(secret), Ok(()));
        let both = refused(|config| {
            secret(config);
            config.open = true;
        });
        assert_eq!(both.unwrap_err().0, ["cluster_secret_file", "open"]);
        let joins = refused(|config| {
            secret(config);
            config.join = Address::parse_list("10.0.0.2:2").unwrap();
        });
        assert!(joins.unwrap_err().1.contains("`quorate node invite`"));
        let waits = refused(|config| (config.invitation_file, config.standby) = (Some("invitation".into()), true));
        assert!(waits.unwrap_err().1.contains("set join instead"));
        let alone = refused(|config| config.invitation_file = Some("invitation".into()));
        assert!(alone.unwrap_err().1.ends_with("set join"));
    }
}
