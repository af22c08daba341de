//! What a node knows of itself and of the others: who is up, what they report, what time it is. Changes nothing else.

pub(crate) mod certificate_expiry;
pub(crate) mod clock_check;
pub(crate) mod conditions;
pub mod exposure;
pub(crate) mod peer_info;
pub(crate) mod pings;
pub(crate) mod polling;
pub(crate) mod view;
