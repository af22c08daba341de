//! Encodes and decodes batches. The tests that count allocations replace the allocator, and so are a separate program.

#![expect(clippy::unwrap_used, reason = "tests")]

mod clients;
mod golden;
mod hostile;
mod kafka;
mod round_trip;
