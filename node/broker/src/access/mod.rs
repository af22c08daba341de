//! Authorization: every request is allowed or denied here, before any work is done for it.
//!
//! * `requirement`: the permissions that a request can require. Each protocol layer maps its requests to them.
//! * `permissions`: checks the permissions of one client, and caches them until users or permissions change.
//! * `denial`: the error responses. A resource that a client may not see is reported as nonexistent.
//! * `revocation`: detects when a connection must be closed because its credential is no longer valid.
//! * `audit_events`: the audit events of a client.
//!
//! Permissions are evaluated in `quorate-metadata`, and clients are authenticated in [`auth`](crate::auth).

mod audit_events;
mod denial;
mod permissions;
mod requirement;
mod revocation;

pub use audit_events::{GroupChange, PendingAudit};
pub(crate) use audit_events::{outcome, outcome_of_error};
pub use permissions::{Access, on_group as group_permission, on_topic as topic_permission};
pub use requirement::Requirement;
pub use revocation::{KAFKA_LEAVE_MAX, leave, until_key_is_known, until_revoked};
