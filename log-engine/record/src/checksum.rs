//! CRC-32C (Castagnoli), the checksum of batches, files and network frames.

use crc_fast::{CrcAlgorithm, Digest};

/// Returns the CRC-32C of `bytes`.
#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Returns the CRC-32C of some bytes followed by `bytes`, given the `checksum` of the first ones.
#[must_use]
pub fn crc32c_append(checksum: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!checksum));
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_equal_those_of_another_implementation() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
        let all: Vec<u8> = (0..70_000_u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        // The algorithm depends on the size and the alignment.
        for size in (0..1_100).chain([4_095, 4_096, 16_385, 65_537]) {
            for start in [0, 1, 7, 63] {
                let bytes = &all[start..start + size];
                assert_eq!(crc32c(bytes), ::crc32c::crc32c(bytes), "{size} bytes from {start}");
                assert_eq!(crc32c_append(0x1234_5678, bytes), ::crc32c::crc32c_append(0x1234_5678, bytes));
            }
        }
    }
}
