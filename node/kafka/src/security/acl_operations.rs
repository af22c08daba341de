//! The mapping between Kafka's ACL operations and permissions.
//!
//! An ACL allows one operation. A permission allows several and includes the lower permissions. It is listed as the
//! first of its operations in the tables below. Any permission on a resource allows describing it.

use quorate_cluster_config::{ClusterRight, Grant, GroupRight, TopicRight};

use super::acls::Resource;
use crate::session::operations::{
    ALL, ALTER, ALTER_CONFIGS, CREATE, DELETE, DESCRIBE, DESCRIBE_CONFIGS, IDEMPOTENT_WRITE, READ, WRITE,
};

/// The names of the operations, indexed by their codes.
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
const ON_TRANSACTIONS: Operations = &[WRITE, ALL];
/// Alter on the cluster maps to `admin`, because it lets users grant themselves any permission.
const ON_CLUSTER: [(ClusterRight, Operations); 2] =
    [(ClusterRight::Monitor, &[DESCRIBE, DESCRIBE_CONFIGS]), (ClusterRight::Admin, &[ALL, ALTER])];

/// The permission that an operation requires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RequiredPermission {
    /// This permission.
    Exactly(Grant),
    /// This permission or any other on the same resource.
    Any(Grant),
    /// No permission: every authenticated user may perform the operation.
    Nothing,
}

fn permission<T: Copy>(table: &[(T, Operations)], operation: i8) -> Option<T> {
    table.iter().find(|(_, operations)| operations.contains(&operation)).map(|(permission, _)| *permission)
}

fn operations<T: PartialEq>(table: &[(T, Operations)], wanted: &T) -> Operations {
    table.iter().find(|(permission, _)| permission == wanted).map_or(&[][..], |(_, operations)| *operations)
}

/// Returns the permission that an operation on a resource requires.
pub(super) fn allow(resource: Resource, operation: i8) -> Result<RequiredPermission, String> {
    let is_description = matches!(operation, DESCRIBE | DESCRIBE_CONFIGS);
    let (permission, what) = match resource {
        Resource::Topics(topics) if is_description => {
            return Ok(RequiredPermission::Any(Grant::Topics(TopicRight::Read, topics)));
        }
        Resource::Groups(groups) if is_description => {
            return Ok(RequiredPermission::Any(Grant::Groups(GroupRight::Read, groups)));
        }
        Resource::Transactions(ids) if is_description => return Ok(RequiredPermission::Any(Grant::transactions(ids))),
        Resource::Cluster if operation == IDEMPOTENT_WRITE => return Ok(RequiredPermission::Nothing),
        Resource::Topics(topics) => {
            (permission(&ON_TOPICS, operation).map(|permission| Grant::Topics(permission, topics)), "topics")
        }
        Resource::Groups(groups) => {
            (permission(&ON_GROUPS, operation).map(|permission| Grant::Groups(permission, groups)), "groups")
        }
        Resource::Transactions(ids) => {
            (ON_TRANSACTIONS.contains(&operation).then(|| Grant::transactions(ids)), "transactional ids")
        }
        Resource::Cluster => (permission(&ON_CLUSTER, operation).map(Grant::Cluster), "the cluster"),
    };
    permission.map(RequiredPermission::Exactly).ok_or_else(|| {
        let name = usize::try_from(operation).ok().and_then(|number| NAMES.get(number));
        format!("no permission on {what} corresponds to the operation {}", name.unwrap_or(&NAMES[0]))
    })
}

/// Returns the operations that map to a permission. It is listed as the first of them.
pub(super) fn of_permission(grant: &Grant) -> Operations {
    match grant {
        _ if grant.transactional_ids().is_some() => ON_TRANSACTIONS,
        Grant::Topics(permission, _) => operations(&ON_TOPICS, permission),
        Grant::Groups(permission, _) => operations(&ON_GROUPS, permission),
        Grant::Cluster(permission) => operations(&ON_CLUSTER, permission),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{NamePattern, TopicPattern};

    use super::*;

    #[test]
    fn operations_map_to_the_permission_that_includes_them() {
        let topics = || Resource::Topics(TopicPattern::parse("orders").unwrap());
        let groups = || Resource::Groups(NamePattern::parse("bill*").unwrap());
        for (resource, operation, permission) in [
            (topics(), READ, "read orders"),
            (topics(), WRITE, "write orders"),
            (topics(), CREATE, "manage orders"),
            (topics(), ALL, "manage orders"),
            (groups(), READ, "read group:bill*"),
            (groups(), DELETE, "manage group:bill*"),
            (Resource::Cluster, DESCRIBE, "monitor"),
            (Resource::Cluster, ALTER, "admin"),
        ] {
            let permission = Grant::parse(permission).unwrap();
            assert!(of_permission(&permission).contains(&operation), "{permission}");
            assert_eq!(allow(resource, operation), Ok(RequiredPermission::Exactly(permission)));
        }
        assert_eq!(allow(topics(), DESCRIBE), Ok(RequiredPermission::Any(Grant::parse("read orders").unwrap())));
        assert_eq!(allow(Resource::Cluster, IDEMPOTENT_WRITE), Ok(RequiredPermission::Nothing));
    }

    #[test]
    fn errors_name_the_unsupported_operation() {
        let groups = Resource::Groups(NamePattern::Any);
        for (resource, operation, part) in [
            (Resource::Cluster, 9, "the cluster corresponds to the operation ClusterAction"),
            (Resource::Cluster, CREATE, "Create"),
            (groups.clone(), WRITE, "groups corresponds to the operation Write"),
            (groups, 99, "Unknown"),
        ] {
            let error = allow(resource, operation).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }
}
