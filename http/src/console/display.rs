//! Formatting of numbers, sizes and times.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use maud::{Markup, html};
use quorate::NodeId;
use time::OffsetDateTime;

/// `1,234,567`
pub(super) fn number(number: u64) -> String {
    let digits = number.to_string();
    let mut shown = String::with_capacity(digits.len() + digits.len() / 3);
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            shown.push(',');
        }
        shown.push(digit);
    }
    shown
}

/// `1 record`, `2,000 records`
pub(super) fn count(of: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(of), if of == 1 { "" } else { "s" })
}

/// `up to 2,000 records`: the contents of a range of offsets, which may have gaps.
pub(super) fn records_in(offset_count: u64) -> String {
    format!("{}{}", if offset_count > 0 { "up to " } else { "" }, count(offset_count, "record"))
}

/// `1.2 GiB`
pub(super) fn size(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    if bytes < 1_024 {
        return format!("{bytes} B");
    }
    let mut size = bytes as f64 / 1_024.0;
    let mut unit = 0;
    // A size that would round to 1,024 uses the next unit.
    while size >= 1_023.5 && unit + 1 < UNITS.len() {
        size /= 1_024.0;
        unit += 1;
    }
    if size < 9.95 { format!("{size:.1} {}", UNITS[unit]) } else { format!("{size:.0} {}", UNITS[unit]) }
}

/// A rate, without its unit: `0.4`, `12`, `1,234`
pub(super) fn rate(per_second: f64) -> String {
    match per_second {
        rate if rate <= 0.0 => "0".to_owned(),
        rate if rate < 0.05 => "< 0.1".to_owned(),
        rate if rate < 9.95 => format!("{rate:.1}"),
        rate => number(rate.round() as u64),
    }
}

/// A length of time, roughly: `48 s`, `3 min`, `2 h 5 min`, `12 days`
pub(super) fn lasting(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let minutes = seconds / 60;
    let hours = seconds / 3_600;
    let days = seconds / 86_400;
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3_600 => format!("{minutes} min"),
        3_600..86_400 if minutes.is_multiple_of(60) => format!("{hours} h"),
        3_600..86_400 => format!("{hours} h {} min", minutes % 60),
        _ => count(days, "day"),
    }
}

/// `node 1`, on one line
pub(super) fn node(id: NodeId) -> String {
    format!("node\u{a0}{id}")
}

/// Now, in milliseconds since 1970.
pub(super) fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// A time in UTC, from milliseconds since 1970, and how long ago that is.
pub(super) fn when(ms: i64) -> Markup {
    when_seen_at(ms, now_ms())
}

fn when_seen_at(ms: i64, now_ms: i64) -> Markup {
    let Ok(time) = OffsetDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000) else {
        return html! { (ms) " ms" };
    };
    let date = time.date();
    let hour = time.hour();
    let minute = time.minute();
    let second = time.second();
    let clock = format!("{hour:02}:{minute:02}:{second:02}.{:03}", time.millisecond());
    let away = Duration::from_millis(ms.abs_diff(now_ms));
    html! {
        time datetime=(format!("{date}T{clock}Z")) { (date) " " (clock) " UTC" }
        " "
        span.age {
            @if away < Duration::from_secs(1) { "now" }
            @else if ms > now_ms { "in " (lasting(away)) }
            @else { (lasting(away)) " ago" }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_easy_to_read() {
        let numbers = [0, 12, 123, 1_234, 123_456, 1_234_567].map(number);
        assert_eq!(numbers, ["0", "12", "123", "1,234", "123,456", "1,234,567"]);
        assert_eq!([count(1, "record"), count(2_000, "record")], ["1 record", "2,000 records"]);
        let sizes = [0, 1_023, 1_024, 10 << 10, (1 << 20) - 1, 1 << 20, 5 << 29, u64::MAX].map(size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.0 KiB", "10 KiB", "1.0 MiB", "1.0 MiB", "2.5 GiB", "16 EiB"]);
        assert_eq!([0.0, 0.01, 0.44, 9.96, 1_234.5].map(rate), ["0", "< 0.1", "0.4", "10", "1,235"]);
    }

    #[test]
    fn times_are_in_utc_with_their_age() {
        let at = 1_700_000_000_123;
        for (now_ms, age) in [
            (at, "now"),
            (at + 5_000, "5 s ago"),
            (at + 180_000, "3 min ago"),
            (at + 7_500_000, "2 h 5 min ago"),
            (at + 86_400_000, "1 day ago"),
            (at - 60_000, "in 1 min"),
        ] {
            let shown = when_seen_at(at, now_ms).into_string();
            assert!(shown.contains("2023-11-14 22:13:20.123 UTC"), "{shown}");
            assert!(shown.contains(&format!(">{age}<")), "{shown}");
        }
        assert_eq!(when_seen_at(i64::MAX, 0).into_string(), format!("{} ms", i64::MAX));
    }
}
