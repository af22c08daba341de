//! Limits on the concurrent work that a node accepts.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::bounds::{self, OutOfBounds};
use crate::limits;
use crate::text::{duration, size};

/// Limits on the concurrent work that a node accepts, so that a heavy load slows it down instead of exhausting its
/// memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsConfig {
    /// The maximum bytes of record batches that are admitted and awaiting a response. At the limit, the node admits no
    /// more batches until it has responded to one. Default 64 MiB, scaled with the machine;
    /// bounds 16 MiB to 64 GiB.
    #[serde(with = "size")]
    pub append_bytes_in_flight: u64,
    /// The maximum bytes of record batches that are read for fetches and not yet sent. At the limit, additional fetches
    /// wait, up to their own timeout. Default 64 MiB, scaled with the machine;
    /// bounds 8 MiB to 64 GiB.
    #[serde(with = "size")]
    pub fetch_bytes_in_flight: u64,
    /// The maximum bytes of entries that are received from other nodes and not yet on stable storage. At the limit, the
    /// node stops reading entries until some are synced; heartbeats continue. Default 64 MiB, scaled with the machine;
    /// bounds 16 MiB to 64 GiB.
    #[serde(with = "size")]
    pub replication_bytes_in_flight: u64,
    /// The maximum number of open client connections. At the limit, a new connection is rejected unless the node
    /// can close another one, such as an idle one. Default 1,024, bounds 1 to 65,536.
    pub client_connections: u32,
    /// The maximum bytes of HTTP requests and responses held in memory. At the limit, additional requests wait briefly
    /// and are then rejected. Default 32 MiB, scaled with the machine;
    /// bounds 16 MiB to 64 GiB.
    #[serde(with = "size")]
    pub http_bytes_in_flight: u64,
    /// The maximum number of open HTTP connections, such as those of browsers and topic subscribers; additional ones
    /// are rejected. One IP address can use at most three quarters of them. Probes and metrics have reserved slots.
    /// Default 4,096, bounds 1 to 65,536.
    pub http_connections: u32,
    /// The longest timeout that a transactional producer may ask for. An open transaction holds back the readers of its
    /// partitions for up to that long. Default 1 hour, bounds 1 second to 1 day.
    #[serde(with = "duration")]
    pub transaction_timeout: Duration,
    /// The memory for the newest rows of all key indexes; the others are in files. It does not limit the number of
    /// keys. Default 64 MiB, bounds 1 KiB to 64 GiB.
    #[serde(with = "size")]
    pub key_index_memory: u64,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            append_bytes_in_flight: limits::APPEND_BYTES_IN_FLIGHT_DEFAULT,
            fetch_bytes_in_flight: limits::FETCH_BYTES_IN_FLIGHT_DEFAULT,
            replication_bytes_in_flight: limits::REPLICATION_BYTES_IN_FLIGHT_DEFAULT,
            client_connections: limits::CLIENT_CONNECTIONS_MAX,
            http_bytes_in_flight: limits::HTTP_BYTES_IN_FLIGHT_DEFAULT,
            http_connections: limits::HTTP_CONNECTIONS_DEFAULT,
            transaction_timeout: limits::TRANSACTION_TIMEOUT_MAX_DEFAULT,
            key_index_memory: 64 << 20,
        }
    }
}

impl LimitsConfig {
    pub(super) fn validate(&self) -> Result<(), OutOfBounds> {
        let Self {
            append_bytes_in_flight,
            fetch_bytes_in_flight,
            replication_bytes_in_flight,
            client_connections,
            http_bytes_in_flight,
            http_connections,
            transaction_timeout,
            key_index_memory,
        } = *self;
        for (key, bytes, bounds) in [
            ("limits.append_bytes_in_flight", append_bytes_in_flight, limits::APPEND_BYTES_IN_FLIGHT_BOUNDS),
            ("limits.fetch_bytes_in_flight", fetch_bytes_in_flight, limits::FETCH_BYTES_IN_FLIGHT_BOUNDS),
            (
                "limits.replication_bytes_in_flight",
                replication_bytes_in_flight,
                limits::REPLICATION_BYTES_IN_FLIGHT_BOUNDS,
            ),
            ("limits.http_bytes_in_flight", http_bytes_in_flight, limits::HTTP_BYTES_IN_FLIGHT_BOUNDS),
            ("limits.key_index_memory", key_index_memory, 1 << 10..=64 << 30),
        ] {
            bounds::check_size(key, bytes, &bounds)?;
        }
        bounds::check(
            "limits.transaction_timeout",
            transaction_timeout,
            &limits::TRANSACTION_TIMEOUT_MAX_BOUNDS,
            duration::format,
        )?;
        bounds::check_count("limits.client_connections", client_connections, &limits::CLIENT_CONNECTIONS_BOUNDS)?;
        bounds::check_count("limits.http_connections", http_connections, &limits::HTTP_CONNECTIONS_BOUNDS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(change: impl Fn(&mut LimitsConfig)) -> Option<&'static str> {
        let mut config = LimitsConfig::default();
        change(&mut config);
        config.validate().err().map(|error| error.key)
    }

    #[test]
    fn the_defaults_are_valid() {
        let expected = LimitsConfig {
            append_bytes_in_flight: 64 << 20,
            fetch_bytes_in_flight: 64 << 20,
            replication_bytes_in_flight: 64 << 20,
            client_connections: 1_024,
            http_bytes_in_flight: 32 << 20,
            http_connections: 4_096,
            transaction_timeout: Duration::from_secs(3_600),
            key_index_memory: 64 << 20,
        };
        assert_eq!(LimitsConfig::default(), expected);
        assert_eq!(expected.validate(), Ok(()));
    }

    #[test]
    fn each_setting_has_its_bounds() {
        for bytes in [16 << 20, 64 << 30] {
            assert_eq!(refused(|config| config.append_bytes_in_flight = bytes), None);
            assert_eq!(refused(|config| config.replication_bytes_in_flight = bytes), None);
        }
        for bytes in [0, (16 << 20) - 1, (64 << 30) + 1] {
            assert_eq!(refused(|config| config.append_bytes_in_flight = bytes), Some("limits.append_bytes_in_flight"));
            let found = refused(|config| config.replication_bytes_in_flight = bytes);
            assert_eq!(found, Some("limits.replication_bytes_in_flight"));
        }
        for bytes in [8 << 20, 64 << 30] {
            assert_eq!(refused(|config| config.fetch_bytes_in_flight = bytes), None);
        }
        for bytes in [0, (8 << 20) - 1, (64 << 30) + 1] {
            assert_eq!(refused(|config| config.fetch_bytes_in_flight = bytes), Some("limits.fetch_bytes_in_flight"));
        }
        for connections in [1, 65_536] {
            assert_eq!(refused(|config| config.client_connections = connections), None);
        }
        for connections in [0, 65_537] {
            assert_eq!(refused(|config| config.client_connections = connections), Some("limits.client_connections"));
        }
        let timeout = |ms| refused(|config| config.transaction_timeout = Duration::from_millis(ms));
        let key = Some("limits.transaction_timeout");
        assert_eq!([999, 1_000, 86_400_000, 86_400_001].map(timeout), [key, None, None, key]);
    }
}
