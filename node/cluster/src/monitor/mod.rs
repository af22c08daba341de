//! The tasks that update the state in `health/`, and the conditions and cluster views derived from it. They change
//! neither the metadata nor any replica.

pub(crate) mod certificate_expiry;
pub(crate) mod clock_check;
pub(crate) mod conditions;
pub mod exposure;
pub(crate) mod layout;
pub(crate) mod offset_rounds;
pub(crate) mod peer_details;
pub(crate) mod pings;
pub(crate) mod poll_schedule;
pub(crate) mod polling;
pub(crate) mod view;
