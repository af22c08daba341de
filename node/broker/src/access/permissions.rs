//! What one client may do. Answers about topics are remembered until users or rights change, so that most requests cost a comparison.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::Arc,
};

use parking_lot::Mutex;
use quorate_cluster_config::{
    ClientKey, ClusterRight, Grant, GroupRight, Name, NamePattern, TopicId, TopicName, TopicRight, limits,
};
use quorate_coordinator::Requester;
use quorate_metadata::{AuditOutcome, GroupAccess, Identity, MetadataState, Rights, TopicAccess, TopicRow};
use quorate_protocol::ApiError;
use tokio::sync::{Notify, futures::Notified};

use super::{audit_events::of_right, denial, requirement::Requirement};
use crate::audit::Audit;

/// Stands for the address of clients at the socket for administrators.
const ADMIN_SOCKET: &str = "admin.sock";

/// The rights of the client of one connection.
#[derive(Debug, Default)]
pub struct Access {
    known: Mutex<Known>,
    logged_in: Notify,
    /// Takes note of what the client does.
    audit: Arc<Audit>,
    /// Where the client is.
    from: Option<IpAddr>,
}

#[derive(Debug)]
struct Known {
    identity: Identity,
    /// The key of the certificate that the client has shown.
    key: Option<ClientKey>,
    /// The users and rights that the rest follows from.
    revision: Option<u64>,
    is_admin: bool,
    /// Ids of topics are never reused, and topics keep their names.
    topics: HashMap<TopicId, TopicAccess>,
    /// The topics that the client has read or written in this period of the audit.
    used: HashSet<(TopicId, TopicAccess)>,
    use_period: u64,
}

impl Default for Known {
    fn default() -> Self {
        Self {
            identity: Identity::Anonymous,
            key: None,
            revision: None,
            is_admin: false,
            topics: HashMap::new(),
            used: HashSet::new(),
            use_period: 0,
        }
    }
}

impl Known {
    /// The key of the certificate, if the client counts only by the name in it.
    fn key_of_name(&self) -> Option<ClientKey> {
        self.key.filter(|_| matches!(self.identity, Identity::Certified(_)))
    }

    /// `None` if the cluster does not know the client any more. The name in a certificate counts only until the cluster knows its key.
    fn rights<'a>(&self, state: &'a MetadataState) -> Option<Rights<'a>> {
        state.rights(&self.identity).filter(|_| self.key_of_name().is_none_or(|key| !state.knows_key(&key)))
    }

    fn renew(&mut self, state: &MetadataState) {
        if self.revision != Some(state.users_revision()) {
            self.revision = Some(state.users_revision());
            self.is_admin = self.rights(state).is_some_and(Rights::is_admin);
            self.topics.clear();
        }
    }
}

impl Known {
    /// Whether a user has not used this topic in this way before, in this period.
    fn uses_first(&mut self, topic: TopicId, access: TopicAccess, period: u64) -> bool {
        if self.use_period != period {
            self.use_period = period;
            self.used.clear();
        }
        self.identity.user().is_some() && self.used.insert((topic, access))
    }
}

impl Access {
    /// For a client that comes from this address.
    pub(crate) fn of(audit: Arc<Audit>, from: IpAddr) -> Self {
        Self { audit, from: Some(from), ..Self::default() }
    }

    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    /// Who the client is and where, for records. Nobody if there is no client, but the cluster itself.
    pub(crate) fn who(&self) -> (Option<Identity>, String) {
        let Some(from) = self.from else { return (None, String::new()) };
        match self.identity() {
            Identity::Owner => (Some(Identity::Owner), ADMIN_SOCKET.to_owned()),
            identity => (Some(identity), from.to_canonical().to_string()),
        }
    }

    /// Where the client is, if it has not proved to be anybody.
    pub(crate) fn stranger(&self) -> Option<IpAddr> {
        self.from.filter(|_| self.identity() == Identity::Anonymous)
    }

    /// Notes that a user reads or writes a topic, once in a while.
    pub fn audit_use(&self, topic: &TopicRow, access: TopicAccess) {
        let right = match access {
            TopicAccess::Read => TopicRight::Read,
            TopicAccess::Write => TopicRight::Write,
            TopicAccess::Hidden | TopicAccess::See | TopicAccess::Manage => return,
        };
        if !self.audit.is_on() || !self.known.lock().uses_first(topic.id, access, self.audit.use_period()) {
            return;
        }
        self.audit.count_use(self.event(of_right(right), format!("topic:{}", topic.name), AuditOutcome::Done));
    }

    /// Notes the key of the client's certificate, before it is known who the client is.
    pub fn show(&self, key: ClientKey) {
        self.known.lock().key = Some(key);
    }

    /// The key of the certificate, if the client counts only by the name in it.
    pub(super) fn key_of_name(&self) -> Option<ClientKey> {
        self.known.lock().key_of_name()
    }

    fn rights<'a>(&self, state: &'a MetadataState) -> Option<Rights<'a>> {
        self.known.lock().rights(state)
    }

    /// Notes who the client is. A Kafka client may log in anew.
    pub fn follow(&self, who: &Identity) {
        let mut known = self.known.lock();
        if *who != known.identity {
            *known = Known { identity: who.clone(), key: known.key, ..Known::default() };
            self.logged_in.notify_waiters();
        }
    }

    /// Returns once the client logs in as somebody else, from this call on.
    pub(super) fn login(&self) -> Notified<'_> {
        self.logged_in.notified()
    }

    pub fn identity(&self) -> Identity {
        self.known.lock().identity.clone()
    }

    /// Whether the client may do everything.
    pub(crate) fn is_admin(&self, state: &MetadataState) -> bool {
        let mut known = self.known.lock();
        known.renew(state);
        known.is_admin
    }

    /// What the client may do with a topic.
    pub fn on_topic(&self, state: &MetadataState, topic: &TopicRow) -> TopicAccess {
        let mut known = self.known.lock();
        known.renew(state);
        if known.is_admin {
            return TopicAccess::Manage;
        }
        if let Some(access) = known.topics.get(&topic.id) {
            return *access;
        }
        let access = known.rights(state).map_or(TopicAccess::Hidden, |rights| rights.on_topic(&topic.name));
        if known.topics.len() >= limits::TOPICS_MAX {
            known.topics.clear();
        }
        known.topics.insert(topic.id, access);
        access
    }

    /// Whether the client sees a topic. Members of groups look for their coordinator at a topic of the cluster.
    pub fn sees(&self, state: &MetadataState, topic: &TopicRow) -> bool {
        self.on_topic(state, topic) >= TopicAccess::See
            || topic.name.is_system()
                && topic.name == TopicName::consumer_groups()
                && self.rights(state).is_some_and(Rights::are_any)
    }

    /// What the client may do with a topic of this name, whether it exists or not.
    pub fn on_name(&self, state: &MetadataState, name: &TopicName) -> TopicAccess {
        self.rights(state).map_or(TopicAccess::Hidden, |rights| rights.on_topic(name))
    }

    /// Whether the client has a right.
    pub fn holds(&self, state: &MetadataState, wanted: &Grant) -> bool {
        self.rights(state).is_some_and(|rights| rights.hold(wanted))
    }

    /// What the client may do with a consumer group.
    pub fn on_group(&self, state: &MetadataState, group: &Name) -> GroupAccess {
        self.rights(state).map_or(GroupAccess::Hidden, |rights| rights.on_group(group))
    }

    /// The client as a member of a consumer group.
    pub fn as_member(&self, state: &MetadataState, group: &Name) -> Requester {
        let user = self.identity().user().filter(|_| state.allows_owned_members()).cloned();
        Requester { user, manages: self.on_group(state, group) >= GroupAccess::Manage }
    }

    /// Checks one thing that a call needs.
    pub fn check(&self, state: &MetadataState, need: Requirement<'_>) -> Result<(), ApiError> {
        // Most requests end here.
        let topic = match need {
            Requirement::Topic { id, access, .. } => {
                state.topic(id).map(|topic| (topic, self.on_topic(state, topic), access))
            }
            _ => None,
        };
        if let Some((topic, has, needed)) = topic
            && has >= needed
        {
            self.audit_use(topic, needed);
            return Ok(());
        }
        if self.is_admin(state) {
            return Ok(());
        }
        let identity = self.identity();
        let rights = self.rights(state).ok_or_else(|| denial::revoked(&identity))?;
        if identity == Identity::Anonymous && !rights.are_any() {
            self.audit_denial(&Grant::Cluster(ClusterRight::Monitor));
            return Err(denial::no_login());
        }
        let wanted = match need {
            Requirement::Known => return Ok(()),
            Requirement::Cluster(right) if rights.on_cluster() >= Some(right) => return Ok(()),
            Requirement::Cluster(right) => Grant::Cluster(right),
            Requirement::Topic { id, named, access } => match topic {
                // This node may lag behind the one that carries out the call.
                None if named.is_some_and(|name| rights.on_topic(name) < access) => {
                    return Err(denial::unknown_topic(id, named));
                }
                // Whoever answers the call says that there is no such topic.
                None => return Ok(()),
                Some((topic, TopicAccess::Hidden, needed)) => {
                    self.audit_denial(&on_topic(&topic.name, needed));
                    return Err(denial::unknown_topic(id, named));
                }
                Some((topic, ..)) => on_topic(&topic.name, access),
            },
            Requirement::TopicNamed(name, access) if rights.on_topic(name) >= access => return Ok(()),
            Requirement::TopicNamed(name, access) => on_topic(name, access),
            Requirement::Group(group, access) if rights.on_group(group) >= access => return Ok(()),
            Requirement::Group(group, access) => on_group(group, access),
        };
        self.audit_denial(&wanted);
        Err(denial::missing(state, &identity, &wanted))
    }
}

/// The least right that gives this access to a topic.
pub fn on_topic(name: &TopicName, access: TopicAccess) -> Grant {
    let right = match access {
        TopicAccess::Hidden | TopicAccess::See | TopicAccess::Read => TopicRight::Read,
        TopicAccess::Write => TopicRight::Write,
        TopicAccess::Manage => TopicRight::Manage,
    };
    Grant::Topics(right, name.into())
}

/// The least right that gives this access to a consumer group.
pub fn on_group(group: &Name, access: GroupAccess) -> Grant {
    let right = match access {
        GroupAccess::Hidden | GroupAccess::See | GroupAccess::Read => GroupRight::Read,
        GroupAccess::Manage => GroupRight::Manage,
    };
    Grant::Groups(right, NamePattern::Exactly(group.clone()))
}
