//! Shared test support: an in-memory file system that can simulate power loss, and a log on it.

mod fixture;
mod model;

pub(crate) use fixture::{
    DIRECTORY, Fixture, JOURNAL, Visited, batch, command, engine, image, journal_options, journaled_engine,
    kafka_batch, segment_path, shared_engine, state_before, wait,
};
pub(crate) use model::Model;
pub(crate) use quorate_faulty_vfs::{Disk, PowerCut};
