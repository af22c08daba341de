//! The limits on a single record. They are checked before anything is sent, because the leader rejects whole batches.

use quorate_record::{DecodeLimits, Record};

/// Fails with the reason if the record has more headers than readers accept.
pub(super) fn check_headers(record: &Record) -> Result<(), String> {
    let (count, count_max) = (record.headers.len(), DecodeLimits::default().header_count_max);
    if count > count_max {
        return Err(format!("a record has {count} headers, the limit is {count_max}; move them into its value"));
    }
    Ok(())
}
