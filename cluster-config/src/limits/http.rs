//! Limits of the HTTP interface.

use std::{ops::RangeInclusive, time::Duration};

use super::{BATCH_BYTES_MAX, GIB, MIB, assert_default, assert_default_time};

/// The default HTTP connection limit of a node. Subscribers keep their connections open for a long time.
pub const HTTP_CONNECTIONS_DEFAULT: u32 = 4_096;

/// The bounds of the HTTP connection limit.
pub const HTTP_CONNECTIONS_BOUNDS: RangeInclusive<u32> = 1..=65_536;

/// The default limit on the bytes of HTTP requests and responses that a node holds in memory.
pub const HTTP_BYTES_IN_FLIGHT_DEFAULT: u64 = 32 * MIB as u64;

/// The bounds of the limit on the bytes of HTTP requests and responses.
pub const HTTP_BYTES_IN_FLIGHT_BOUNDS: RangeInclusive<u64> = 16 * MIB as u64..=64 * GIB as u64;

/// The default time after which an idle HTTP connection is closed. Common proxies keep theirs for 60 s.
pub const HTTP_IDLE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(75);

/// The bounds of the idle timeout of HTTP connections.
pub const HTTP_IDLE_TIMEOUT_BOUNDS: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(2 * 60 * 60);

const _: () = {
    assert_default_time(HTTP_IDLE_TIMEOUT_DEFAULT, &HTTP_IDLE_TIMEOUT_BOUNDS);
    assert!(HTTP_CONNECTIONS_DEFAULT >= *HTTP_CONNECTIONS_BOUNDS.start());
    assert!(HTTP_CONNECTIONS_DEFAULT <= *HTTP_CONNECTIONS_BOUNDS.end());
    assert_default(HTTP_BYTES_IN_FLIGHT_DEFAULT, &HTTP_BYTES_IN_FLIGHT_BOUNDS);
    assert!(
        *HTTP_BYTES_IN_FLIGHT_BOUNDS.start() >= 2 * BATCH_BYTES_MAX as u64,
        "the largest request and the largest response must fit"
    );
};
