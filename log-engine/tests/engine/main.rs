//! Tests of the log engine on an in-memory disk with fault injection.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::unimplemented, reason = "tests")]

mod crash;
mod damage;
mod group_commit;
mod inspect;
mod journal;
mod model;
mod open_errors;
mod reading;
mod real_files;
mod recycling;
mod repair;
mod replay;
mod scripts;
mod segments;
mod shortage;
mod support;
mod times;
mod truncation;
mod wire;
