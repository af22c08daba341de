//! Which rights stand for the operations that Kafka's ACLs allow.
//!
//! An ACL allows one operation. A right allows several, and holds the lower rights. It is listed with the first of its operations in the
//! tables below. To describe a topic or a group takes any right on it.

use quorate_cluster_config::{ClusterRight, Grant, GroupRight, TopicRight};

use super::acls::Resource;

const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const DELETE: i8 = 6;
const ALTER: i8 = 7;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;
const IDEMPOTENT_WRITE: i8 = 12;

/// The operations by their numbers.
const NAMES: [&str; 16] = [
    "Unknown",
    "Any",
    "All",
    "Read",
    "Write",
    "Create",
    "Delete",
    "Alter",
    "Describe",
    "ClusterAction",
    "DescribeConfigs",
    "AlterConfigs",
    "IdempotentWrite",
    "CreateTokens",
    "DescribeTokens",
    "TwoPhaseCommit",
];

type Operations = &'static [i8];

const ON_TOPICS: [(TopicRight, Operations); 3] = [
    (TopicRight::Read, &[READ]),
    (TopicRight::Write, &[WRITE, IDEMPOTENT_WRITE]),
    (TopicRight::Manage, &[ALL, CREATE, DELETE, ALTER, ALTER_CONFIGS]),
];
const ON_GROUPS: [(GroupRight, Operations); 2] =
    [(GroupRight::Read, &[READ]), (GroupRight::Manage, &[ALL, DELETE, ALTER, ALTER_CONFIGS])];
/// Who may alter the cluster may give himself all rights.
const ON_CLUSTER: [(ClusterRight, Operations); 2] =
    [(ClusterRight::Monitor, &[DESCRIBE, DESCRIBE_CONFIGS]), (ClusterRight::Admin, &[ALL, ALTER])];

/// What it takes to allow an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    /// This right.
    Right(Grant),
    /// This right or any other on the same.
    Any(Grant),
    /// Nothing: everybody who logs in may do it.
    Nothing,
}

fn right<T: Copy>(table: &[(T, Operations)], operation: i8) -> Option<T> {
    table.iter().find(|(_, operations)| operations.contains(&operation)).map(|(right, _)| *right)
}

fn operations<T: PartialEq>(table: &[(T, Operations)], wanted: &T) -> Operations {
    table.iter().find(|(right, _)| right == wanted).map_or(&[][..], |(_, operations)| *operations)
}

/// What it takes to allow an operation on a resource.
pub(super) fn allow(resource: Resource, operation: i8) -> Result<Wanted, String> {
    let is_description = matches!(operation, DESCRIBE | DESCRIBE_CONFIGS);
    let (right, what) = match resource {
        Resource::Topics(topics) if is_description => return Ok(Wanted::Any(Grant::Topics(TopicRight::Read, topics))),
        Resource::Groups(groups) if is_description => return Ok(Wanted::Any(Grant::Groups(GroupRight::Read, groups))),
        Resource::Cluster if operation == IDEMPOTENT_WRITE => return Ok(Wanted::Nothing),
        Resource::Topics(topics) => (right(&ON_TOPICS, operation).map(|right| Grant::Topics(right, topics)), "topics"),
        Resource::Groups(groups) => (right(&ON_GROUPS, operation).map(|right| Grant::Groups(right, groups)), "groups"),
        Resource::Cluster => (right(&ON_CLUSTER, operation).map(Grant::Cluster), "the cluster"),
    };
    right.map(Wanted::Right).ok_or_else(|| {
        let name = usize::try_from(operation).ok().and_then(|number| NAMES.get(number));
        format!("no right on {what} stands for the operation {}", name.unwrap_or(&NAMES[0]))
    })
}

/// The operations that a right stands for. It is listed with the first of them.
pub(super) fn of_right(grant: &Grant) -> Operations {
    match grant {
        Grant::Topics(right, _) => operations(&ON_TOPICS, right),
        Grant::Groups(right, _) => operations(&ON_GROUPS, right),
        Grant::Cluster(right) => operations(&ON_CLUSTER, right),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{NamePattern, TopicPattern};

    use super::*;

    #[test]
    fn operations_are_allowed_by_the_right_that_holds_them() {
        let topics = || Resource::Topics(TopicPattern::parse("orders").unwrap());
        let groups = || Resource::Groups(NamePattern::parse("bill*").unwrap());
        for (resource, operation, right) in [
            (topics(), READ, "read orders"),
            (topics(), WRITE, "write orders"),
            (topics(), CREATE, "manage orders"),
            (topics(), ALL, "manage orders"),
            (groups(), READ, "read group:bill*"),
            (groups(), DELETE, "manage group:bill*"),
            (Resource::Cluster, DESCRIBE, "monitor"),
            (Resource::Cluster, ALTER, "admin"),
        ] {
            let right = Grant::parse(right).unwrap();
            assert!(of_right(&right).contains(&operation), "{right}");
            assert_eq!(allow(resource, operation), Ok(Wanted::Right(right)));
        }
        assert_eq!(allow(topics(), DESCRIBE), Ok(Wanted::Any(Grant::parse("read orders").unwrap())));
        assert_eq!(allow(Resource::Cluster, IDEMPOTENT_WRITE), Ok(Wanted::Nothing));
    }

    #[test]
    fn operations_that_no_right_stands_for_are_refused_by_their_names() {
        let groups = Resource::Groups(NamePattern::Any);
        for (resource, operation, part) in [
            (Resource::Cluster, 9, "the cluster stands for the operation ClusterAction"),
            (Resource::Cluster, CREATE, "Create"),
            (groups.clone(), WRITE, "groups stands for the operation Write"),
            (groups, 99, "Unknown"),
        ] {
            let refused = allow(resource, operation).unwrap_err();
            assert!(refused.contains(part), "{refused}");
        }
    }
}
