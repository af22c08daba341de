//! Properties of the decoders that must hold for any input. Each fuzz target is a function that panics if a property
//! does not hold.
//!
//! The targets run in two ways. `cargo +nightly fuzz run <target>` searches until it is stopped. And the engine's test
//! `format` includes this file by its path, and runs the whole corpus and some mutations of it within seconds, on
//! stable Rust.
//!
//! The first byte of an input is its [`Mode`], which lets a mutation pass the checksums. For a frame, the salt follows.

mod batch;
mod checkpoint;
mod frame;
mod index;
mod mode;
mod segment_header;

pub use batch::batch;
pub use checkpoint::checkpoint;
pub use frame::frame;
pub use index::index;
pub use mode::Mode;
pub use segment_header::segment_header;

/// The result of a target for one input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The input was decoded, and all properties held.
    Decoded,
    /// The decoder refused the input.
    Refused,
}

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of the fuzz target and of its corpus directory.
    pub name: &'static str,
    /// Panics if a property does not hold.
    pub run: fn(&[u8]) -> Outcome,
    /// Position and size, in bytes, of the input's fields that are worth changing.
    pub fields: &'static [(usize, usize)],
}

/// All targets.
pub const TARGETS: [Target; 5] = [
    Target { name: "batch", run: batch, fields: &batch::FIELDS },
    Target { name: "frame", run: frame, fields: &frame::FIELDS },
    Target { name: "index", run: index, fields: &index::FIELDS },
    Target { name: "checkpoint", run: checkpoint, fields: &checkpoint::FIELDS },
    Target { name: "segment_header", run: segment_header, fields: &segment_header::FIELDS },
];

/// Room for the counter that a shared buffer gets with its second owner. This is the only allocation that does not
/// depend on the input's size.
const COUNTER_SIZE: usize = 64;

/// Runs a decoder and checks that it never holds more than `bytes_max` bytes of new memory.
#[track_caller]
fn bounded<T>(bytes_max: usize, decode: impl FnOnce() -> T) -> T {
    let mut decoded = None;
    let info = allocation_counter::measure(|| decoded = Some(decode()));
    assert!(info.bytes_max <= bytes_max as u64, "at most {bytes_max} bytes may be allocated: {info:?}");
    match decoded {
        Some(decoded) => decoded,
        None => unreachable!("it was just run"),
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

fn put_u32(bytes: &mut [u8], at: usize, value: u32) {
    bytes[at..at + 4].copy_from_slice(&value.to_le_bytes());
}

/// Writes the checksum of all other bytes into the last four.
fn put_checksum(bytes: &mut [u8]) {
    if let Some(at) = bytes.len().checked_sub(4) {
        let checksum = crc32c::crc32c(&bytes[..at]);
        put_u32(bytes, at, checksum);
    }
}
