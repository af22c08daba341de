//! The audit: who has changed what, who has logged in, and who was refused. Its records are in the topic `_quorate/audit`.
//!
//! * `changes`: commands for the metadata carry their records with them, so that there is neither without the other;
//! * `client`: everything else that clients do is noted at their node;
//! * `noted`: keeps that until it is sent. What strangers can cause is counted (`tally`);
//! * `sending`: brings both to the topic;
//! * `text`: how records look there.
//!
//! Without users there is no audit, and nothing of this costs anything.

mod buffer;
mod dedup;
mod json;
mod writer;

pub(crate) use buffer::Audit;
pub(crate) use buffer::Event;
pub use writer::append_here;
pub(crate) use writer::write_events;
pub use writer::write_last_events;
pub(crate) use writer::write_metadata_changes;
