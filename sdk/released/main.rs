//! The applications of 0085273 and later releases. Their nodes use RocksDB, so they run in real time.

#[path = "0085273/application.rs"]
mod release_0085273;
#[path = "0.1.1/application.rs"]
mod release_0_1_1;
#[path = "cf08a5b0/application.rs"]
mod release_cf08a5b0;
