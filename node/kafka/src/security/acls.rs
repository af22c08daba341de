//! Rights as Kafka's ACLs: their users, and the topics, groups and the cluster that they are on, in Kafka's words.
//!
//! Not here: which right an operation takes (`acl_operations`), and the requests about ACLs.

use quorate_cluster_config::{ANONYMOUS, Grant, Name, NamePattern, TopicPattern};
use quorate_metadata::MetadataState;

use super::acl_operations;

/// Any resource, pattern, operation or permission, in filters.
pub(super) const ANY: i8 = 1;

/// Kinds of resources.
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
/// The kinds that rights are on.
pub(super) const RESOURCES: [i8; 3] = [TOPIC, GROUP, CLUSTER];
/// The name of the cluster as a resource.
const CLUSTER_NAME: &str = "kafka-cluster";

/// The name of a resource means this one only, or all that begin so.
pub(super) const LITERAL: i8 = 3;
pub(super) const PREFIXED: i8 = 4;

pub(super) const ALLOW: i8 = 3;
/// Users may come from any address.
pub(super) const ANY_HOST: &str = "*";

/// What a right is on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    Topics(TopicPattern),
    Groups(NamePattern),
    Cluster,
}

/// A right of a user as an ACL.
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
    /// The resource that a client names at a listener, which may be bound to a stream.
    pub(super) fn parse(
        stream: Option<&Name>,
        resource_type: i8,
        pattern_type: i8,
        name: &str,
    ) -> Result<Self, String> {
        let text = match pattern_type {
            LITERAL => name.to_owned(),
            PREFIXED if name.is_empty() || name.contains('*') => {
                return Err(format!("{name:?} is no prefix: names have letters, digits, dots, dashes and underscores"));
            }
            PREFIXED => format!("{name}*"),
            _ => return Err("an ACL is on one name (LITERAL) or on those with a prefix (PREFIXED)".to_owned()),
        };
        let pattern = |text: &str| NamePattern::parse(text).map_err(|error| error.to_string());
        match (resource_type, stream) {
            (TOPIC, Some(stream)) => {
                Ok(Self::Topics(TopicPattern { stream: NamePattern::Exactly(stream.clone()), topic: pattern(&text)? }))
            }
            // All that clients see here, whatever their stream.
            (TOPIC, None) if text == "*" => {
                Ok(Self::Topics(TopicPattern { stream: NamePattern::Any, topic: NamePattern::Any }))
            }
            (TOPIC, None) => TopicPattern::parse(&text).map(Self::Topics).map_err(|error| error.to_string()),
            (GROUP, _) => pattern(&text).map(Self::Groups),
            (CLUSTER, _) if text == CLUSTER_NAME => Ok(Self::Cluster),
            (CLUSTER, _) => Err(format!("the cluster is called {CLUSTER_NAME} in ACLs, not {name:?}")),
            (other, _) => {
                let what = match other {
                    5 => "transactional ids",
                    6 => "delegation tokens",
                    7 => "users",
                    _ => "such resources",
                };
                Err(format!("there are no rights on {what}, only on topics, groups and the cluster"))
            }
        }
    }

    /// Whether all that another one means belongs to it.
    pub(super) fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Topics(topics), Self::Topics(others)) => topics.covers(others),
            (Self::Groups(groups), Self::Groups(others)) => groups.covers(others),
            _ => self == other,
        }
    }

    /// What clients call it at a listener: its kind, the kind of pattern, and the name. `None` if they see nothing of it there.
    fn shown(&self, stream: Option<&Name>) -> Option<(i8, i8, String)> {
        let (resource_type, (pattern_type, name)) = match self {
            Self::Topics(topics) => (TOPIC, shown_topics(stream, topics)?),
            Self::Groups(groups) => (GROUP, shown_names(groups)),
            Self::Cluster => (CLUSTER, (LITERAL, CLUSTER_NAME.to_owned())),
        };
        Some((resource_type, pattern_type, name))
    }
}

fn shown_names(names: &NamePattern) -> (i8, String) {
    match names {
        NamePattern::Prefix(prefix) => (PREFIXED, prefix.clone()),
        NamePattern::Exactly(_) | NamePattern::Any => (LITERAL, names.to_string()),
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
        // What Kafka has no pattern for is written as in `quorate grant`.
        _ => Some((LITERAL, topics.to_string())),
    }
}

impl Acl {
    /// All rights that clients of a listener can name.
    pub(super) fn all(stream: Option<&Name>, state: &MetadataState) -> Vec<Self> {
        let unchanged = state.unchanged_anonymous();
        let rows = state.users().chain(&unchanged);
        let rights = rows.flat_map(|row| row.grants.iter().map(move |grant| (row.name.clone(), grant.clone())));
        rights.filter_map(|(user, grant)| Self::new(stream, user, grant)).collect()
    }

    fn new(stream: Option<&Name>, user: Name, grant: Grant) -> Option<Self> {
        let resource = match &grant {
            Grant::Topics(_, topics) => Resource::Topics(topics.clone()),
            Grant::Groups(_, groups) => Resource::Groups(groups.clone()),
            Grant::Cluster(_) => Resource::Cluster,
        };
        let (resource_type, pattern_type, resource_name) = resource.shown(stream)?;
        Some(Self { user, grant, resource, resource_type, pattern_type, resource_name })
    }

    /// The operations that the right stands for. It is listed with the first of them.
    pub(super) fn operations(&self) -> &'static [i8] {
        acl_operations::of_right(&self.grant)
    }

    /// The user in Kafka's words. Everybody has the rights of `anonymous` on topics and groups, but only who has not logged in those on
    /// the cluster.
    pub(super) fn principal(&self) -> String {
        match (self.user.as_str(), &self.resource) {
            (ANONYMOUS, Resource::Cluster) => "User:ANONYMOUS".to_owned(),
            (ANONYMOUS, _) => "User:*".to_owned(),
            (user, _) => format!("User:{user}"),
        }
    }
}

/// The user that a client means.
pub(super) fn user(principal: &str) -> Result<Name, String> {
    let name = match principal.split_once(':') {
        Some(("User", "*" | "ANONYMOUS")) => ANONYMOUS,
        Some(("User", name)) => name,
        _ => return Err(format!("{principal:?} is no user: write User:NAME")),
    };
    Name::parse(name).map_err(|error| format!("there is no such user, {error}"))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::security::acl_operations::{Wanted, allow};

    fn acl(stream: Option<&Name>, right: &str) -> Option<Acl> {
        Acl::new(stream, user("User:anna").unwrap(), Grant::parse(right).unwrap())
    }

    #[test]
    fn what_is_listed_can_be_created_and_is_the_same_right() {
        let shop = Name::parse("shop").unwrap();
        for right in [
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
            "monitor",
            "admin",
        ] {
            for stream in [None, Some(&shop)] {
                let Some(acl) = acl(stream, right) else {
                    assert!(stream.is_some() && !right.contains(" shop/"), "{right}");
                    continue;
                };
                let again = Resource::parse(stream, acl.resource_type, acl.pattern_type, &acl.resource_name).unwrap();
                assert_eq!(again, acl.resource, "{right}");
                assert_eq!(allow(again, acl.operations()[0]), Ok(Wanted::Right(acl.grant)), "{right}");
            }
        }
    }

    #[test]
    fn topics_have_the_names_that_clients_know_them_by() {
        let shop = Name::parse("shop").unwrap();
        for (stream, right, pattern_type, name) in [
            (None, "read orders", LITERAL, "orders"),
            (None, "read or*", PREFIXED, "or"),
            (None, "read shop/*", PREFIXED, "shop/"),
            (None, "read */*", LITERAL, "*"),
            (Some(&shop), "read shop/orders", LITERAL, "orders"),
            (Some(&shop), "read shop/or*", PREFIXED, "or"),
            (Some(&shop), "read shop/*", LITERAL, "*"),
        ] {
            let acl = acl(stream, right).unwrap();
            assert_eq!((acl.pattern_type, acl.resource_name.as_str()), (pattern_type, name), "{right}");
        }
        assert_eq!((acl(Some(&shop), "read orders"), acl(Some(&shop), "read */*")), (None, None));
    }

    #[test]
    fn what_has_no_counterpart_is_refused_with_the_reason() {
        for (resource_type, pattern_type, name, part) in [
            (5, LITERAL, "payments", "transactional ids"),
            (6, LITERAL, "token", "delegation tokens"),
            (TOPIC, PREFIXED, "or*", "no prefix"),
            (TOPIC, PREFIXED, "", "no prefix"),
            (TOPIC, ANY, "orders", "LITERAL"),
            (TOPIC, LITERAL, "a/b/c", "STREAM/TOPIC"),
            (CLUSTER, LITERAL, "mine", CLUSTER_NAME),
        ] {
            let refused = Resource::parse(None, resource_type, pattern_type, name).unwrap_err();
            assert!(refused.contains(part), "{resource_type} {name}: {refused}");
        }
        for principal in ["anna", "Group:staff", "User:anna/ci", "User:CN=anna"] {
            assert!(user(principal).is_err(), "{principal}");
        }
        assert_eq!(user("User:*"), user("User:ANONYMOUS"));
    }
}
