//! Parses the times that users type: a Unix time in any unit that `date` prints, a date with an optional time of day,
//! or a time relative to now. The CLI, the HTTP API and the console all use it, and it reads the times that they print.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Examples for error messages.
pub const EXAMPLES: &str = "2026-01-31, 2026-01-31T12:00 (UTC unless an offset such as +01:00 follows), \
    @1700000000 (s, ms, us or ns since 1970) or @-1h";

/// The last time that can be [formatted](format()): the end of the year 9999.
pub const TIME_MAX_MS: i64 = 253_402_300_799_999;

/// Reads a position that is a time, as milliseconds since 1970. The `@` is optional before a date. Returns `None` if
/// the text is another kind of position, such as an offset.
#[must_use]
pub fn position(text: &str, now: SystemTime) -> Option<Result<i64, String>> {
    let is_date = text.split_once('-').is_some_and(|(year, _)| year.len() == 4 && is_digits(year));
    text.strip_prefix('@').or(is_date.then_some(text)).map(|time| parse(time, now))
}

/// Reads the text after the `@` as milliseconds since 1970. Times such as `-1h` count back from `now`.
///
/// # Errors
/// A message with the [`EXAMPLES`].
pub fn parse(text: &str, now: SystemTime) -> Result<i64, String> {
    let read = match text.strip_prefix('-') {
        Some(ago) => humantime::parse_duration(ago).ok().and_then(|ago| before(now, ago)),
        None if is_digits(text) => since_1970(text),
        None => calendar(text),
    };
    read.ok_or_else(|| format!("@{text} is not a valid time since 1970: use a format such as {EXAMPLES}"))
}

/// Formats milliseconds since 1970 in UTC, so that [`parse`] reads them back exactly.
#[must_use]
pub fn format(time_ms: i64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time_ms.clamp(0, TIME_MAX_MS).cast_unsigned()))
        .to_string()
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Infers the unit from the number of digits, which is distinct for each unit from 2001 to 2286.
fn since_1970(digits: &str) -> Option<i64> {
    let number: i64 = digits.parse().ok()?;
    match digits.len() {
        10 => Some(number * 1_000),
        16 => Some(number / 1_000),
        19 => Some(number / 1_000_000),
        // Probably dates, such as 20260131 and 20260131120000, or mistakes.
        8 | 14.. => None,
        // Smaller numbers are milliseconds. `@0` is before all records.
        _ => Some(number),
    }
}

fn before(now: SystemTime, ago: Duration) -> Option<i64> {
    now.duration_since(UNIX_EPOCH).ok()?.checked_sub(ago)?.as_millis().try_into().ok()
}

/// Reads a date, optionally followed by a time of day and a zone. Omitted parts are zero, and the default zone is UTC.
fn calendar(text: &str) -> Option<i64> {
    let text = text.trim().to_ascii_uppercase();
    let (date, rest) = text.split_at_checked("2026-01-31".len())?;
    let (clock, zone) = match rest.strip_prefix(['T', ' ']) {
        Some(rest) => rest.split_at(rest.find(|sign| !matches!(sign, '0'..='9' | ':' | '.')).unwrap_or(rest.len())),
        None => ("", rest),
    };
    let offset_minutes = match zone.trim_start() {
        "" | "Z" | "UTC" => 0,
        _ if clock.is_empty() => return None,
        offset => offset_minutes(offset)?,
    };
    let omitted = match clock.len() {
        0 | 2 | 5 => &"00:00:00"[clock.len()..],
        _ => "",
    };
    let as_if_utc = humantime::parse_rfc3339(&format!("{date}T{clock}{omitted}Z")).ok()?;
    let ms: i64 = as_if_utc.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()?;
    ms.checked_sub(offset_minutes * 60_000)
}

/// Reads `+01:00`, `+0100` or `+01`.
fn offset_minutes(offset: &str) -> Option<i64> {
    let (sign, offset) = match offset.split_at_checked(1)? {
        ("+", offset) => (1, offset),
        ("-", offset) => (-1, offset),
        _ => return None,
    };
    let (hours, minutes) = match offset.split_at_checked(2)? {
        (hours, "") => (hours, "00"),
        (hours, minutes) => (hours, minutes.strip_prefix(':').unwrap_or(minutes)),
    };
    let number = |text: &str, max: i64| {
        text.parse::<i64>().ok().filter(|number| text.len() == 2 && is_digits(text) && *number <= max)
    };
    Some(sign * (number(hours, 23)? * 60 + number(minutes, 59)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<i64, String> {
        parse(text, UNIX_EPOCH + Duration::from_millis(1_700_000_000_123))
    }

    #[test]
    fn the_number_of_digits_tells_the_unit() {
        assert_eq!(read("1700000000"), Ok(1_700_000_000_000));
        assert_eq!(read("1700000000123"), Ok(1_700_000_000_123));
        assert_eq!(read("1700000000123456"), Ok(1_700_000_000_123));
        assert_eq!(read("1700000000123456789"), Ok(1_700_000_000_123));
    }

    #[test]
    fn small_numbers_are_milliseconds() {
        assert_eq!(read("0"), Ok(0));
        assert_eq!(read("999999999999"), Ok(999_999_999_999));
    }

    #[test]
    fn rfc_3339_is_read_with_fractions_and_offsets_from_utc() {
        for (text, ms) in [
            ("2023-11-14T22:13:20Z", 1_700_000_000_000),
            ("2023-11-14t22:13:20.5z", 1_700_000_000_500),
            ("2023-11-14T23:13:20+01:00", 1_700_000_000_000),
            ("2023-11-14T16:43:20.125-05:30", 1_700_000_000_125),
            ("1970-01-01T00:00:00Z", 0),
        ] {
            assert_eq!(read(text), Ok(ms), "{text}");
        }
    }

    #[test]
    fn dates_and_printed_times_are_read_as_utc_with_or_without_the_at_sign() {
        for (text, ms) in [
            ("2023-11-14", 1_699_920_000_000),
            ("2023-11-14 UTC", 1_699_920_000_000),
            ("2023-11-14 22:13", 1_699_999_980_000),
            ("2023-11-14T22:13:20", 1_700_000_000_000),
            ("2023-11-14 22:13:20.123 UTC", 1_700_000_000_123),
            ("2023-11-14 23:13:20 +0100", 1_700_000_000_000),
            ("2023-11-14 23:13:20+01", 1_700_000_000_000),
        ] {
            assert_eq!(position(text, UNIX_EPOCH), Some(Ok(ms)), "{text}");
            assert_eq!(position(&format!("@{text}"), UNIX_EPOCH), Some(Ok(ms)), "{text}");
        }
        for other in ["2023", "-2023", "first", "0.42-1.17", "0.12-1.17"] {
            assert_eq!(position(other, UNIX_EPOCH), None, "{other}");
        }
    }

    #[test]
    fn a_time_before_now_counts_from_now() {
        assert_eq!(read("-1h"), Ok(1_700_000_000_123 - 3_600_000));
        assert_eq!(read("-1d 12h"), Ok(1_700_000_000_123 - 36 * 3_600_000));
        assert_eq!(read("-0s"), Ok(1_700_000_000_123));
    }

    #[test]
    fn what_is_no_point_in_time_is_refused_with_examples() {
        for text in [
            "",
            "-",
            "-1",
            "-1000y",
            "+1h",
            "1h",
            "now",
            "99999999999999999999",
            "20260131",
            "20260131120000",
            "170000000000000",
            "17000000000000000",
            "170000000000000000",
            "2023-11",
            "2023-02-30",
            "2023-11-14 2",
            "2023-11-14+01:00",
            "2023-11-14 22:13 CET",
            "14/11/2023",
            "2023-13-14T22:13:20Z",
            "2023-11-14T22:13:20+24:00",
            "2023-11-14T22:13:20+1:000",
            "2023-11-14T22:13:20é01:0",
            "1969-12-31T23:59:59Z",
            "é",
        ] {
            let error = read(text).err().unwrap_or_default();
            assert_eq!(error, format!("@{text} is not a valid time since 1970: use a format such as {EXAMPLES}"));
        }
    }
}
