//! The syntax of durations, sizes and address lists in TOML, in the environment and on the command line.
//!
//! Each module provides `format`, and `serialize` and `deserialize` for `#[serde(with = "…")]`.

pub(crate) mod addresses;
pub(crate) mod duration;
pub(crate) mod host_names;
mod list;
pub(crate) mod listener;
pub(crate) mod listeners;
pub(crate) mod optional_name;
pub(crate) mod size;
pub(crate) mod unlimited;
pub(crate) mod web_origins;
