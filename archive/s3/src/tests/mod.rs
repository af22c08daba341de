//! Tests with mock servers. `make s3` tests a real one.

#![expect(clippy::unwrap_used, reason = "tests")]

mod connections;
mod credentials;
mod mock;
mod responses;
