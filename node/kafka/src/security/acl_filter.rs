//! Which ACLs a filter means.
//!
//! A filter for an operation means the right that stands for it. So what was allowed can be taken back with the same words.

use quorate_cluster_config::Name;
use quorate_kafka_protocol::messages::{DeleteAclsRequestFilter, DescribeAclsRequest};

use super::acls::{ALLOW, ANY, ANY_HOST, Acl, LITERAL, PREFIXED, RESOURCES, Resource, user};

/// All patterns that hold for a name.
const MATCH: i8 = 2;

/// A filter for ACLs.
#[derive(Debug)]
pub(super) struct Filter {
    resource_type: i8,
    pattern_type: i8,
    /// What its name may stand for; `None` for any name.
    named: Option<Vec<Resource>>,
    /// `None` for any user.
    user: Option<Name>,
    operation: i8,
}

impl Filter {
    /// The filter of a client at a listener, which may be bound to a stream. `None` if there is nothing that fits.
    pub(super) fn new(stream: Option<&Name>, asked: &DeleteAclsRequestFilter) -> Option<Self> {
        let DeleteAclsRequestFilter { resource_type_filter: resource_type, pattern_type_filter: pattern_type, .. } =
            *asked;
        let is_allowed = [ANY, ALLOW].contains(&asked.permission_type);
        if !is_allowed || asked.host_filter.as_ref().is_some_and(|host| host != ANY_HOST) {
            return None;
        }
        let patterns = match pattern_type {
            ANY => &[LITERAL, PREFIXED][..],
            MATCH => &[LITERAL],
            _ => std::slice::from_ref(&pattern_type),
        };
        let meant = |name: &str| -> Vec<Resource> {
            let kinds = RESOURCES.iter().filter(|kind| [ANY, **kind].contains(&resource_type));
            let named = kinds.flat_map(|kind| patterns.iter().map(move |pattern| (*kind, *pattern)));
            named.filter_map(|(kind, pattern)| Resource::parse(stream, kind, pattern, name).ok()).collect()
        };
        let user = match &asked.principal_filter {
            Some(principal) => Some(user(principal).ok()?),
            None => None,
        };
        let named = asked.resource_name_filter.as_deref().map(meant);
        Some(Self { resource_type, pattern_type, named, user, operation: asked.operation })
    }

    pub(super) fn fits(&self, acl: &Acl) -> bool {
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

/// The filter in a question for ACLs.
pub(super) fn of_description(request: DescribeAclsRequest) -> DeleteAclsRequestFilter {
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

    /// The rights that fit, with their users. A filter without changes means all of them.
    fn found(change: impl FnOnce(&mut DeleteAclsRequestFilter)) -> Vec<String> {
        let mut state = MetadataState::default();
        for (name, rights) in [
            ("anna", &["manage orders", "read orders", "read or*", "read shop/orders", "admin"][..]),
            ("anonymous", &["read public"]),
            ("bob", &["read */*", "read group:orders"]),
        ] {
            let grants = rights.iter().map(|right| Grant::parse(right).unwrap()).collect();
            state.load(vec![Row::User(UserRow { name: Name::parse(name).unwrap(), grants, credentials: Vec::new() })]);
        }
        let mut asked = DeleteAclsRequestFilter {
            resource_type_filter: ANY,
            pattern_type_filter: ANY,
            operation: ANY,
            permission_type: ANY,
            ..DeleteAclsRequestFilter::default()
        };
        change(&mut asked);
        let Some(filter) = Filter::new(None, &asked) else { return Vec::new() };
        let fitting = Acl::all(None, &state).into_iter().filter(|acl| filter.fits(acl));
        fitting.map(|acl| format!("{} {}", acl.user, acl.grant)).collect()
    }

    fn name(filter: &mut DeleteAclsRequestFilter, pattern_type: i8, name: &str) {
        (filter.resource_type_filter, filter.pattern_type_filter) = (TOPIC, pattern_type);
        filter.resource_name_filter = Some(name.to_owned());
    }

    #[test]
    fn a_name_means_itself_or_a_prefix_or_all_that_hold_for_it() {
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
    fn an_operation_means_the_right_that_stands_for_it() {
        let on_orders = |operation| {
            found(|filter| {
                name(filter, LITERAL, "orders");
                filter.operation = operation;
            })
        };
        assert_eq!(on_orders(CREATE), ["anna manage orders"]);
        assert_eq!(on_orders(READ), ["anna read orders"]);
        assert!(on_orders(DESCRIBE).is_empty(), "it is allowed by other rights, which stay");
    }

    #[test]
    fn users_are_found_by_their_names_and_nobody_is_denied_anything() {
        let of = |principal: &str| found(|filter| filter.principal_filter = Some(principal.to_owned()));
        assert_eq!(of("User:bob"), ["bob read */*", "bob read group:orders"]);
        assert_eq!((of("User:*"), of("User:carl")), (vec!["anonymous read public".to_owned()], Vec::new()));
        assert!(found(|filter| filter.permission_type = 2).is_empty());
        assert!(found(|filter| filter.host_filter = Some("10.0.0.1".to_owned())).is_empty());
        assert_eq!(found(|filter| filter.host_filter = Some("*".to_owned())).len(), 8);
    }
}
