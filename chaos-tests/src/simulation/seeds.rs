//! A selection of seeds.

use std::{ops::RangeInclusive, str::FromStr};

/// A list of seeds, such as `9,12-14`. A number alone is a count: `500` stands for `1-500`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seeds(Vec<RangeInclusive<u64>>);

impl Seeds {
    /// Returns a few seeds that together have every kind of fault, client, procedure and feature. CI runs them.
    #[must_use]
    pub fn covering() -> Self {
        Self([7, 9, 10, 12, 13, 16, 20, 26, 27, 32, 41].map(|seed| seed..=seed).into())
    }

    /// Returns the seeds in the order of the list.
    pub fn iter(&self) -> impl Iterator<Item = u64> + Send {
        self.0.iter().cloned().flatten()
    }

    /// Returns the number of seeds.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.iter().map(|range| (range.end() - range.start()).saturating_add(1)).fold(0, u64::saturating_add)
    }

    /// Returns a list of one seed.
    #[must_use]
    pub fn one(seed: u64) -> Self {
        Self(vec![RangeInclusive::new(seed, seed)])
    }
}

impl FromStr for Seeds {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "covering" {
            return Ok(Self::covering());
        }
        let is_list = text.contains(',');
        let range = |item: &str| {
            let (first, last) = item.split_once('-').unwrap_or((if is_list { item } else { "1" }, item));
            Some(first.trim().parse().ok()?..=last.trim().parse().ok()?).filter(|range| !range.is_empty())
        };
        let ranges: Option<_> = text.split(',').map(range).collect();
        ranges
            .map(Self)
            .ok_or("expected a range such as 101-200, a list such as 9,12-14, a count such as 500, or covering")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_a_count_alone_and_a_seed_in_a_list() {
        let parsed = |text: &str| text.parse::<Seeds>().ok().map(|seeds| (seeds.count(), Vec::from_iter(seeds.iter())));
        assert_eq!(parsed("3"), Some((3, vec![1, 2, 3])));
        assert_eq!(parsed("7-8"), Some((2, vec![7, 8])));
        assert_eq!(parsed("9, 3-4,2"), Some((4, vec![9, 3, 4, 2])));
        assert_eq!("covering".parse(), Ok(Seeds::covering()));
        for wrong in ["", "0", "4-3", "1,", "1,x", "-2"] {
            assert_eq!(parsed(wrong), None, "{wrong}");
        }
    }
}
