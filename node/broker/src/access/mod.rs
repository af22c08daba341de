//! Who may do what: each call is allowed or refused here, before anything is done for it.
//!
//! * `calls` and `kafka` say what each call of the two protocols needs. A new call does not compile without that.
//! * `client` remembers what one client may do, until users or rights change.
//! * `refusal` says what is missing. What a client may not see does not exist for it.
//! * `watch` ends the connections of those whom the cluster does not know any more. `ending` does so for those of HTTP.
//! * `open` warns of clusters in which everybody may do everything.
//!
//! Not here: what rights hold (`quorate-metadata`), and who a client is (`clients/caller.rs`).

mod calls;
mod client;
mod ending;
mod kafka;
pub(crate) mod open;
mod refusal;
#[cfg(test)]
mod tests;
mod watch;

pub(crate) use calls::{Need, check, refused, why_refused};
pub(crate) use client::{Access, on_group as right_on_group, on_topic as right_on_topic};
pub(crate) use ending::Ending;
pub(crate) use kafka::{on_cluster, on_groups, on_topics};
pub(crate) use watch::{KAFKA_LEAVE_MAX, leave, until_key_is_known, until_revoked};
