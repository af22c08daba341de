//! Who may do what: each call is allowed or refused here, before anything is done for it.
//!
//! * `calls` and `kafka` say what each call of the two protocols needs. A new call does not compile without that.
//! * `client` remembers what one client may do, until users or rights change.
//! * `refusal` says what is missing. What a client may not see does not exist for it.
//! * `watch` ends the connections of those whom the cluster does not know any more. `ending` does so for those of HTTP.
//! * `open` warns of clusters in which everybody may do everything.
//!
//! Not here: what rights hold (`quorate-metadata`), and who a client is (`clients/caller.rs`).

mod audit_events;
mod denial;
mod permissions;
mod requirement;
mod revocation;

pub use audit_events::GroupChange;
pub(crate) use audit_events::outcome;
pub use permissions::Access;
pub use permissions::on_group as group_permission;
pub use permissions::on_topic as topic_permission;
pub use requirement::Requirement;
pub use revocation::KAFKA_LEAVE_MAX;
pub use revocation::leave;
pub use revocation::until_key_is_known;
pub use revocation::until_revoked;
