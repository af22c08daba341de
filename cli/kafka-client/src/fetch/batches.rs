//! Finds the whole batches in a response, from their headers alone.

/// The size of the base offset and the length, which the length does not count.
const PREFIX_SIZE: usize = 12;
const MAGIC_AT: usize = 16;
const LAST_OFFSET_DELTA_AT: usize = 23;
/// The minimum sizes of a message of format 0 and a batch of format 2.
const MESSAGE_SIZE_MIN: usize = 26;
const BATCH_SIZE_MIN: usize = 61;

/// The whole batches at the beginning of some bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Whole {
    pub(super) size: usize,
    pub(super) next_offset: i64,
}

/// A batch header that is invalid, or batches that all end before the requested offset.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Invalid;

/// Scans the response to a fetch from `offset`. The batches before an invalid one are returned, so that the next fetch
/// fails at the exact offset.
pub(super) fn scan(records: &[u8], offset: i64) -> Result<Whole, Invalid> {
    let mut whole = Whole { size: 0, next_offset: offset };
    loop {
        match first(&records[whole.size..]) {
            Ok(Some(batch)) => {
                whole.size += batch.size;
                whole.next_offset = whole.next_offset.max(batch.next_offset);
            }
            _ if whole.next_offset > offset => return Ok(whole),
            Ok(None) if whole.size == 0 => return Ok(whole),
            _ => return Err(Invalid),
        }
    }
}

/// Returns the first batch, or `None` if it is cut off.
fn first(records: &[u8]) -> Result<Option<Whole>, Invalid> {
    let Some(length) = field(records, size_of::<i64>()).map(i32::from_be_bytes) else { return Ok(None) };
    let size = PREFIX_SIZE + usize::try_from(length).map_err(|_| Invalid)?;
    let Some(batch) = records.get(..size) else { return Ok(None) };
    let delta = match batch.get(MAGIC_AT) {
        // The offset of a compressed message is that of its last record.
        Some(0 | 1) if size >= MESSAGE_SIZE_MIN => Some(0),
        Some(2..) if size >= BATCH_SIZE_MIN => field(batch, LAST_OFFSET_DELTA_AT).map(i32::from_be_bytes),
        _ => None,
    };
    let delta = delta.filter(|delta| *delta >= 0).ok_or(Invalid)?;
    let base = field(batch, 0).map(i64::from_be_bytes).filter(|base| *base >= 0).ok_or(Invalid)?;
    Ok(Some(Whole { size, next_offset: base.checked_add(i64::from(delta) + 1).ok_or(Invalid)? }))
}

fn field<const SIZE: usize>(bytes: &[u8], at: usize) -> Option<[u8; SIZE]> {
    bytes.get(at..)?.first_chunk().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(base: i64, delta: i32) -> Vec<u8> {
        [&base.to_be_bytes()[..], &49_i32.to_be_bytes(), &[0, 0, 0, 0, 2], &[0; 6], &delta.to_be_bytes(), &[0; 34]]
            .concat()
    }

    #[test]
    fn a_batch_that_is_cut_anywhere_is_left_for_the_next_fetch() {
        let records = [batch(5, 4), batch(20, 0)].concat();
        for size in 0..=records.len() {
            let expected = Whole { size: size / 61 * 61, next_offset: [7, 10, 21][size / 61] };
            assert_eq!(scan(&records[..size], 7), Ok(expected));
        }
    }

    #[test]
    fn an_invalid_header_is_an_error_once_it_comes_first() {
        for invalid in [batch(-1, 0), batch(10, -1), batch(i64::MAX, 0), vec![0; 12], vec![0xff; 12]] {
            assert_eq!(scan(&invalid, 10), Err(Invalid));
            assert_eq!(scan(&[batch(5, 4), invalid].concat(), 5), Ok(Whole { size: 61, next_offset: 10 }));
        }
        assert_eq!(scan(&batch(5, 4), 10), Err(Invalid));
    }
}
