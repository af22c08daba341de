//! The responses to requests, as functions of the cluster's state.

mod fetch;
mod groups;
mod offsets;
mod topics;
mod versions;

pub(crate) use fetch::FetchSession;
pub(crate) use groups::{describe_consumer_groups, describe_groups, find_coordinator, list_groups, offset_fetch};
pub(crate) use offsets::{epoch_ends, list_offsets};
pub(crate) use topics::{describe_configs, metadata};
pub(crate) use versions::{api_versions, is_served, version_max};
