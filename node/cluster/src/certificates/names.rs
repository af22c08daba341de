//! The host names and IP addresses that a node's certificate covers.

use std::collections::BTreeSet;

use quorate_cluster_config::{Address, HostName, NodeConfig};
use quorate_protocol::tls::NODE_NAME;

/// The loopback names, and the name that all nodes of all clusters share.
const ALWAYS: [&str; 4] = ["localhost", "127.0.0.1", "::1", NODE_NAME];

/// Returns all names and addresses by which clients may reach a node with this configuration and host name.
fn names_on(config: &NodeConfig, machine: Option<&str>) -> Vec<String> {
    let further = config.listeners.iter().flat_map(|listener| [listener.advertised(), &listener.listen]);
    let addresses = [config.advertised(), &config.listen].into_iter().chain(further).chain(&config.http_listen);
    let given = config.tls.names.iter().chain(&config.http.hosts).map(HostName::as_str);
    let hosts = addresses.filter(|address| !address.is_unspecified()).map(Address::host).chain(given);
    let hosts = hosts.chain(machine).chain(ALWAYS);
    // A trailing dot is only meaningful to resolvers, and certificates omit it.
    let hosts = hosts.map(|host| host.strip_suffix('.').unwrap_or(host)).filter(|host| !host.is_empty());
    let mut seen = BTreeSet::new();
    hosts.filter(|host| seen.insert(*host)).map(str::to_owned).collect()
}

/// Returns all names and addresses by which clients may reach this node.
pub fn names(config: &NodeConfig) -> Vec<String> {
    names_on(config, machine().as_deref())
}

/// Returns the host name of this machine, if it is valid in an address.
fn machine() -> Option<String> {
    let system = rustix::system::uname();
    let name = system.nodename().to_str().ok()?.to_ascii_lowercase();
    // The same rules as for an address.
    Address::parse(&format!("{name}:1")).ok().map(|_| name)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::ListenerConfig;

    use super::*;

    #[test]
    fn a_certificate_has_every_name_by_which_clients_reach_the_node_once() {
        let address = |text: &str| Address::parse(text).unwrap();
        let mut config = NodeConfig::new("data");
        config.listen = address("0.0.0.0:7101");
        config.advertise = Some(address("node1.example.:7101"));
        config.http_listen = Some(address("10.0.0.1:7301"));
        config.listeners = vec![ListenerConfig {
            name: quorate_cluster_config::Name::parse("outside").unwrap(),
            listen: address("[::]:7102"),
            advertise: Some(address("[2001:db8::1]:7102")),
            stream: None,
        }];
        config.tls.names = ["lb.example", "10.0.0.9", "10.0.0.1"].map(|name| HostName::parse(name).unwrap()).into();
        let expected = [
            "node1.example",
            "2001:db8::1",
            "10.0.0.1",
            "lb.example",
            "10.0.0.9",
            "box",
            "localhost",
            "127.0.0.1",
            "::1",
            NODE_NAME,
        ];
        assert_eq!(names_on(&config, Some("box")), expected);
        assert_eq!(names_on(&NodeConfig::new("data"), None), ["127.0.0.1", "localhost", "::1", NODE_NAME]);
    }
}
