//! What the other seeds answer while a cluster forms, and what follows from that. Pure: no input and output, no clock.

use std::collections::BTreeMap;

use quorate_cluster_config::{Address, ClusterId, NodeConfig, NodeKey};

use super::forming::FormError;
use crate::{
    identity::Formation,
    peers::{ConnectError, HandshakeError, Hello, api::SeedKeys},
};

/// The answer of another node.
#[derive(Debug)]
pub(super) enum Answer {
    /// With the key that the node has proved to have, if this one forms a closed cluster with it.
    Hello(Hello, Option<NodeKey>),
    /// It belongs to another cluster than this node.
    OtherCluster(ClusterId),
    /// It says that this node was removed.
    Removed,
    /// It is part of a closed cluster, which does not take this node; with the reason.
    Closed(String),
    /// The same, but it may only not know better yet.
    TurnedAway,
    /// With the reason.
    Silent(String),
}

/// What a seed without data does next.
#[derive(Debug)]
pub(super) enum Next {
    /// All seeds are there and agree.
    Propose,
    /// With the reason, if there is one to tell.
    Wait(Option<String>),
    /// The cluster of this node exists.
    Join(Address, ClusterId),
    /// It gives up.
    Fail(FormError),
}

impl From<ConnectError> for Answer {
    fn from(error: ConnectError) -> Self {
        match error.source {
            HandshakeError::OtherCluster { theirs, .. } => Self::OtherCluster(theirs),
            HandshakeError::Removed(_) => Self::Removed,
            HandshakeError::TurnedAway(..) => Self::TurnedAway,
            source => Self::Silent(format!("{}: {source}", error.address)),
        }
    }
}

impl Answer {
    /// Whether a node that answers so is in a cluster already, or has accepted the formation of one.
    fn is_of_cluster(&self) -> bool {
        match self {
            Self::Hello(hello, _) => hello.cluster.is_some(),
            Self::Closed(_) | Self::TurnedAway => true,
            Self::OtherCluster(_) | Self::Removed | Self::Silent(_) => false,
        }
    }
}

/// Decides what a seed does after it has asked the others. `seeds` are all of them, sorted.
pub(super) fn next(config: &NodeConfig, seeds: &[Address], answers: &[(Address, Answer)]) -> Next {
    let mut missing = None;
    for (seed, answer) in answers {
        match answer {
            Answer::Hello(Hello { cluster: Some(theirs), initialized: true, .. }, _) => {
                return Next::Join(seed.clone(), *theirs);
            }
            Answer::Closed(reason) => {
                return Next::Fail(FormError::JoinRefused { node: seed.clone(), reason: reason.clone() });
            }
            Answer::Hello(hello, None) if hello.seeds.is_empty() => {
                missing = Some(format!(
                    "{seed} forms a closed cluster: give this node the same secret, with --cluster-secret-file"
                ));
            }
            Answer::Hello(hello, _) if hello.seeds != seeds => {
                missing = Some(format!("{seed} is configured with other seeds than this node"));
            }
            // A formation would name the seed by an address that is not its own, and it would refuse that.
            Answer::Hello(hello, _) if hello.address != *seed => {
                let theirs = &hello.address;
                missing = Some(format!(
                    "{seed} calls itself {theirs}: correct its --peer-advertise, or the seeds of all nodes"
                ));
            }
            Answer::Hello(hello, _) if hello.cluster.is_some() => {
                missing = Some(format!("{seed} has accepted a formation; waiting for its proposer"));
            }
            Answer::TurnedAway => {
                missing =
                    Some(format!("{seed} hangs up, as nodes of closed clusters do on those that they do not know"));
            }
            // This node has no identity that could be refused, or it has just got one.
            Answer::Hello(..) | Answer::OtherCluster(_) | Answer::Removed => {}
            Answer::Silent(why) => missing = Some(why.clone()),
        }
    }
    let (is_new, is_closed) =
        (!answers.iter().any(|(_, answer)| answer.is_of_cluster()), config.cluster_secret_file.is_some());
    match (config.exposed(), missing) {
        (Some(exposed), _) if is_new && !is_closed && !config.may_form_open() => {
            Next::Fail(FormError::OpenToOthers { exposed: exposed.clone() })
        }
        (_, None) if seeds.first() == Some(config.peer_advertised()) => Next::Propose,
        (_, missing) => Next::Wait(missing),
    }
}

/// The keys of the nodes of a formation: this node's own, and those that the others have proved to have.
pub(super) fn keys(formation: &Formation, (us, own): (&Address, NodeKey), answers: &[(Address, Answer)]) -> SeedKeys {
    let proved = answers.iter().filter_map(|(seed, answer)| match answer {
        Answer::Hello(_, Some(key)) => Some((seed, *key)),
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

    /// The first of two seeds, which others can reach.
    fn config(change: fn(&mut NodeConfig)) -> NodeConfig {
        let mut config = NodeConfig::new("data");
        config.peer_listen = address(1);
        config.seeds = vec![address(1), address(2)];
        change(&mut config);
        config
    }

    fn after(change: fn(&mut NodeConfig), answer: Answer) -> String {
        match next(&config(change), &[address(1), address(2)], &[(address(2), answer)]) {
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
    fn a_new_cluster_that_others_can_reach_forms_open_only_if_somebody_says_so() {
        for answer in [Answer::Hello(hello(2, None, false), None), Answer::Silent("it is down".to_owned())] {
            let refused = after(|_| {}, answer);
            assert!(refused.starts_with("others can reach 10.0.0.1:7201"), "{refused}");
            assert!(refused.contains("--cluster-secret-file") && refused.ends_with("--open"), "{refused}");
        }
        assert_eq!(after(open, Answer::Hello(hello(2, None, false), None)), "Propose");
        assert_eq!(after(with_secret, Answer::Hello(hello(2, None, false), Some(NodeKey([2; 32])))), "Propose");
        let at_home = |config: &mut NodeConfig| config.peer_listen = Address::parse("127.0.0.1:7201").unwrap();
        assert!(after(at_home, Answer::Silent("down".to_owned())).starts_with("Wait"));
    }

    #[test]
    fn nobody_is_asked_to_open_a_cluster_that_exists() {
        assert!(after(|_| {}, Answer::Hello(hello(2, Some(7), true), None)).starts_with("Join"));
        assert!(after(|_| {}, Answer::Hello(hello(2, Some(7), false), None)).starts_with("Wait"));
        assert!(after(|_| {}, Answer::TurnedAway).starts_with("Wait"));
        assert!(after(|_| {}, Answer::Closed("no".to_owned())).contains("does not take this node: no"));
    }

    #[test]
    fn a_seed_without_the_secret_of_the_others_waits_and_says_so() {
        let reserved = Hello { seeds: Vec::new(), ..hello(2, None, false) };
        let waits = after(open, Answer::Hello(reserved, None));
        assert!(waits.starts_with("Wait") && waits.contains("--cluster-secret-file"), "{waits}");
    }

    #[test]
    fn no_cluster_forms_with_a_seed_that_has_another_address_than_the_seeds_say() {
        let waits = after(open, Answer::Hello(Hello { address: address(3), ..hello(2, None, false) }, None));
        assert!(waits.starts_with("Wait") && waits.contains("10.0.0.2:7201 calls itself 10.0.0.3:7201"), "{waits}");
    }

    #[test]
    fn each_node_of_a_formation_gets_the_key_that_it_has_proved_to_have() {
        let formation = Formation::new(ClusterId(7), &[address(2), address(1)]);
        let answers = [(address(2), Answer::Hello(hello(2, None, false), Some(NodeKey([2; 32]))))];
        let expected = [(NodeId(1), NodeKey([1; 32])), (NodeId(2), NodeKey([2; 32]))];
        assert_eq!(keys(&formation, (&address(1), NodeKey([1; 32])), &answers), expected.into());
    }
}
