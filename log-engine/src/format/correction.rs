//! CRC forcing: chooses the value of 32 reserved bits so that a structure gets a required checksum.
//!
//! A CRC is affine over GF(2): flipping one input bit flips the same checksum bits, whatever the other bits are. A
//! 32-bit CRC detects every burst of up to 32 bits, so the effects of the field's 32 bits are linearly independent.
//! Each checksum is therefore reached by exactly one value of the field, which Gaussian elimination finds. (Stigge,
//! Plötz, Müller and Redlich, "Reversing CRC – Theory and Practice", 2006, do the same by running the register
//! backwards.)
//!
//! This hides no damage: callers have checked all other bytes by other means.

/// The value of a 32-bit field that makes the checksum `wanted`. `checksum` computes the checksum for a value of the
/// field.
pub(super) fn correction(wanted: u32, checksum: impl Fn(u32) -> u32) -> u32 {
    let zero = checksum(0);
    // For each bit position: a checksum difference whose highest bit is there, and the field bits that cause it.
    let mut basis = [(0_u32, 0_u32); 32];
    for bit in 0..32 {
        let mut field = 1 << bit;
        let mut difference = checksum(field) ^ zero;
        while difference != 0 {
            let (other, other_field) = &mut basis[difference.ilog2() as usize];
            if *other == 0 {
                *other = difference;
                *other_field = field;
                break;
            }
            difference ^= *other;
            field ^= *other_field;
        }
    }
    let mut difference = wanted ^ zero;
    let mut field = 0;
    while difference != 0 {
        let (other, other_field) = basis[difference.ilog2() as usize];
        assert_ne!(other, 0, "a CRC notices every burst of 32 bits");
        difference ^= other;
        field ^= other_field;
    }
    field
}

#[cfg(test)]
mod tests {
    use super::correction;

    /// The checksum of a field with this many bytes before and after it.
    fn around(before: usize, behind: usize, field: u32) -> u32 {
        let mut bytes: Vec<u8> = (0..before).map(|at| at as u8 ^ 0x5a).collect();
        bytes.extend(field.to_le_bytes());
        bytes.extend((0..behind).map(|at| at as u8));
        quorate_record::crc32c_append(0x1234_5678, &bytes)
    }

    #[test]
    fn every_checksum_is_reached_wherever_the_field_lies() {
        for (before, behind) in [(0, 0), (64, 16), (64, 77), (3, 1_000)] {
            for wanted in [0, 1, 0x8000_0000, 0xdead_beef, u32::MAX] {
                let field = correction(wanted, |field| around(before, behind, field));
                assert_eq!(around(before, behind, field), wanted);
            }
        }
    }

    #[test]
    fn what_has_the_checksum_already_is_not_changed() {
        let found = around(64, 77, 0);
        assert_eq!(correction(found, |field| around(64, 77, field)), 0);
        let found = around(64, 77, 99);
        assert_eq!(correction(found, |field| around(64, 77, field)), 99);
    }
}
