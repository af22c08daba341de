//! The table view: the latest record of each key of a topic, in memory.
//!
//! One task reads the topic and is the only writer of the entries. The handles read them under a lock.

mod builder;
mod changes;
mod entries;
mod handle;
mod reader;
mod state;

pub use builder::TableBuilder;
pub use changes::{TableChange, TableChanges};
pub use handle::Table;
