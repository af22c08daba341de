//! Permissions represented as Kafka ACLs: principals, and resource patterns for topics, groups, transactional ids and
//! the cluster.
//!
//! Operations are mapped in `acl_operations`, and each ACL API has its own module.

use quorate_cluster_config::{ANONYMOUS, Grant, Name, NamePattern, TopicPattern, TransactionalId};
use quorate_metadata::MetadataState;

use super::acl_operations;

/// The filter value that matches any resource type, pattern type, operation or permission type.
pub(super) const ANY: i8 = 1;

/// Resource types.
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
/// The resource types that have permissions.
pub(super) const RESOURCES: [i8; 4] = [TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID];
/// The resource name of the cluster.
const CLUSTER_NAME: &str = "kafka-cluster";

/// Pattern types: an exact name, or a name prefix.
pub(super) const LITERAL: i8 = 3;
pub(super) const PREFIXED: i8 = 4;

pub(super) const ALLOW: i8 = 3;
/// The only supported host: permissions apply from any address.
pub(super) const ANY_HOST: &str = "*";

/// The resource that a permission applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    Topics(TopicPattern),
    Groups(NamePattern),
    Transactions(NamePattern),
    Cluster,
}

/// A user's permission as an ACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Acl {
    pub(super) user: Name,
    pub(super) grant: Grant,
    pub(super) resource: Resource,
    pub(super) resource_type: i8,
    pub(super) pattern_type: i8,
    pub(super) resource_name: String,
}

impl Resource {
    /// Parses a resource pattern received on a listener that may be bound to a stream.
    pub(super) fn parse(
        stream: Option<&Name>,
        resource_type: i8,
        pattern_type: i8,
        name: &str,
    ) -> Result<Self, String> {
        let text = match pattern_type {
            LITERAL | PREFIXED if resource_type == GROUP => return free_form(pattern_type, name).map(Self::Groups),
            LITERAL | PREFIXED if resource_type == TRANSACTIONAL_ID => {
                TransactionalId::parse(name).map_err(|error| error.to_string())?;
                return free_form(pattern_type, name).map(Self::Transactions);
            }
            LITERAL => name.to_owned(),
            PREFIXED if name.is_empty() || name.contains('*') => {
                return Err(format!(
                    "{name:?} is not a valid prefix: use letters, digits, dots, dashes and underscores"
                ));
            }
            PREFIXED => format!("{name}*"),
            _ => return Err("the pattern type of an ACL must be LITERAL or PREFIXED".to_owned()),
        };
        let pattern = |text: &str| NamePattern::parse(text).map_err(|error| error.to_string());
        match (resource_type, stream) {
            (TOPIC, Some(stream)) => {
                Ok(Self::Topics(TopicPattern { stream: NamePattern::Exactly(stream.clone()), topic: pattern(&text)? }))
            }
            // All topics that are visible on this listener, in any stream.
            (TOPIC, None) if text == "*" => {
                Ok(Self::Topics(TopicPattern { stream: NamePattern::Any, topic: NamePattern::Any }))
            }
            (TOPIC, None) => TopicPattern::parse(&text).map(Self::Topics).map_err(|error| error.to_string()),
            (CLUSTER, _) if text == CLUSTER_NAME => Ok(Self::Cluster),
            (CLUSTER, _) => Err(format!("the cluster resource must be named {CLUSTER_NAME}, not {name:?}")),
            (other, _) => {
                let what = match other {
                    6 => "delegation tokens",
                    7 => "users",
                    _ => "this resource type",
                };
                Err(format!(
                    "ACLs are not supported on {what}, only on topics, groups, transactional ids and the cluster"
                ))
            }
        }
    }

    /// Returns true if this pattern matches everything that `other` matches.
    pub(super) fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Topics(topics), Self::Topics(others)) => topics.covers(others),
            (Self::Groups(names), Self::Groups(others)) | (Self::Transactions(names), Self::Transactions(others)) => {
                names.covers(others)
            }
            _ => self == other,
        }
    }

    /// Returns the resource type, pattern type and name as shown on a listener, or `None` if the resource is not
    /// visible there.
    fn to_kafka(&self, stream: Option<&Name>) -> Option<(i8, i8, String)> {
        let (resource_type, (pattern_type, name)) = match self {
            Self::Topics(topics) => (TOPIC, shown_topics(stream, topics)?),
            // Kafka cannot express a permission on only the group `*`: it would read as one on all groups.
            Self::Groups(NamePattern::Exactly(name)) | Self::Transactions(NamePattern::Exactly(name))
                if name.as_str() == "*" =>
            {
                return None;
            }
            Self::Groups(groups) => (GROUP, shown_names(groups)),
            Self::Transactions(ids) => (TRANSACTIONAL_ID, shown_names(ids)),
            Self::Cluster => (CLUSTER, (LITERAL, CLUSTER_NAME.to_owned())),
        };
        Some((resource_type, pattern_type, name))
    }
}

/// Parses a pattern of groups or transactional ids. As in Kafka, `*` is a wildcard only as the whole name of a literal
/// pattern.
fn free_form(pattern_type: i8, name: &str) -> Result<NamePattern, String> {
    let group = Name::parse_group(name).map_err(|error| error.to_string())?;
    Ok(match pattern_type {
        PREFIXED => NamePattern::Prefix(name.to_owned()),
        _ if name == "*" => NamePattern::Any,
        _ => NamePattern::Exactly(group),
    })
}

fn shown_names(names: &NamePattern) -> (i8, String) {
    match names {
        NamePattern::Prefix(prefix) => (PREFIXED, prefix.clone()),
        NamePattern::Exactly(name) => (LITERAL, name.as_str().to_owned()),
        NamePattern::Any => (LITERAL, "*".to_owned()),
    }
}

fn shown_topics(bound: Option<&Name>, topics: &TopicPattern) -> Option<(i8, String)> {
    match (&topics.stream, &topics.topic, bound) {
        (NamePattern::Exactly(stream), topics, Some(bound)) => (stream == bound).then(|| shown_names(topics)),
        (_, _, Some(_)) => None,
        (NamePattern::Any, NamePattern::Any, None) => Some((LITERAL, "*".to_owned())),
        (NamePattern::Exactly(_), NamePattern::Prefix(_) | NamePattern::Any, None) => {
            Some((PREFIXED, topics.to_string().trim_end_matches('*').to_owned()))
        }
        // Patterns that Kafka cannot express use the syntax of `quorate grant`.
        _ => Some((LITERAL, topics.to_string())),
    }
}

impl Acl {
    /// Returns all permissions that can be expressed on a listener.
    pub(super) fn all(stream: Option<&Name>, state: &MetadataState) -> Vec<Self> {
        let unchanged = state.unchanged_anonymous();
        let rows = state.users().chain(&unchanged);
        let permissions = rows.flat_map(|row| row.grants.iter().map(move |grant| (row.name.clone(), grant.clone())));
        permissions.filter_map(|(user, grant)| Self::new(stream, user, grant)).collect()
    }

    fn new(stream: Option<&Name>, user: Name, grant: Grant) -> Option<Self> {
        let resource = match (grant.transactional_ids(), &grant) {
            (Some(ids), _) => Resource::Transactions(ids.clone()),
            (None, Grant::Topics(_, topics)) => {
                Resource::Topics(grant.appended_topics().unwrap_or_else(|| topics.clone()))
            }
            (None, Grant::Groups(_, groups)) => Resource::Groups(groups.clone()),
            (None, Grant::Cluster(_)) => Resource::Cluster,
        };
        let (resource_type, pattern_type, resource_name) = resource.to_kafka(stream)?;
        Some(Self { user, grant, resource, resource_type, pattern_type, resource_name })
    }

    /// Returns the operations that map to the permission. It is listed as the first of them.
    pub(super) fn operations(&self) -> &'static [i8] {
        acl_operations::of_permission(&self.grant)
    }

    /// Returns the Kafka principal. The topic and group permissions of `anonymous` apply to all users, but its cluster
    /// permissions apply only to unauthenticated clients.
    pub(super) fn principal(&self) -> String {
        match (self.user.as_str(), &self.resource) {
            (ANONYMOUS, Resource::Cluster) => "User:ANONYMOUS".to_owned(),
            (ANONYMOUS, _) => "User:*".to_owned(),
            (user, _) => format!("User:{user}"),
        }
    }
}

/// Returns the user that a Kafka principal refers to.
pub(super) fn user(principal: &str) -> Result<Name, String> {
    let name = match principal.split_once(':') {
        Some(("User", "*" | "ANONYMOUS")) => ANONYMOUS,
        Some(("User", name)) => name,
        _ => return Err(format!("{principal:?} is not a valid principal: use User:NAME")),
    };
    Name::parse(name).map_err(|error| format!("invalid principal: {error}"))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::security::acl_operations::{RequiredPermission, allow};

    fn acl(stream: Option<&Name>, permission: &str) -> Option<Acl> {
        Acl::new(stream, user("User:anna").unwrap(), Grant::parse(permission).unwrap())
    }

    #[test]
    fn listed_acls_round_trip_to_the_same_permission() {
        let shop = Name::parse("shop").unwrap();
        for permission in [
            "read orders",
            "write default/or*",
            "manage default/*",
            "read shop/orders",
            "write shop/or*",
            "manage shop/*",
            "read */*",
            "write */orders",
            "read sh*/or*",
            "read group:billing",
            "manage group:bill*",
            "manage group:*",
            "read group:shop::a b/$c",
            r"read group:bill\*",
            r"read group:\*\\\u{a}*",
            "write transaction:pay ments",
            "write transaction:pay*",
            "write transaction:*",
            "monitor",
            "admin",
        ] {
            for stream in [None, Some(&shop)] {
                let Some(acl) = acl(stream, permission) else {
                    assert!(stream.is_some() && !permission.contains(" shop/"), "{permission}");
                    continue;
                };
                let again = Resource::parse(stream, acl.resource_type, acl.pattern_type, &acl.resource_name).unwrap();
                assert_eq!(again, acl.resource, "{permission}");
                assert_eq!(
                    allow(again, acl.operations()[0]),
                    Ok(RequiredPermission::Exactly(acl.grant)),
                    "{permission}"
                );
            }
        }
    }

    #[test]
    fn a_star_in_a_group_name_is_not_a_wildcard() {
        let covers = |pattern_type, pattern, name| {
            let group = Resource::Groups(NamePattern::Exactly(Name::parse_group(name).unwrap()));
            Resource::parse(None, GROUP, pattern_type, pattern).unwrap().covers(&group)
        };
        assert!(covers(LITERAL, "bill*", "bill*") && !covers(LITERAL, "bill*", "billing"));
        assert!(covers(PREFIXED, "*", "*a") && !covers(PREFIXED, "*", "a"));
        assert!(covers(LITERAL, "*", "a"));
        assert_eq!(acl(None, r"read group:\*"), None);
    }

    #[test]
    fn topic_patterns_use_the_names_of_the_listener() {
        let shop = Name::parse("shop").unwrap();
        for (stream, permission, pattern_type, name) in [
            (None, "read orders", LITERAL, "orders"),
            (None, "read or*", PREFIXED, "or"),
            (None, "read shop/*", PREFIXED, "shop/"),
            (None, "read */*", LITERAL, "*"),
            (Some(&shop), "read shop/orders", LITERAL, "orders"),
            (Some(&shop), "read shop/or*", PREFIXED, "or"),
            (Some(&shop), "read shop/*", LITERAL, "*"),
        ] {
            let acl = acl(stream, permission).unwrap();
            assert_eq!((acl.pattern_type, acl.resource_name.as_str()), (pattern_type, name), "{permission}");
        }
        assert_eq!((acl(Some(&shop), "read orders"), acl(Some(&shop), "read */*")), (None, None));
    }

    #[test]
    fn unsupported_acls_are_rejected_with_a_reason() {
        for (resource_type, pattern_type, name, part) in [
            (TRANSACTIONAL_ID, LITERAL, "", "1 to 249 bytes"),
            (6, LITERAL, "token", "delegation tokens"),
            (TOPIC, PREFIXED, "or*", "not a valid prefix"),
            (TOPIC, PREFIXED, "", "not a valid prefix"),
            (TOPIC, ANY, "orders", "LITERAL"),
            (TOPIC, LITERAL, "a/b/c", "STREAM/TOPIC"),
            (CLUSTER, LITERAL, "mine", CLUSTER_NAME),
        ] {
            let error = Resource::parse(None, resource_type, pattern_type, name).unwrap_err();
            assert!(error.contains(part), "{resource_type} {name}: {error}");
        }
        for principal in ["anna", "Group:staff", "User:anna/ci", "User:CN=anna"] {
            assert!(user(principal).is_err(), "{principal}");
        }
        assert_eq!(user("User:*"), user("User:ANONYMOUS"));
    }
}
