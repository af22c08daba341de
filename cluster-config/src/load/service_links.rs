//! Recognizes the environment variables that Kubernetes, and Docker before it, add to containers for each service.
//!
//! A Service named `quorate-clients` becomes `QUORATE_CLIENTS_SERVICE_HOST`, `QUORATE_CLIENTS_SERVICE_PORT` (and one
//! more for each named port), `QUORATE_CLIENTS_PORT` and `QUORATE_CLIENTS_PORT_7101_TCP` with `_PROTO`, `_PORT` and
//! `_ADDR`. They are generated, so they are not misspelled settings.

const PROTOCOLS: [&str; 3] = ["TCP", "UDP", "SCTP"];

/// Returns true if a variable looks like one that was generated for a service.
#[must_use]
pub fn is_service_link(name: &str, value: &str) -> bool {
    let upper = name.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_');
    upper && (is_service(name) || is_port(name) || (name.ends_with("_PORT") && is_url(value)))
}

/// `…_SERVICE_HOST`, `…_SERVICE_PORT`, `…_SERVICE_PORT_CLIENTS`.
fn is_service(name: &str) -> bool {
    let named_port = name.split_once("_SERVICE_PORT_").is_some_and(|(_, port)| !port.is_empty());
    named_port || name.ends_with("_SERVICE_HOST") || name.ends_with("_SERVICE_PORT")
}

/// `…_PORT_7101_TCP`, `…_PORT_7101_TCP_ADDR`.
fn is_port(name: &str) -> bool {
    let whole = ["_PROTO", "_PORT", "_ADDR"].iter().find_map(|end| name.strip_suffix(end)).unwrap_or(name);
    let Some((rest, protocol)) = whole.rsplit_once('_') else { return false };
    let Some((rest, number)) = rest.rsplit_once('_') else { return false };
    PROTOCOLS.contains(&protocol) && number.parse::<u16>().is_ok() && rest.ends_with("_PORT")
}

/// `tcp://10.0.0.7:7101`. A bare number more likely comes from a user who mistook `QUORATE_PORT` for a setting.
fn is_url(value: &str) -> bool {
    value.split_once("://").is_some_and(|(scheme, _)| PROTOCOLS.iter().any(|known| known.eq_ignore_ascii_case(scheme)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FOREIGN_VARIABLES, NodeConfig, variable_name};

    #[test]
    fn no_setting_looks_like_one() {
        let settings = NodeConfig::new("data").settings().into_iter().map(|(key, _)| variable_name(key));
        for name in settings.chain(FOREIGN_VARIABLES.iter().map(|name| (*name).to_owned())) {
            assert!(!is_service_link(&name, "tcp://10.0.0.7:7101"), "{name}");
        }
    }
}
