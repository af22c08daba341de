//! What clients can change of the cluster's own topics: the replication factor, and how much is kept of the audit.
//!
//! Nobody can switch the audit off, delete it or write to it. How much is kept is for administrators to say, within bounds, so that what
//! one of them does stays for others to see.

use quorate_cluster_config::{
    TopicName,
    limits::{AUDIT_RETENTION_BYTES_MIN, AUDIT_RETENTION_TIME_MIN},
};
use quorate_protocol::{AlterTopicRequest, ApiError, ErrorCode};

use crate::errors;

/// Checks a change of one of the cluster's own topics.
pub(super) fn check(request: &AlterTopicRequest, is_admin: bool) -> Result<(), ApiError> {
    let AlterTopicRequest { name, partitions, retention_time, retention_bytes, .. } = request;
    let changes_retention = retention_time.is_some() || retention_bytes.is_some();
    if partitions.is_some() || changes_retention && *name != TopicName::audit() {
        return Err(errors::system_topic(name));
    }
    if changes_retention && !is_admin {
        let message = "only administrators say how much is kept of the audit";
        return Err(ApiError::new(ErrorCode::NotAuthorized, message));
    }
    let is_short = retention_time.flatten().is_some_and(|time| time < AUDIT_RETENTION_TIME_MIN);
    let is_small = retention_bytes.flatten().is_some_and(|bytes| bytes < AUDIT_RETENTION_BYTES_MIN);
    if is_short || is_small {
        let message = format!(
            "at least {} h and {} MiB are kept of the audit, so that nobody can hide what he has done; set more",
            AUDIT_RETENTION_TIME_MIN.as_secs() / 3_600,
            AUDIT_RETENTION_BYTES_MIN >> 20
        );
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_cluster_config::TopicId;

    use super::*;

    /// The code of the refusal.
    fn refused(name: TopicName, change: impl FnOnce(&mut AlterTopicRequest), is_admin: bool) -> Option<ErrorCode> {
        let mut request = AlterTopicRequest {
            id: TopicId(1),
            name,
            partitions: None,
            replication_factor: Some(3),
            retention_time: None,
            retention_bytes: None,
        };
        change(&mut request);
        check(&request, is_admin).err().map(|error| error.code)
    }

    #[test]
    fn administrators_say_how_much_is_kept_of_the_audit_and_nothing_else_can_be_changed() {
        let (audit, groups) = (TopicName::audit, TopicName::consumer_groups);
        let keep = |days: u64| {
            move |request: &mut AlterTopicRequest| {
                request.retention_time = Some(Some(Duration::from_secs(days * 24 * 60 * 60)));
            }
        };
        assert_eq!(refused(audit(), |_| {}, false), None);
        assert_eq!(refused(groups(), |_| {}, false), None);
        assert_eq!(refused(audit(), keep(30), true), None);
        assert_eq!(refused(audit(), |request| request.retention_bytes = Some(None), true), None);
        assert_eq!(refused(audit(), keep(30), false), Some(ErrorCode::NotAuthorized));
        for refused in [
            refused(audit(), keep(0), true),
            refused(audit(), |request| request.retention_bytes = Some(Some(1 << 20)), true),
            refused(audit(), |request| request.partitions = Some(2), true),
            refused(groups(), keep(30), true),
        ] {
            assert_eq!(refused, Some(ErrorCode::InvalidRequest));
        }
    }
}
