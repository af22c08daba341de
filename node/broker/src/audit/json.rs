//! The format of an audit record in the topic: one JSON object. All fields are always present, and their names are
//! stable.

use quorate_cluster_config::moment;
use quorate_metadata::{AuditOutcome, AuditRecord, Identity};
use serde::Serialize;

#[derive(Debug, Serialize)]
struct JsonRecord<'a> {
    id: String,
    time: String,
    node: u64,
    address: Option<&'a str>,
    user: Option<&'a str>,
    credential: Option<&'a str>,
    action: &'a str,
    resource: &'a str,
    outcome: &'static str,
    detail: &'a str,
    count: u64,
}

/// Encodes the value of the record in the topic.
pub(super) fn json(record: &AuditRecord) -> Result<Vec<u8>, serde_json::Error> {
    let (user, credential) = match &record.by {
        Some(Identity::User(login)) => (Some(login.user.as_str()), Some(login.credential.as_str())),
        Some(Identity::Certified(user)) => (Some(user.as_str()), None),
        Some(Identity::Anonymous) => (Some(quorate_cluster_config::ANONYMOUS), None),
        Some(Identity::Owner) | None => (None, None),
    };
    serde_json::to_vec(&JsonRecord {
        id: format!("{:032x}", record.id),
        time: moment::format(record.at_ms),
        node: record.node.0,
        address: Some(record.address.as_str()).filter(|address| !address.is_empty()),
        user,
        credential,
        action: &record.action,
        resource: &record.resource,
        outcome: match record.outcome {
            AuditOutcome::Done => "done",
            AuditOutcome::Refused => "refused",
            AuditOutcome::Unknown => "unknown",
        },
        detail: &record.detail,
        count: record.count,
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{LoginName, NodeId};

    use super::*;

    #[test]
    fn field_names_are_stable() {
        let login = LoginName::parse("anna/ci").unwrap();
        let record = AuditRecord {
            id: 255,
            at_ms: 1_767_225_600_007,
            node: NodeId(3),
            by: Some(Identity::User(login)),
            address: "10.0.0.1".to_owned(),
            action: "topic.create".to_owned(),
            resource: "topic:shop/\"orders\"".to_owned(),
            detail: "partitions=3".to_owned(),
            outcome: AuditOutcome::Done,
            count: 1,
        };
        let text = |record: &AuditRecord| String::from_utf8(json(record).unwrap()).unwrap();
        assert_eq!(
            text(&record),
            concat!(
                r#"{"id":"000000000000000000000000000000ff","time":"2026-01-01T00:00:00.007Z","node":3,"#,
                r#""address":"10.0.0.1","user":"anna","credential":"ci","action":"topic.create","#,
                r#""resource":"topic:shop/\"orders\"","outcome":"done","detail":"partitions=3","count":1}"#
            )
        );
        let unauthenticated = AuditRecord { by: None, address: String::new(), ..record };
        assert!(text(&unauthenticated).contains(r#""address":null,"user":null,"credential":null,"#));
    }
}
