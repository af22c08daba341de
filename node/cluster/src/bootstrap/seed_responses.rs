//! The responses of other seeds during cluster formation, and the decision on the next step. Pure: no I/O and no clock.

use std::collections::BTreeMap;

use quorate_cluster_config::{Address, ClusterId, NodeConfig, NodeKey};

use super::forming::FormError;
use crate::{
    identity::Formation,
    peers::{ConnectError, HandshakeError, Hello, api::SeedKeys},
};

/// The result of querying another node.
#[derive(Debug)]
pub(super) enum SeedResponse {
    /// The node responded. Includes its verified key if the cluster is being formed with a secret.
    Hello(Hello, Option<NodeKey>),
    /// The node belongs to a different cluster.
    OtherCluster(ClusterId),
    /// The node reports that this node was removed.
    Removed,
    /// The node reports that another process is running as this node, at the given address.
    Duplicate(Address),
    /// The node belongs to a cluster that rejects this node, for the given reason.
    Closed(String),
    /// The node closed the connection. This may be temporary, because its metadata may be stale.
    TurnedAway,
    /// The node did not respond, for the given reason.
    Silent(String),
}

/// The next step for a seed without data.
#[derive(Debug)]
pub(super) enum Next {
    /// Propose a formation: all seeds are reachable and agree.
    Propose,
    /// Wait, with the reason to report, if any.
    Wait(Option<String>),
    /// Join the cluster that this seed already belongs to.
    Join(Address, ClusterId),
    /// Give up with an error.
    Fail(FormError),
}

impl From<ConnectError> for SeedResponse {
    fn from(error: ConnectError) -> Self {
        match error.source {
            HandshakeError::OtherCluster { theirs, .. } => Self::OtherCluster(theirs),
            HandshakeError::Removed(_) => Self::Removed,
            HandshakeError::Duplicate { running_at, .. } => Self::Duplicate(running_at),
            HandshakeError::TurnedAway(..) => Self::TurnedAway,
            source => Self::Silent(format!("{}: {source}", error.address)),
        }
    }
}

/// Decides the next step after querying the other seeds. `seeds` is the complete, sorted seed list.
pub(super) fn next(config: &NodeConfig, seeds: &[Address], responses: &[(Address, SeedResponse)]) -> Next {
    let mut missing = None;
    for (seed, response) in responses {
        match response {
            SeedResponse::Hello(Hello { cluster: Some(theirs), initialized: true, .. }, _) => {
                return Next::Join(seed.clone(), *theirs);
            }
            SeedResponse::Closed(reason) => {
                return Next::Fail(FormError::JoinRefused { node: seed.clone(), reason: reason.clone() });
            }
            SeedResponse::Hello(hello, None) if hello.seeds.is_empty() => {
                missing = Some(format!(
                    "{seed} is forming a cluster that requires authentication: give this node the same secret with \
                     --cluster-secret-file"
                ));
            }
            SeedResponse::Hello(hello, _) if hello.seeds != seeds => {
                missing = Some(format!("{seed} is configured with different seeds than this node"));
            }
            // The formation would list the seed under an address other than its own, and the seed would reject it.
            SeedResponse::Hello(hello, _) if hello.address != *seed => {
                let theirs = &hello.address;
                missing = Some(format!(
                    "{seed} advertises itself as {theirs}: correct its --peer-advertise, or the seeds of all nodes"
                ));
            }
            SeedResponse::Hello(hello, _) if hello.cluster.is_some() => {
                missing = Some(format!("{seed} has accepted a formation; waiting for its proposer"));
            }
            SeedResponse::TurnedAway => {
                missing =
                    Some(format!("{seed} closed the connection, as a cluster with mutual TLS does for unknown nodes"));
            }
            // This node either has no identity that could be rejected, or has only just received one.
            SeedResponse::Hello(..)
            | SeedResponse::OtherCluster(_)
            | SeedResponse::Removed
            | SeedResponse::Duplicate(_) => {}
            SeedResponse::Silent(why) => missing = Some(why.clone()),
        }
    }
    match missing {
        None if seeds.first() == Some(config.peer_advertised()) => Next::Propose,
        missing => Next::Wait(missing),
    }
}

/// Returns the keys of the nodes in a formation: this node's own key and the verified keys of the others.
pub(super) fn keys(
    formation: &Formation,
    us: &Address,
    own: NodeKey,
    responses: &[(Address, SeedResponse)],
) -> SeedKeys {
    let proved = responses.iter().filter_map(|(seed, response)| match response {
        SeedResponse::Hello(_, Some(key)) => Some((seed, *key)),
        _ => None,
    });
    let known: BTreeMap<&Address, NodeKey> = proved.chain([(us, own)]).collect();
    formation.nodes.iter().filter_map(|(node, seed)| Some((*node, *known.get(seed)?))).collect()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::NodeId;

    use super::*;

    fn address(node: u16) -> Address {
        Address::parse(&format!("10.0.0.{node}:7201")).unwrap()
    }

    fn hello(node: u16, cluster: Option<u128>, initialized: bool) -> Hello {
        let seeds = vec![address(1), address(2)];
        Hello { address: address(node), seeds, cluster: cluster.map(ClusterId), initialized }
    }

    /// Returns the configuration of the first of two seeds, reachable from other machines.
    fn config(change: fn(&mut NodeConfig)) -> NodeConfig {
        let mut config = NodeConfig::new("data");
        config.peer_listen = address(1);
        config.seeds = vec![address(1), address(2)];
        change(&mut config);
        config
    }

    fn after(change: fn(&mut NodeConfig), response: SeedResponse) -> String {
        match next(&config(change), &[address(1), address(2)], &[(address(2), response)]) {
            Next::Fail(error) => error.to_string(),
            other => format!("{other:?}"),
        }
    }

    fn open(config: &mut NodeConfig) {
        config.open = true;
    }

    fn with_secret(config: &mut NodeConfig) {
        config.cluster_secret_file = Some("secret".into());
    }

    #[test]
    fn the_first_seed_proposes_once_the_others_respond() {
        assert_eq!(after(|_| {}, SeedResponse::Hello(hello(2, None, false), None)), "Propose");
        assert_eq!(after(open, SeedResponse::Hello(hello(2, None, false), None)), "Propose");
        assert_eq!(after(with_secret, SeedResponse::Hello(hello(2, None, false), Some(NodeKey([2; 32])))), "Propose");
        assert!(after(|_| {}, SeedResponse::Silent("down".to_owned())).starts_with("Wait"));
    }

    #[test]
    fn no_second_cluster_forms_beside_one_that_exists() {
        assert!(after(|_| {}, SeedResponse::Hello(hello(2, Some(7), true), None)).starts_with("Join"));
        assert!(after(|_| {}, SeedResponse::Hello(hello(2, Some(7), false), None)).starts_with("Wait"));
        assert!(after(|_| {}, SeedResponse::TurnedAway).starts_with("Wait"));
        assert!(after(|_| {}, SeedResponse::Closed("no".to_owned())).contains("rejected this node: no"));
    }

    #[test]
    fn a_seed_without_the_secret_of_the_others_waits_and_says_so() {
        let reserved = Hello { seeds: Vec::new(), ..hello(2, None, false) };
        let waits = after(open, SeedResponse::Hello(reserved, None));
        assert!(waits.starts_with("Wait") && waits.contains("--cluster-secret-file"), "{waits}");
    }

    #[test]
    fn no_cluster_forms_with_a_seed_that_has_another_address_than_the_seeds_say() {
        let waits = after(open, SeedResponse::Hello(Hello { address: address(3), ..hello(2, None, false) }, None));
        assert!(
            waits.starts_with("Wait") && waits.contains("10.0.0.2:7201 advertises itself as 10.0.0.3:7201"),
            "{waits}"
        );
    }

    #[test]
    fn each_node_of_a_formation_gets_the_key_that_it_has_proved_to_have() {
        let formation = Formation::new(ClusterId(7), &[address(2), address(1)]);
        let responses = [(address(2), SeedResponse::Hello(hello(2, None, false), Some(NodeKey([2; 32]))))];
        let expected = [(NodeId(1), NodeKey([1; 32])), (NodeId(2), NodeKey([2; 32]))];
        assert_eq!(keys(&formation, &address(1), NodeKey([1; 32]), &responses), expected.into());
    }
}
