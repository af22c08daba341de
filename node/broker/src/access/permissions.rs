//! Permission checks for one client. Results for topics are cached until users or permissions change, so most requests
//! cost only a comparison.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::Arc,
};

use parking_lot::Mutex;
use quorate_cluster_config::{
    ClientKey, ClusterRight, Grant, GroupRight, Name, NamePattern, TopicId, TopicName, TopicRight, TransactionalId,
    limits,
};
use quorate_coordinator::Requester;
use quorate_metadata::{AuditOutcome, GroupAccess, Identity, MetadataState, Rights, TopicAccess, TopicRow};
use quorate_node_cluster::metadata::audited_command::AuditActor;
use quorate_protocol::{ApiError, ErrorCode};
use tokio::sync::{Notify, futures::Notified};

use super::{audit_events::action_of, denial, requirement::Requirement};
use crate::audit::Audit;

/// The address recorded for clients of the admin socket.
const ADMIN_SOCKET: &str = "admin.sock";

/// The permissions of the client of one connection.
#[derive(Debug, Default)]
pub struct Access {
    cache: Mutex<Cache>,
    logged_in: Notify,
    /// The destination of the client's audit events.
    audit: Arc<Audit>,
    /// The client's address.
    from: Option<IpAddr>,
}

#[derive(Debug)]
struct Cache {
    identity: Identity,
    /// The key of the certificate that the client presented.
    key: Option<ClientKey>,
    /// The revision of users and permissions from which the following fields are derived.
    revision: Option<u64>,
    is_admin: bool,
    /// Cached by id: topic ids are never reused, and topics are never renamed. The flag is true if the client may
    /// write.
    topics: HashMap<TopicId, (TopicAccess, bool)>,
    /// The topics that the client has read or written in the current audit period.
    used: HashSet<(TopicId, TopicRight)>,
    use_period: u64,
}

impl Default for Cache {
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

impl Cache {
    /// Returns the certificate's key if the client is authenticated only by the name in the certificate.
    fn named_certificate_key(&self) -> Option<ClientKey> {
        self.key.filter(|_| matches!(self.identity, Identity::Certified(_)))
    }

    /// Returns `None` if the client's identity is no longer valid. The name in a certificate is valid only until its
    /// key is registered or revoked.
    fn rights<'a>(&self, state: &'a MetadataState) -> Option<Rights<'a>> {
        state.rights(&self.identity).filter(|_| self.named_certificate_key().is_none_or(|key| !state.knows_key(&key)))
    }

    fn refresh(&mut self, state: &MetadataState) {
        if self.revision != Some(state.users_revision()) {
            self.revision = Some(state.users_revision());
            self.is_admin = self.rights(state).is_some_and(Rights::is_admin);
            self.topics.clear();
        }
    }
}

impl Cache {
    /// Returns true if this is the user's first access of this kind to the topic in this period.
    fn is_first_use(&mut self, topic: TopicId, access: TopicRight, period: u64) -> bool {
        if self.use_period != period {
            self.use_period = period;
            self.used.clear();
        }
        self.identity.user().is_some() && self.used.insert((topic, access))
    }
}

impl Access {
    /// Creates the permissions of a client at this address.
    pub(crate) fn of(audit: Arc<Audit>, from: IpAddr) -> Self {
        Self { audit, from: Some(from), ..Self::default() }
    }

    /// Returns the node's audit event buffer.
    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    /// Returns the client's identity and address for audit records. Both are empty if the cluster itself is acting.
    pub(crate) fn audit_identity(&self) -> AuditActor {
        let Some(from) = self.from else { return AuditActor::CLUSTER };
        match self.identity() {
            Identity::Owner => AuditActor { by: Some(Identity::Owner), address: ADMIN_SOCKET.to_owned() },
            identity => AuditActor { by: Some(identity), address: from.to_canonical().to_string() },
        }
    }

    /// Returns the client's address if it is unauthenticated.
    pub(crate) fn unauthenticated_address(&self) -> Option<IpAddr> {
        self.from.filter(|_| self.identity() == Identity::Anonymous)
    }

    /// Records that a request which needs `access` was allowed, if it is a read. Writes are recorded with their
    /// outcome.
    pub fn audit_read(&self, topic: &TopicRow, access: TopicAccess) {
        if access == TopicAccess::Read {
            self.audit_use(topic, TopicRight::Read);
        }
    }

    /// Records that a user reads or writes a topic, at most once per audit period.
    pub(super) fn audit_use(&self, topic: &TopicRow, right: TopicRight) {
        if !self.audit.is_on() || !self.cache.lock().is_first_use(topic.id, right, self.audit.use_period()) {
            return;
        }
        self.audit.count_use(self.event(action_of(right), format!("topic:{}", topic.name), AuditOutcome::Done));
    }

    /// Stores the key of the client's certificate, before the client is authenticated.
    pub fn show(&self, key: ClientKey) {
        self.cache.lock().key = Some(key);
    }

    /// Returns the certificate's key if the client is authenticated only by the name in the certificate.
    pub(super) fn named_certificate_key(&self) -> Option<ClientKey> {
        self.cache.lock().named_certificate_key()
    }

    fn rights<'a>(&self, state: &'a MetadataState) -> Option<Rights<'a>> {
        self.cache.lock().rights(state)
    }

    /// Sets the client's identity. A Kafka client may reauthenticate.
    pub fn follow(&self, who: &Identity) {
        let mut cache = self.cache.lock();
        if *who != cache.identity {
            *cache = Cache { identity: who.clone(), key: cache.key, ..Cache::default() };
            self.logged_in.notify_waiters();
        }
    }

    /// Completes when the client's identity next changes after this call.
    pub(super) fn login(&self) -> Notified<'_> {
        self.logged_in.notified()
    }

    /// Returns the client's current identity.
    pub fn identity(&self) -> Identity {
        self.cache.lock().identity.clone()
    }

    /// Returns true if the client has all permissions.
    pub(crate) fn is_admin(&self, state: &MetadataState) -> bool {
        let mut cache = self.cache.lock();
        cache.refresh(state);
        cache.is_admin
    }

    /// Returns the client's access to a topic.
    pub fn on_topic(&self, state: &MetadataState, topic: &TopicRow) -> TopicAccess {
        self.look_up(state, topic).0
    }

    /// Like [`Rights::allow`].
    pub fn allows(&self, state: &MetadataState, topic: &TopicRow, needed: TopicAccess) -> bool {
        let (access, may_write) = self.look_up(state, topic);
        if needed == TopicAccess::Write { may_write } else { access >= needed }
    }

    /// The same for the topic with this name, whether or not it exists.
    pub fn allows_name(&self, state: &MetadataState, name: &TopicName, needed: TopicAccess) -> bool {
        self.rights(state).is_some_and(|rights| rights.allow(name, needed))
    }

    fn look_up(&self, state: &MetadataState, topic: &TopicRow) -> (TopicAccess, bool) {
        let mut cache = self.cache.lock();
        cache.refresh(state);
        if cache.is_admin {
            return (TopicAccess::Manage, true);
        }
        if let Some(access) = cache.topics.get(&topic.id) {
            return *access;
        }
        let access = cache.rights(state).map_or((TopicAccess::Hidden, false), |rights| {
            (rights.on_topic(&topic.name), rights.allow(&topic.name, TopicAccess::Write))
        });
        if cache.topics.len() >= limits::TOPICS_MAX {
            cache.topics.clear();
        }
        cache.topics.insert(topic.id, access);
        access
    }

    /// Returns true if a topic is visible to the client. Group members and transactional producers need to see
    /// the topics of their coordinators to find them.
    pub fn sees(&self, state: &MetadataState, topic: &TopicRow) -> bool {
        self.on_topic(state, topic) >= TopicAccess::See
            || topic.name.has_coordinators() && self.rights(state).is_some_and(Rights::are_any)
    }

    /// Returns the client's access to the topic with this name, whether or not it exists.
    pub fn on_name(&self, state: &MetadataState, name: &TopicName) -> TopicAccess {
        self.rights(state).map_or(TopicAccess::Hidden, |rights| rights.on_topic(name))
    }

    /// Adds the missing permission to the error for a topic that was not found. The result depends only on the name, so
    /// it does not reveal whether the topic exists.
    pub fn explain_unknown(&self, state: &MetadataState, name: &TopicName, error: ApiError) -> ApiError {
        if error.code != ErrorCode::UnknownTopic || self.on_name(state, name) >= TopicAccess::See {
            return error;
        }
        let wanted = on_topic(name, TopicAccess::See);
        if state.topic_named(name).is_some() {
            self.audit_denial(&wanted);
        }
        denial::hidden_topic(state, &self.identity(), name, &wanted)
    }

    /// Returns true if the client has a permission.
    pub fn holds(&self, state: &MetadataState, wanted: &Grant) -> bool {
        self.rights(state).is_some_and(|rights| rights.hold(wanted))
    }

    /// Returns the client's access to a consumer group.
    pub fn on_group(&self, state: &MetadataState, group: &Name) -> GroupAccess {
        self.rights(state).map_or(GroupAccess::Hidden, |rights| rights.on_group(group))
    }

    /// Returns true if the client may list and describe a transactional id.
    pub fn sees_transaction(&self, state: &MetadataState, id: &TransactionalId) -> bool {
        self.rights(state).is_some_and(|rights| rights.on_cluster().is_some() || rights.hold(&on_transaction(id)))
    }

    /// Returns the client's identity as a member of a consumer group.
    pub fn as_member(&self, state: &MetadataState, group: &Name) -> Requester {
        let user = self.identity().user().filter(|_| state.allows_owned_members()).cloned();
        Requester { user, manages: self.on_group(state, group) >= GroupAccess::Manage }
    }

    /// Checks one requirement of a request.
    pub fn check(&self, state: &MetadataState, requirement: Requirement<'_>) -> Result<(), ApiError> {
        // The fast path, which most requests take.
        let topic = match requirement {
            Requirement::Topic { id, access, .. } => {
                state.topic(id).map(|topic| (topic, self.on_topic(state, topic), access))
            }
            _ => None,
        };
        if let Some((topic, has, needed)) = topic
            && (has >= needed || self.allows(state, topic, needed))
        {
            self.audit_read(topic, needed);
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
        let wanted = match requirement {
            Requirement::Known => return Ok(()),
            Requirement::Cluster(right) if rights.on_cluster() >= Some(right) => return Ok(()),
            Requirement::Cluster(right) => Grant::Cluster(right),
            Requirement::Topic { id, named, access } => match topic {
                // This node may lag behind the one that executes the request.
                None if named.is_some_and(|name| !rights.allow(name, access)) => {
                    return Err(denial::unknown_topic(id, named));
                }
                // The request handler reports that the topic does not exist.
                None => return Ok(()),
                Some((topic, TopicAccess::Hidden, needed)) => {
                    self.audit_denial(&on_topic(&topic.name, needed));
                    return Err(denial::unknown_topic(id, named));
                }
                Some((topic, ..)) => on_topic(&topic.name, access),
            },
            Requirement::TopicNamed(name, access) if rights.allow(name, access) => return Ok(()),
            Requirement::TopicNamed(name, access) => on_topic(name, access),
            Requirement::Group(group, access) if rights.on_group(group) >= access => return Ok(()),
            Requirement::Group(group, access) => on_group(group, access),
            Requirement::Transaction(id) if rights.hold(&on_transaction(id)) => return Ok(()),
            Requirement::Transaction(id) => on_generated(id).unwrap_or_else(|| on_transaction(id)),
        };
        self.audit_denial(&wanted);
        Err(denial::missing(state, &identity, &wanted))
    }
}

/// Returns the weakest permission that grants this access to a topic.
pub fn on_topic(name: &TopicName, access: TopicAccess) -> Grant {
    let right = match access {
        TopicAccess::Hidden | TopicAccess::See | TopicAccess::Read => TopicRight::Read,
        TopicAccess::Write => TopicRight::Write,
        TopicAccess::Manage => TopicRight::Manage,
    };
    Grant::Topics(right, name.into())
}

/// Returns the weakest permission that grants this access to a consumer group.
pub fn on_group(group: &Name, access: GroupAccess) -> Grant {
    let right = match access {
        GroupAccess::Hidden | GroupAccess::See | GroupAccess::Read => GroupRight::Read,
        GroupAccess::Manage => GroupRight::Manage,
    };
    Grant::Groups(right, NamePattern::Exactly(group.clone()))
}

/// Returns the permission for all ids like a generated one. The next attempt will have another id.
fn on_generated(id: &TransactionalId) -> Option<Grant> {
    let prefix = [TransactionalId::CLI_PREFIX, TransactionalId::HTTP_PREFIX]
        .into_iter()
        .find(|prefix| id.as_str().starts_with(prefix))?;
    Grant::parse(&format!("write transaction:{prefix}*")).ok()
}

/// Returns the permission to write transactions under an id.
fn on_transaction(id: &TransactionalId) -> Grant {
    Grant::transactions(NamePattern::Exactly(id.as_name().clone()))
}
