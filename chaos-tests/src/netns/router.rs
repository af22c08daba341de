//! The router between the namespaces, and its rules.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
    net::Ipv4Addr,
    process::{Command, Stdio},
};

use super::run;
use crate::proxy::{CLIENTS, Link, Links, Rule};

const ROUTER: &str = "router";
/// Applies before the kernel's main routing table, whose rule has priority 32766.
const PRIORITY: u32 = 100;
/// The maximum number of namespaces, because the namespace number is the third byte of its address.
const NAMESPACES_MAX: u8 = 250;

/// The namespace of a node. Namespace 0 belongs to the clients, and this process runs in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Namespace(u8);

impl Namespace {
    const CLIENTS: Self = Self(0);

    /// Its address.
    #[must_use]
    pub fn address(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 83, self.0, 2)
    }

    /// The file of its namespace.
    #[must_use]
    pub fn namespace(self) -> String {
        format!("/run/netns/n{}", self.0)
    }

    /// The routing rule that drops packets from this namespace to another.
    fn rule_to(self, to: Self) -> String {
        format!("priority {PRIORITY} iif r{} to {}/32 blackhole", self.0, to.address())
    }
}

/// Connects the namespaces, and drops packets between some of them.
#[derive(Debug)]
pub struct Router {
    places: u8,
    /// The namespace of each node.
    nodes: BTreeMap<u64, Namespace>,
    /// Pairs of namespaces, from and to, between which all packets are dropped.
    cut: BTreeSet<(Namespace, Namespace)>,
}

impl Router {
    /// Creates the router and connects it to this process.
    ///
    /// # Errors
    /// If this process does not run in its own namespaces, or the system refuses.
    pub fn start() -> Result<Self, String> {
        if !super::is_inside() {
            return Err("this process does not run in its own namespaces".to_owned());
        }
        ip(None, &["link set lo up".to_owned(), format!("netns add {ROUTER}")])?;
        let forward = ["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"];
        run(Command::new("nsenter").arg(format!("--net=/run/netns/{ROUTER}")), &forward)?;
        let router = Self { places: 0, nodes: BTreeMap::new(), cut: BTreeSet::new() };
        let clients = Namespace::CLIENTS;
        ip(None, &[format!("link add e0 type veth peer name r0 netns {ROUTER}")])?;
        connect(None, clients)?;
        Ok(router)
    }

    /// Creates a namespace for one more node.
    ///
    /// # Errors
    /// If there are too many, or the system refuses.
    pub fn add(&mut self) -> Result<Namespace, String> {
        if self.places == NAMESPACES_MAX {
            return Err(format!("the limit of {NAMESPACES_MAX} namespaces has been reached"));
        }
        self.places += 1;
        let place = Namespace(self.places);
        let number = place.0;
        let name = format!("n{}", place.0);
        ip(
            None,
            &[
                format!("netns add {name}"),
                format!("link add e{number} netns {name} type veth peer name r{number} netns {ROUTER}"),
            ],
        )?;
        connect(Some(&name), place)?;
        Ok(place)
    }

    /// Assigns the namespace to this node, replacing any earlier one.
    pub fn put(&mut self, node: u64, place: Namespace) {
        self.nodes.retain(|_, other| *other != place);
        self.nodes.insert(node, place);
    }

    /// Drops all packets on the links that are cut, and no others.
    ///
    /// # Errors
    /// If the system refuses.
    pub fn follow(&mut self, links: &Links) -> Result<(), String> {
        let all: Vec<(u64, Namespace)> =
            self.nodes.iter().map(|(node, place)| (*node, *place)).chain([(CLIENTS, Namespace::CLIENTS)]).collect();
        let is_cut = |from: u64, to: u64| matches!(links.rule(Link { from, to }), Rule::Drop | Rule::Hold);
        let mut wanted = BTreeSet::new();
        for (from, from_place) in &all {
            let to = all.iter().filter(|(to, _)| to != from && is_cut(*from, *to));
            wanted.extend(to.map(|(_, to_place)| (*from_place, *to_place)));
        }
        // Apply one change at a time, so that `cut` is correct even if one fails.
        for cut @ (from, to) in self.cut.clone().difference(&wanted) {
            ip(Some(ROUTER), &[format!("rule del {}", from.rule_to(*to))])?;
            self.cut.remove(cut);
        }
        for cut @ (from, to) in wanted.difference(&self.cut.clone()) {
            ip(Some(ROUTER), &[format!("rule add {}", from.rule_to(*to))])?;
            self.cut.insert(*cut);
        }
        Ok(())
    }
}

/// Sets the addresses of both ends of a namespace's link.
fn connect(namespace: Option<&str>, place: Namespace) -> Result<(), String> {
    let number = place.0;
    let ends = [("r", 1, Some(ROUTER)), ("e", 2, namespace)];
    for (name, host, namespace) in ends {
        let device = format!("{name}{number}");
        ip(
            namespace,
            &[
                "link set lo up".to_owned(),
                format!("addr add 10.83.{number}.{host}/30 dev {device}"),
                format!("link set {device} up"),
            ],
        )?;
    }
    ip(namespace, &[format!("route add default via 10.83.{number}.1")])
}

/// Runs commands of `ip` in this namespace, or in that of this process.
fn ip(namespace: Option<&str>, commands: &[String]) -> Result<(), String> {
    let mut command = Command::new("ip");
    command.args(namespace.iter().flat_map(|name| ["-n", name])).args(["-batch", "-"]);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let done = (|| {
        let mut child = command.spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all((commands.join("\n") + "\n").as_bytes())?;
        }
        child.wait_with_output()
    })();
    let output = done.map_err(|error: std::io::Error| format!("cannot run ip: {error}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    match output.status.success() {
        true => Ok(()),
        false => Err(format!("ip {}: {}", commands.join("; "), said.lines().next().unwrap_or_default())),
    }
}
