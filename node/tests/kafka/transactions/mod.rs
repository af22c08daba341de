//! Transactions in both versions of Kafka's protocol.

mod administration;
mod fencing;
mod offsets;
mod producer;
mod records;
