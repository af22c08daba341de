//! The changes that clients can make to system topics: the replication factor, and the retention of the audit log.
//!
//! No client can disable, delete or write to the audit log. Administrators set its retention, subject to a minimum, so
//! that one administrator's actions remain visible to the others.

use quorate_cluster_config::{
    TopicName,
    limits::{AUDIT_RETENTION_BYTES_MIN, AUDIT_RETENTION_TIME_MIN},
};
use quorate_metadata::TopicAlteration;
use quorate_protocol::{ApiError, ErrorCode};

use crate::errors;

/// Validates a change to a system topic.
pub(super) fn check(name: &TopicName, alteration: &TopicAlteration, is_admin: bool) -> Result<(), ApiError> {
    let TopicAlteration { partitions, retention_time, retention_bytes, .. } = alteration;
    let changes_retention = retention_time.is_some() || retention_bytes.is_some();
    if partitions.is_some() || changes_retention && *name != TopicName::audit() {
        return Err(errors::system_topic(name));
    }
    if changes_retention && !is_admin {
        let message = "only administrators can change the retention of the audit log";
        return Err(ApiError::new(ErrorCode::NotAuthorized, message));
    }
    let is_short = retention_time.flatten().is_some_and(|time| time < AUDIT_RETENTION_TIME_MIN);
    let is_small = retention_bytes.flatten().is_some_and(|bytes| bytes < AUDIT_RETENTION_BYTES_MIN);
    if is_short || is_small {
        let message = format!(
            "the retention of the audit log must be at least {} h and {} MiB, so that users cannot hide their \
             actions; set a higher value",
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

    use super::*;

    /// Returns the error code if the change is rejected.
    fn error_code(name: TopicName, change: impl FnOnce(&mut TopicAlteration), is_admin: bool) -> Option<ErrorCode> {
        let mut request = TopicAlteration { replication_factor: Some(3), ..TopicAlteration::default() };
        change(&mut request);
        check(&name, &request, is_admin).err().map(|error| error.code)
    }

    #[test]
    fn only_administrators_change_audit_retention_and_nothing_else_can_be_changed() {
        let audit = TopicName::audit;
        let groups = TopicName::consumer_groups;
        let keep = |days: u64| {
            move |request: &mut TopicAlteration| {
                request.retention_time = Some(Some(Duration::from_secs(days * 24 * 60 * 60)));
            }
        };
        assert_eq!(error_code(audit(), |_| {}, false), None);
        assert_eq!(error_code(groups(), |_| {}, false), None);
        assert_eq!(error_code(audit(), keep(30), true), None);
        assert_eq!(error_code(audit(), |request| request.retention_bytes = Some(None), true), None);
        assert_eq!(error_code(audit(), keep(30), false), Some(ErrorCode::NotAuthorized));
        for code in [
            error_code(audit(), keep(0), true),
            error_code(audit(), |request| request.retention_bytes = Some(Some(1 << 20)), true),
            error_code(audit(), |request| request.partitions = Some(2), true),
            error_code(groups(), keep(30), true),
        ] {
            assert_eq!(code, Some(ErrorCode::InvalidRequest));
        }
    }
}
