//! Mutual TLS between nodes: authentication by node keys, and protection against eavesdropping.

#![expect(clippy::unwrap_used, reason = "tests")]

mod newcomers;
mod nodes;
mod overheard;
mod sealing;
mod strangers;
