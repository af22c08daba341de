//! Matching of ACLs against the filters of DescribeAcls and DeleteAcls.
//!
//! A filter on an operation matches the permission that the operation maps to, so an ACL can be deleted with the same
//! arguments that created it.

use quorate_cluster_config::Name;
use quorate_kafka_protocol::messages::{DeleteAclsRequestFilter, DescribeAclsRequest};

use super::acls::{ALLOW, ANY, ANY_HOST, Acl, LITERAL, PREFIXED, RESOURCES, Resource, user};

/// The pattern type that selects all patterns that apply to a name.
const MATCH: i8 = 2;

/// A filter for ACLs.
#[derive(Debug)]
pub(super) struct Filter {
    resource_type: i8,
    pattern_type: i8,
    /// The resources that the name in the filter can refer to, or `None` for any name.
    named: Option<Vec<Resource>>,
    /// `None` for any user.
    user: Option<Name>,
    operation: i8,
}

impl Filter {
    /// Parses a filter received on a listener that may be bound to a stream. Returns `None` if no ACL can match.
    pub(super) fn new(stream: Option<&Name>, requested: &DeleteAclsRequestFilter) -> Option<Self> {
        let DeleteAclsRequestFilter { resource_type_filter: resource_type, pattern_type_filter: pattern_type, .. } =
            *requested;
        let is_allowed = [ANY, ALLOW].contains(&requested.permission_type);
        if !is_allowed || requested.host_filter.as_ref().is_some_and(|host| host != ANY_HOST) {
            return None;
        }
        let patterns = match pattern_type {
            ANY => &[LITERAL, PREFIXED][..],
            MATCH => &[LITERAL],
            _ => std::slice::from_ref(&pattern_type),
        };
        let resources = |name: &str| -> Vec<Resource> {
            let kinds = RESOURCES.iter().filter(|kind| [ANY, **kind].contains(&resource_type));
            let named = kinds.flat_map(|kind| patterns.iter().map(move |pattern| (*kind, *pattern)));
            named.filter_map(|(kind, pattern)| Resource::parse(stream, kind, pattern, name).ok()).collect()
        };
        let user = match &requested.principal_filter {
            Some(principal) => Some(user(principal).ok()?),
            None => None,
        };
        let named = requested.resource_name_filter.as_deref().map(resources);
        Some(Self { resource_type, pattern_type, named, user, operation: requested.operation })
    }

    pub(super) fn matches(&self, acl: &Acl) -> bool {
        let is_named = match &self.named {
            None => [ANY, MATCH, acl.pattern_type].contains(&self.pattern_type),
            Some(named) if self.pattern_type == MATCH => named.iter().any(|named| acl.resource.covers(named)),
            Some(named) => named.contains(&acl.resource),
        };
        is_named
            && [ANY, acl.resource_type].contains(&self.resource_type)
            && self.user.as_ref().is_none_or(|user| *user == acl.user)
            && (self.operation == ANY || acl.operations().contains(&self.operation))
    }
}

/// Returns the filter of a DescribeAcls request.
pub(super) fn from_describe_request(request: DescribeAclsRequest) -> DeleteAclsRequestFilter {
    let DescribeAclsRequest {
        resource_type_filter,
        resource_name_filter,
        pattern_type_filter,
        principal_filter,
        host_filter,
        operation,
        permission_type,
    } = request;
    DeleteAclsRequestFilter {
        resource_type_filter,
        resource_name_filter,
        pattern_type_filter,
        principal_filter,
        host_filter,
        operation,
        permission_type,
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::Grant;
    use quorate_metadata::{MetadataState, Row, UserRow};

    use super::*;

    const TOPIC: i8 = 2;
    const READ: i8 = 3;
    const CREATE: i8 = 5;
    const DESCRIBE: i8 = 8;

    /// Returns the matching permissions with their users. The unmodified filter matches all of them.
    fn found(change: impl FnOnce(&mut DeleteAclsRequestFilter)) -> Vec<String> {
        let mut state = MetadataState::default();
        for (name, permissions) in [
            ("anna", &["manage orders", "read orders", "read or*", "read shop/orders", "admin"][..]),
            ("anonymous", &["read public"]),
            ("bob", &["read */*", "read group:orders"]),
        ] {
            let grants = permissions.iter().map(|permission| Grant::parse(permission).unwrap()).collect();
            state.load(vec![Row::User(UserRow { name: Name::parse(name).unwrap(), grants, credentials: Vec::new() })]);
        }
        let mut requested = DeleteAclsRequestFilter {
            resource_type_filter: ANY,
            pattern_type_filter: ANY,
            operation: ANY,
            permission_type: ANY,
            ..DeleteAclsRequestFilter::default()
        };
        change(&mut requested);
        let Some(filter) = Filter::new(None, &requested) else { return Vec::new() };
        let matching = Acl::all(None, &state).into_iter().filter(|acl| filter.matches(acl));
        matching.map(|acl| format!("{} {}", acl.user, acl.grant)).collect()
    }

    fn name(filter: &mut DeleteAclsRequestFilter, pattern_type: i8, name: &str) {
        filter.resource_type_filter = TOPIC;
        filter.pattern_type_filter = pattern_type;
        filter.resource_name_filter = Some(name.to_owned());
    }

    #[test]
    fn a_name_is_matched_according_to_the_pattern_type() {
        assert_eq!(found(|_| {}).len(), 8);
        assert_eq!(found(|filter| name(filter, LITERAL, "orders")), ["anna manage orders", "anna read orders"]);
        assert_eq!(found(|filter| name(filter, PREFIXED, "or")), ["anna read or*"]);
        assert_eq!(found(|filter| name(filter, ANY, "or")), ["anna read or*"]);
        let all = ["anna manage orders", "anna read orders", "anna read or*", "bob read */*"];
        assert_eq!(found(|filter| name(filter, MATCH, "orders")), all);
        assert_eq!(found(|filter| name(filter, LITERAL, "*")), ["bob read */*"]);
        assert!(found(|filter| name(filter, LITERAL, "no name")).is_empty());
        let of_any_kind = found(|filter| filter.resource_name_filter = Some("orders".to_owned()));
        assert_eq!(of_any_kind, ["anna manage orders", "anna read orders", "bob read group:orders"]);
        assert_eq!(found(|filter| filter.pattern_type_filter = PREFIXED), ["anna read or*"]);
    }

    #[test]
    fn an_operation_matches_the_permission_that_it_maps_to() {
        let on_orders = |operation| {
            found(|filter| {
                name(filter, LITERAL, "orders");
                filter.operation = operation;
            })
        };
        assert_eq!(on_orders(CREATE), ["anna manage orders"]);
        assert_eq!(on_orders(READ), ["anna read orders"]);
        assert!(on_orders(DESCRIBE).is_empty(), "other permissions allow it, and they are kept");
    }

    #[test]
    fn filters_match_principals_but_never_deny_or_a_specific_host() {
        let of = |principal: &str| found(|filter| filter.principal_filter = Some(principal.to_owned()));
        assert_eq!(of("User:bob"), ["bob read */*", "bob read group:orders"]);
        assert_eq!((of("User:*"), of("User:carl")), (vec!["anonymous read public".to_owned()], Vec::new()));
        assert!(found(|filter| filter.permission_type = 2).is_empty());
        assert!(found(|filter| filter.host_filter = Some("10.0.0.1".to_owned())).is_empty());
        assert_eq!(found(|filter| filter.host_filter = Some("*".to_owned())).len(), 8);
    }
}
