//! Determines which metadata commands are audited, and builds their audit records.

use quorate_cluster_config::{
    Grant, Name, NodeId, QuotaKind, QuotaOf, TopicConfig, TopicOptionChanges, topic_options::TOPIC_OPTIONS,
};
use quorate_metadata::{
    AuditOutcome, AuditRecord, BackupChange, ChangeUsers, HealingChange, Identity, Leaving, MetadataCommand,
    MetadataState, PeerSecurity, RecordedCommand, Targets, TopicAlteration, UserChange,
};
use quorate_raft::WallClock;

use crate::{JoinedNode, peers::shortened};

/// The maximum length of a detail, in bytes.
const DETAIL_BYTES_MAX: usize = 500;

/// The action, resource and detail of an audit record.
type Description = (&'static str, String, String);

/// The client that an audit record names.
#[derive(Debug)]
pub struct AuditActor {
    /// Its identity.
    pub by: Option<Identity>,
    /// Its address.
    pub address: String,
}

impl AuditActor {
    /// The cluster itself, which has neither an identity nor an address.
    pub const CLUSTER: Self = Self { by: None, address: String::new() };
}

/// Wraps a client's command with its audit record. Returns the command unchanged if it is not audited, or until all
/// nodes support audit records.
pub fn with_audit_record(joined: &JoinedNode, actor: AuditActor, command: MetadataCommand) -> MetadataCommand {
    let AuditActor { by, address } = actor;
    let state = joined.metadata.state();
    let words = if state.understands_records() { described(&state, &command) } else { None };
    let Some((action, resource, detail)) = words else { return command };
    let record = AuditRecord {
        id: rand::random(),
        at_ms: joined.clock.now_ms(),
        node: joined.identity.node,
        by,
        address,
        action: action.to_owned(),
        resource,
        detail: shortened(&detail, DETAIL_BYTES_MAX),
        outcome: AuditOutcome::Done,
        count: 1,
    };
    MetadataCommand::As { record, command: RecordedCommand::from(&command) }
}

/// Describes a command for the audit log. Returns `None` for the routine commands that the cluster issues.
pub fn described(state: &MetadataState, command: &MetadataCommand) -> Option<Description> {
    let plain = |action, resource| Some((action, resource, String::new()));
    match command {
        MetadataCommand::AddNode(join) => plain("node.join", format!("node:{}", join.place.peer_address)),
        MetadataCommand::SetDrained { node, drained } => {
            Some(("node.drain", format!("node:{node}"), cancelled(!drained)))
        }
        MetadataCommand::SetLeaving { node, leaving } => {
            let how = if *leaving == Some(Leaving::Dead) { "dead".to_owned() } else { cancelled(leaving.is_none()) };
            Some(("node.remove", format!("node:{node}"), how))
        }
        MetadataCommand::SetEvening { evening } => {
            Some(("cluster.rebalance", "cluster".to_owned(), cancelled(!evening)))
        }
        MetadataCommand::CreateTopic { name, config, .. } => {
            Some(("topic.create", format!("topic:{name}"), created(config)))
        }
        MetadataCommand::CreateTopicWithOptions { name, config, options, .. } => {
            Some(("topic.create", format!("topic:{name}"), with_options(created(config), options)))
        }
        MetadataCommand::AlterTopicWithOptions { name, alteration, options, .. } => {
            Some(("topic.alter", format!("topic:{name}"), with_options(altered(alteration), options)))
        }
        MetadataCommand::AlterTopic { name, alteration, .. } => {
            Some(("topic.alter", format!("topic:{name}"), altered(alteration)))
        }
        MetadataCommand::Reassign { name, targets, .. } => {
            Some(("topic.reassign", format!("topic:{name}"), reassigned(targets)))
        }
        MetadataCommand::RepairArchive => plain("archive.repair", "cluster".to_owned()),
        MetadataCommand::SetArchive { schedule: None, .. } => plain("archive.disable", "cluster".to_owned()),
        MetadataCommand::SetArchive { schedule: Some(schedule), .. } => {
            Some(("archive.enable", "cluster".to_owned(), format!("interval={:?} keep={:?}", schedule.interval, schedule.keep)))
        }
        MetadataCommand::RestoreCluster { source, .. } => {
            Some(("cluster.restore", "cluster".to_owned(), format!("cluster={} round={:x}", source.cluster, source.round)))
        }
        MetadataCommand::RestoreTopic { source, topic, .. }
        | MetadataCommand::Backup(BackupChange::RestoreTopic { source, topic, .. }) => {
            Some(("topic.restore", format!("topic:{}", topic.name), format!("topic_id={} round={:x}", topic.id, source.round)))
        }
        MetadataCommand::PromoteMirrors { topics } => Some(of_promotion(topics)),
        MetadataCommand::Heal(change) => Some(of_healing(change)),
        MetadataCommand::ReleasePins => plain("cluster.unpin", "cluster".to_owned()),
        MetadataCommand::DeleteTopic { name, .. } => plain("topic.delete", format!("topic:{name}")),
        MetadataCommand::RecoverPartition(recovery) => {
            let topic = state.topic(recovery.partition.topic);
            let name = topic.map_or_else(|| recovery.partition.topic.to_string(), |topic| topic.name.to_string());
            let detail = format!("partition={} log_end_offset={}", recovery.partition.index, recovery.log_end_offset);
            Some(("topic.recover", format!("topic:{name}"), detail))
        }
        MetadataCommand::ChangeUsers(ChangeUsers { change: UserChange::SetOwnPassword { .. }, by }) => {
            let whose = match by {
                Identity::User(login) => format!("user:{}/{}", login.user, login.credential),
                // The command will be rejected.
                Identity::Anonymous | Identity::Owner | Identity::Certified(_) => "cluster".to_owned(),
            };
            plain("credential.set", whose)
        }
        MetadataCommand::ChangeUsers(change) => of_users(&change.change),
        MetadataCommand::SetAuthority { authority, .. } => {
            plain(if authority.is_some() { "authority.change" } else { "authority.forget" }, "cluster".to_owned())
        }
        MetadataCommand::Invite { .. } => plain("node.invite", "cluster".to_owned()),
        MetadataCommand::AddInvitedNode(node) => plain("node.join", format!("node:{}", node.join.place.peer_address)),
        MetadataCommand::SetPeerSecurity { security, .. } => {
            let how = if *security == PeerSecurity::Open { "open" } else { "encrypted" };
            Some(("security.peers", "cluster".to_owned(), how.to_owned()))
        }
        MetadataCommand::RegisterNode { .. }
        | MetadataCommand::SetNodeKey { .. }
        | MetadataCommand::ForgetNode { .. }
        | MetadataCommand::StartMoves { .. }
        | MetadataCommand::AdvanceMove { .. }
        // Part of ending a rebalance, or a removal.
        | MetadataCommand::EndRebalance { .. }
        | MetadataCommand::CancelMove { .. }
        | MetadataCommand::ResumeMove { .. }
        | MetadataCommand::ReserveProducerIds { .. }
        | MetadataCommand::ForgetTombstones { .. }
        | MetadataCommand::RaiseLevel { .. }
        | MetadataCommand::EndRestores { .. }
        | MetadataCommand::Backup(_)
        // Audited without a client: it is issued on a stopped node.
        | MetadataCommand::RecoverMetadata(_)
        | MetadataCommand::As { .. }
        | MetadataCommand::ForgetRecords { .. } => None,
    }
}

fn of_promotion(topics: &[quorate_metadata::Promotion]) -> Description {
    let forced = if topics.iter().any(|topic| topic.forked_at.is_some()) { "forced " } else { "" };
    let names: Vec<_> = topics.iter().map(|topic| topic.name.to_string()).collect();
    let resource = if let [name] = &names[..] { format!("topic:{name}") } else { "cluster".to_owned() };
    ("mirror.promote", resource, format!("{forced}topics={}", names.join(",")))
}

fn of_healing(change: &HealingChange) -> Description {
    match change {
        HealingChange::Pause(Some(until_ms)) => ("healing.pause", "cluster".to_owned(), format!("until_ms={until_ms}")),
        HealingChange::Pause(None) => ("healing.resume", "cluster".to_owned(), String::new()),
        HealingChange::Rebuild(node, cause) => ("node.rebuild", format!("node:{node}"), cause.name().to_owned()),
        HealingChange::Restore(node) => ("node.rebuild", format!("node:{node}"), cancelled(true)),
        HealingChange::Started(node) => ("node.rejoin", format!("node:{node}"), "started".to_owned()),
        HealingChange::Rejoin { old, join, .. } => {
            ("node.rejoin", format!("node:{old}"), join.place.peer_address.to_string())
        }
    }
}

fn cancelled(is_cancelled: bool) -> String {
    if is_cancelled { "cancelled".to_owned() } else { String::new() }
}

fn reassigned(targets: &Targets) -> String {
    let list = |nodes: &Vec<NodeId>| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(",");
    let described =
        |(index, nodes): (_, &Option<_>)| format!("{index}={}", nodes.as_ref().map_or(cancelled(true), list));
    targets.iter().map(described).collect::<Vec<_>>().join(" ")
}

fn created(config: &TopicConfig) -> String {
    format!("partitions={} replication_factor={}", config.partitions, config.replication_factor)
}

/// Appends changes of options to a detail. They are in the order of the table, which begins with those that have an
/// effect, so that padding a request with others cannot push these out of a shortened detail.
fn with_options(detail: String, options: &TopicOptionChanges) -> String {
    let mut changes: Vec<_> = options.iter().collect();
    changes.sort_by_key(|(name, _)| TOPIC_OPTIONS.iter().position(|option| option.name == *name));
    let changes = changes.into_iter().map(|(name, value)| format!("{name}={}", value.unwrap_or("default")));
    let others = options.resets_others().then(|| "other_options=default".to_owned());
    let words = Some(detail).filter(|detail| !detail.is_empty()).into_iter().chain(others).chain(changes);
    words.collect::<Vec<_>>().join(" ")
}

fn altered(alteration: &TopicAlteration) -> String {
    let TopicAlteration { partitions, replication_factor, retention_time, retention_bytes } = alteration;
    let unlimited = || "unlimited".to_owned();
    let settings = [
        ("partitions", partitions.map(|count| count.to_string())),
        ("replication_factor", replication_factor.map(|count| count.to_string())),
        ("retention_time", retention_time.map(|time| time.map_or_else(unlimited, |time| format!("{time:?}")))),
        ("retention_bytes", retention_bytes.map(|bytes| bytes.map_or_else(unlimited, |bytes| bytes.to_string()))),
    ];
    let set = settings.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?)));
    set.collect::<Vec<_>>().join(" ")
}

/// Formats a quota in the syntax of `quorate quota set`.
fn quota(numbers: &[(QuotaKind, Option<u64>)]) -> String {
    let in_words = |(kind, number): &(QuotaKind, Option<u64>)| {
        let name = match kind {
            QuotaKind::In => "in",
            QuotaKind::Out => "out",
            QuotaKind::Requests => "requests",
            QuotaKind::Connections => "connections",
        };
        format!("{name}={}", number.map_or_else(|| "none".to_owned(), |number| number.to_string()))
    };
    numbers.iter().map(in_words).collect::<Vec<_>>().join(" ")
}

/// Describes a change to users. Returns `None` if the description depends on the caller's identity.
fn of_users(change: &UserChange) -> Option<Description> {
    let list = |grants: &[Grant]| grants.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let user = |name: &Name| format!("user:{name}");
    Some(match change {
        UserChange::Create { user: name, grants, .. } => ("user.create", user(name), list(grants)),
        UserChange::Delete { user: name } => ("user.delete", user(name), String::new()),
        UserChange::SetCredential { user: name, credential, .. }
        | UserChange::SetCertificate { user: name, credential, .. } => {
            let only = credential.only.as_deref().map(|only| format!("only {}", list(only)));
            ("credential.set", format!("user:{name}/{}", credential.name), only.unwrap_or_default())
        }
        UserChange::RevokeCredential(login) => {
            ("credential.revoke", format!("user:{}/{}", login.user, login.credential), String::new())
        }
        UserChange::Grant { user: name, grants } => ("grant.add", user(name), list(grants)),
        UserChange::Revoke { user: name, grants } => ("grant.revoke", user(name), list(grants)),
        UserChange::SetQuota { of: QuotaOf::User(name), numbers } => ("quota.set", user(name), quota(numbers)),
        UserChange::SetQuota { of: QuotaOf::Default, numbers } => ("quota.set", "cluster".to_owned(), quota(numbers)),
        UserChange::SetOwnPassword { .. } => return None,
        UserChange::Close => ("security.require", "cluster".to_owned(), String::new()),
        UserChange::Open => ("security.open", "cluster".to_owned(), String::new()),
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{NodeId, TopicId, TopicName};

    use super::*;

    #[test]
    fn an_auditor_reads_what_was_changed_but_no_secret() {
        let topic = TopicId(1);
        let name = TopicName::parse("shop/orders").unwrap();
        let alteration = TopicAlteration { partitions: Some(3), retention_bytes: Some(None), ..Default::default() };
        let words = |command| described(&MetadataState::default(), &command);
        let alter = MetadataCommand::AlterTopic { topic, name, alteration, live: Vec::new() };
        let expected = ("topic.alter", "topic:shop/orders", "partitions=3 retention_bytes=unlimited");
        assert_eq!(words(alter), Some((expected.0, expected.1.to_owned(), expected.2.to_owned())));
        let name = TopicName::parse("orders").unwrap();
        let alteration = TopicAlteration::default();
        let options = TopicOptionChanges::new().reset("flush.ms").set("retention.ms", 5);
        let alter = MetadataCommand::AlterTopicWithOptions { topic, name, alteration, options, live: Vec::new() };
        assert_eq!(words(alter).unwrap().2, "retention.ms=5 flush.ms=default");
        let undrain = MetadataCommand::SetDrained { node: NodeId(3), drained: false };
        assert_eq!(words(undrain), Some(("node.drain", "node:3".to_owned(), "cancelled".to_owned())));
        assert_eq!(words(MetadataCommand::RaiseLevel { level: 9 }), None);
        let grants = vec![Grant::parse("read shop/*").unwrap(), Grant::parse("monitor").unwrap()];
        let create = UserChange::Create { user: Name::parse("anna").unwrap(), grants, password: None };
        assert_eq!(of_users(&create), Some(("user.create", "user:anna".to_owned(), "read shop/*, monitor".to_owned())));
    }
}
