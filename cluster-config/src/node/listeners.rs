//! Client listeners of a node in addition to `listen`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::limits::LISTENERS_MAX;
use crate::{Address, Name, NodeConfig, OutOfBounds, SYSTEM_STREAM};

/// An additional address on which a node listens for clients.
///
/// In the environment and as a flag: `outside=0.0.0.0:7102 advertise=localhost:7102 stream=shop`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListenerConfig {
    /// The listener name. Listeners with the same name on different nodes belong together.
    pub name: Name,
    /// The address on which the node listens.
    pub listen: Address,
    /// The address at which clients reach the listener. Default `listen`; required if that is `0.0.0.0` or `[::]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<Address>,
    /// The only stream whose topics Kafka clients see on this listener, named without the stream prefix. Default: all
    /// streams.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<Name>,
}

impl ListenerConfig {
    /// The address at which clients reach the listener: `advertise`, or else `listen`.
    #[must_use]
    pub fn advertised(&self) -> &Address {
        self.advertise.as_ref().unwrap_or(&self.listen)
    }
}

/// A validation error in the additional listeners of a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ListenersError {
    /// There are too many listeners.
    #[error(transparent)]
    OutOfBounds(#[from] OutOfBounds),
    /// Two listeners have the same name.
    #[error("listeners contains {0} more than once: give each listener a unique name")]
    Repeated(Name),
    /// A listener has the address of another one.
    #[error("the listener {name} and {other} collide at {found}: give them different ports")]
    Collides {
        /// The listener.
        name: Name,
        /// The conflicting listener or setting.
        other: String,
        /// The conflicting address.
        found: Address,
    },
    /// The node would advertise `0.0.0.0` or `[::]`.
    #[error(
        "clients cannot connect to {found}: give the listener {name} an advertise address of this node they can reach"
    )]
    Unreachable {
        /// The listener.
        name: Name,
        /// The address that the node would advertise.
        found: Address,
    },
    /// Two listeners advertise the same address, so one of them is unreachable.
    #[error("the listener {name} and {other} are both advertised at {found}: advertise different addresses")]
    AdvertisedAlike {
        /// The listener.
        name: Name,
        /// The conflicting listener or setting.
        other: String,
        /// The address.
        found: Address,
    },
    /// The stream contains the cluster's internal topics, which clients do not see.
    #[error("the listener {0} has the stream {SYSTEM_STREAM}, which is internal to the cluster: use another stream")]
    SystemStream(Name),
}

/// Validates the additional listeners against each other and against the other addresses of the node.
pub(super) fn validate(config: &NodeConfig) -> Result<(), ListenersError> {
    let listeners = &config.listeners;
    if listeners.len() > LISTENERS_MAX {
        let found = format!("{} listeners", listeners.len());
        let min = "0".into();
        let max = LISTENERS_MAX.to_string();
        return Err(OutOfBounds { key: "listeners", found, min, max }.into());
    }
    let mut names = BTreeSet::new();
    let mut listened = vec![("listen".to_owned(), &config.listen), ("peer_listen".to_owned(), &config.peer_listen)];
    listened.extend(config.http_listen.as_ref().map(|address| ("http_listen".to_owned(), address)));
    let mut advertised =
        vec![("advertise".to_owned(), config.advertised()), ("peer_advertise".to_owned(), config.peer_advertised())];
    for listener in listeners {
        let ListenerConfig { name, listen, stream, .. } = listener;
        if !names.insert(name) {
            return Err(ListenersError::Repeated(name.clone()));
        }
        if let Some((other, found)) = listened.iter().find(|(_, other)| other.collides(listen)) {
            let name = name.clone();
            let other = other.clone();
            let found = (*found).clone();
            return Err(ListenersError::Collides { name, other, found });
        }
        let found = listener.advertised();
        if found.is_unspecified() {
            return Err(ListenersError::Unreachable { name: name.clone(), found: found.clone() });
        }
        if let Some((other, _)) = advertised.iter().find(|(_, other)| *other == found) {
            let name = name.clone();
            let other = other.clone();
            let found = found.clone();
            return Err(ListenersError::AdvertisedAlike { name, other, found });
        }
        if stream.as_ref().is_some_and(|stream| stream.as_str() == SYSTEM_STREAM) {
            return Err(ListenersError::SystemStream(name.clone()));
        }
        listened.push((format!("the listener {name}"), listen));
        advertised.push((format!("the listener {name}"), found));
    }
    Ok(())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::text::listeners::parse;

    fn refused(listeners: &str) -> Option<String> {
        let mut config = NodeConfig::new("data");
        config.listeners = parse(listeners).unwrap();
        config.validate().err().inspect(|error| assert_eq!(error.keys(), ["listeners"])).map(|error| error.to_string())
    }

    #[test]
    fn listeners_with_names_and_addresses_of_their_own_are_valid() {
        for listeners in [
            "outside=0.0.0.0:7102 advertise=localhost:7102",
            "a=127.0.0.1:1,b=127.0.0.1:2 stream=shop,c=10.0.0.1:1 stream=default",
            "nat=0.0.0.0:7102 advertise=example.com:7101",
        ] {
            assert_eq!(refused(listeners), None, "{listeners}");
        }
    }

    #[test]
    fn each_broken_rule_is_told_in_a_line_that_names_the_listener() {
        for (listeners, expected) in [
            ("a=b:1,a=b:2", "listeners contains a more than once: give each listener a unique name"),
            ("a=b:1,c=0.0.0.0:1", "the listener c and the listener a collide at b:1: give them different ports"),
            ("a=0.0.0.0:7101", "the listener a and listen collide at 127.0.0.1:7101: give them different ports"),
            ("a=127.0.0.1:7201", "the listener a and peer_listen collide at 127.0.0.1:7201: give them different ports"),
            ("a=127.0.0.1:7301", "the listener a and http_listen collide at 127.0.0.1:7301: give them different ports"),
            (
                "a=0.0.0.0:1",
                "clients cannot connect to 0.0.0.0:1: give the listener a an advertise address of this node they can \
                 reach",
            ),
            (
                "a=b:1 advertise=[::]:1",
                "clients cannot connect to [::]:1: give the listener a an advertise address of this node they can \
                 reach",
            ),
            (
                "a=b:1 advertise=127.0.0.1:7101",
                "the listener a and advertise are both advertised at 127.0.0.1:7101: advertise different addresses",
            ),
            (
                "a=b:1 advertise=127.0.0.1:7201",
                "the listener a and peer_advertise are both advertised at 127.0.0.1:7201: advertise different \
                 addresses",
            ),
            (
                "a=b:1 advertise=x:1,c=b:2 advertise=x:1",
                "the listener c and the listener a are both advertised at x:1: advertise different addresses",
            ),
            (
                "a=b:1 stream=_quorate",
                "the listener a has the stream _quorate, which is internal to the cluster: use another stream",
            ),
        ] {
            assert_eq!(refused(listeners).as_deref(), Some(expected));
        }
    }

    #[test]
    fn there_are_not_too_many_of_them() {
        let many = |count: usize| (1..=count).map(|n| format!("l{n}=a:{n}")).collect::<Vec<_>>().join(",");
        assert_eq!(refused(&many(LISTENERS_MAX)), None);
        let found = refused(&many(LISTENERS_MAX + 1)).unwrap();
        assert!(found.starts_with("listeners is 17 listeners, but must be between 0 and 16"), "{found}");
    }
}
