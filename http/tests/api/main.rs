//! The HTTP interface against a cluster of real nodes inside of the test.

#![expect(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

mod admin;
mod bodies;
mod console;
mod console_records;
mod outages;
mod records;
mod support;
