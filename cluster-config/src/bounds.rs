//! Range checks for settings.

use std::ops::RangeInclusive;

/// A setting is out of range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key} is {found}, but must be between {min} and {max}: set it to a value in that range")]
pub struct OutOfBounds {
    /// The setting, such as `log.writer_threads`.
    pub key: &'static str,
    /// Its value, in configuration syntax.
    pub found: String,
    /// The smallest allowed value, in configuration syntax.
    pub min: String,
    /// The largest allowed value, in configuration syntax.
    pub max: String,
}

/// Checks that `value` is within `bounds`. `show` formats values for the error message.
pub(crate) fn check<T: PartialOrd + Copy>(
    key: &'static str,
    value: T,
    bounds: &RangeInclusive<T>,
    show: impl Fn(T) -> String,
) -> Result<(), OutOfBounds> {
    if bounds.contains(&value) {
        return Ok(());
    }
    Err(OutOfBounds { key, found: show(value), min: show(*bounds.start()), max: show(*bounds.end()) })
}

/// Checks a count.
pub(crate) fn check_count(key: &'static str, value: u32, bounds: &RangeInclusive<u32>) -> Result<(), OutOfBounds> {
    check(key, value, bounds, |count| count.to_string())
}

/// Checks a size in bytes.
pub(crate) fn check_size(key: &'static str, value: u64, bounds: &RangeInclusive<u64>) -> Result<(), OutOfBounds> {
    check(key, value, bounds, crate::text::size::format)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_inclusive() {
        assert_eq!(check_count("a", 1, &(1..=3)), Ok(()));
        assert_eq!(check_count("a", 3, &(1..=3)), Ok(()));
        assert!(check_count("a", 0, &(1..=3)).is_err());
        assert!(check_count("a", 4, &(1..=3)).is_err());
    }

    #[test]
    fn the_error_names_the_setting_the_value_and_the_bounds() {
        let error = check_size("log.tail_cache_bytes", 1024, &(4 << 20..=1 << 40)).map_err(|error| error.to_string());
        let expected =
            "log.tail_cache_bytes is 1KiB, but must be between 4MiB and 1TiB: set it to a value in that range";
        assert_eq!(error, Err(expected.to_owned()));
    }
}
