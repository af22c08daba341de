//! The progress of a search, encoded in the URL so that the node keeps no state between pages.
//!
//! ```text
//! 0.42-3.17             in partition 0 resume at offset 42, in partition 3 at offset 17; the others are done
//! 0.42-3.17~1200.3      and 1,200 records were scanned, of which 3 matched
//! 0.42-3.17~1200.3~     the same, but 1,200 offsets, not all of which had a record
//! ```

use std::{fmt, str::FromStr};

use quorate_cluster_config::limits::PARTITIONS_PER_TOPIC_MAX;

/// The position at which a search resumes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::console) struct Cursor {
    /// Partitions and offsets, in scan order. The offset is inclusive when scanning forward and exclusive when scanning
    /// backward.
    pub(in crate::console) places: Vec<(u32, u64)>,
    /// The number of offsets scanned so far.
    pub(in crate::console) looked: u64,
    /// The number of matches so far.
    pub(in crate::console) found: u64,
    /// True if compaction has removed the records of some scanned offsets.
    pub(in crate::console) has_gaps: bool,
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (partition, offset)) in self.places.iter().enumerate() {
            let separator = if at == 0 { "" } else { "-" };
            write!(formatter, "{separator}{partition}.{offset}")?;
        }
        if self.looked > 0 {
            write!(formatter, "~{}.{}{}", self.looked, self.found, if self.has_gaps { "~" } else { "" })?;
        }
        Ok(())
    }
}

impl FromStr for Cursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (places, counts) = text.split_once('~').unwrap_or((text, "0.0"));
        let (looked, found) = pair(counts.strip_suffix('~').unwrap_or(counts))?;
        let has_gaps = counts.ends_with('~');
        let places: Vec<(u32, u64)> = places
            .split('-')
            .take(PARTITIONS_PER_TOPIC_MAX as usize + 1)
            .map(|place| pair(place).and_then(|(partition, offset)| Ok((partition.try_into().map_err(drop)?, offset))))
            .collect::<Result<_, ()>>()?;
        let is_bounded = places.len() <= PARTITIONS_PER_TOPIC_MAX as usize;
        is_bounded.then_some(Self { places, looked, found, has_gaps }).ok_or(())
    }
}

fn pair(text: &str) -> Result<(u64, u64), ()> {
    let (first, second) = text.split_once('.').ok_or(())?;
    Ok((first.parse().map_err(drop)?, second.parse().map_err(drop)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_its_way_through_an_address() {
        for (text, places, looked, found) in [
            ("0.42", vec![(0, 42)], 0, 0),
            ("3.17-0.42", vec![(3, 17), (0, 42)], 0, 0),
            ("0.42~1200.3", vec![(0, 42)], 1_200, 3),
            ("0.42~1200.3~", vec![(0, 42)], 1_200, 3),
        ] {
            let cursor = Cursor { places, looked, found, has_gaps: text.ends_with('~') };
            assert_eq!((cursor.to_string(), text.parse()), (text.to_owned(), Ok(cursor)));
        }
        for text in ["", "0", "0.", ".1", "0.1-", "0.x", "5000000000.1", "0.1~", "0.1~2", &["0.1"; 5_000].join("-")] {
            assert_eq!(text.parse::<Cursor>(), Err(()), "{text:.20}");
        }
    }
}
