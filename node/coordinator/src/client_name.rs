//! Sanitizes client names for display.

use quorate_cluster_config::visible;

/// Longer than any real name. Member ids begin with the name, and a string in the Kafka protocol is at most 32 KiB.
const BYTES_MAX: usize = 1_024;

/// Returns the client's name with its control characters escaped, because other clients and tools print it on
/// terminals. Any name is accepted; an overlong one is truncated.
#[must_use]
pub fn client_name(given: &str) -> String {
    let name = visible(given, "");
    name[..name.floor_char_boundary(BYTES_MAX)].to_owned()
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::limits::CLIENT_NAME_BYTES_MAX;

    use super::*;

    #[test]
    fn names_of_real_clients_stay_as_they_are() {
        for name in ["", "rdkafka", "consumer-billing-1", "app-1b2c-StreamThread-1-consumer", "Größe 7/世界"] {
            assert_eq!(client_name(name), name);
        }
    }

    #[test]
    fn a_name_cannot_act_on_a_terminal_and_is_not_endless() {
        assert_eq!(client_name("\x1b[2Jbilling\n2 forged"), r"\x1b[2Jbilling\n2 forged");
        assert_eq!(client_name(&"é".repeat(20_000)).len(), BYTES_MAX);
        let longest = "\x1b".repeat(CLIENT_NAME_BYTES_MAX);
        assert_eq!(client_name(&longest).len(), 4 * CLIENT_NAME_BYTES_MAX, "none of our own clients is cut");
    }
}
