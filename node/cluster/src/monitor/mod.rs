//! What a node knows of itself and of the others: who is up, what they report, what time it is. Changes nothing else.

pub(crate) mod clocks;
pub(crate) mod conditions;
pub(crate) mod detector;
pub(crate) mod neighbours;
pub(crate) mod peer_status;
pub(crate) mod view;
