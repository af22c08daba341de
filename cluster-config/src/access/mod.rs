//! Permissions, the resources they apply to, and their text syntax. Also user quotas.
//!
//! There are only grants, no deny rules. Users' permissions are stored in `metadata/src/state/users.rs`; the node's
//! access control defines the permission that each request requires.

mod grant;
mod login_name;
mod pattern;
mod permissions;
mod quota;
#[cfg(test)]
mod tests;

pub use grant::{Grant, GrantError};
pub use login_name::{ANONYMOUS, LoginName, LoginNameError, PASSWORD};
pub use pattern::{NamePattern, PatternError, TopicPattern};
pub use permissions::{ClusterRight, GroupRight, TopicRight};
pub use quota::{Quota, QuotaKind, QuotaOf};
