//! The audit: who has changed what, who has logged in, and who was refused. Its records are in the topic `_quorate/audit`.
//!
//! * `changes`: commands for the metadata carry their records with them, so that there is neither without the other;
//! * `client`: everything else that clients do is noted at their node;
//! * `noted`: keeps that until it is sent. What strangers can cause is counted (`tally`);
//! * `sending`: brings both to the topic;
//! * `text`: how records look there.
//!
//! Without users there is no audit, and nothing of this costs anything.

mod changes;
mod client;
mod noted;
mod sending;
mod tally;
mod text;

pub(crate) use changes::signed;
pub(crate) use client::{GroupChange, of_right, outcome};
pub(crate) use noted::{Audit, Event};
pub(crate) use sending::{append_here, move_changes, send_last, send_noted};
