//! The environment variables that select a cluster and its credentials.

use std::env;
use std::ffi::OsString;

use quorate_cluster_config::{is_service_link, is_variable_of_node};

use crate::error::{Failure, warn};

pub(crate) const SERVER: &str = "QUORATE_SERVER";
pub(crate) const CONTEXT: &str = "QUORATE_CONTEXT";
/// `NAME:SECRET`.
pub(crate) const TOKEN: &str = "QUORATE_TOKEN";

/// The maximum edit distance at which a variable counts as a misspelling of one of these.
const MISTAKES_MAX: usize = 2;

/// The value of an environment variable, or `None` if it is unset or empty.
pub(crate) fn read(name: &str) -> Result<Option<String>, Failure> {
    match env::var_os(name).filter(|value| !value.is_empty()).map(OsString::into_string) {
        Some(Ok(value)) => Ok(Some(value)),
        Some(Err(_)) => Err(Failure::Usage(format!("{name} is not valid UTF-8"))),
        None => Ok(None),
    }
}

/// Warns about misspelled variables. Otherwise the command would silently use a different cluster than the user
/// intended.
pub(crate) fn warn_of_misspelled() {
    for (name, value) in env::vars_os() {
        if let Some(meant) = meant(&name.to_string_lossy(), &value.to_string_lossy()) {
            let name = name.to_string_lossy();
            warn(&format!("the environment variable {name} is not recognized, did you mean {meant}?"));
        }
    }
}

fn meant(name: &str, value: &str) -> Option<&'static str> {
    if !name.starts_with("QUORATE_") || is_service_link(name, value) || is_variable_of_node(name) {
        return None;
    }
    [SERVER, CONTEXT, TOKEN].into_iter().find(|ours| (1..=MISTAKES_MAX).contains(&strsim::osa_distance(name, ours)))
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::FOREIGN_VARIABLES;

    use super::*;

    #[test]
    fn a_slip_is_told_from_what_others_read() {
        for (name, expected) in [
            ("QUORATE_SERVERS", Some(SERVER)),
            ("QUORATE_SEVRER", Some(SERVER)),
            ("QUORATE_CONTEX", Some(CONTEXT)),
            ("QUORATE_TOKENS", Some(TOKEN)),
            ("QUORATE_SEEDS", None),
            ("QUORATE_OPEN", None),
            ("QUORATE_SERVICE_HOST", None),
            ("QUORATE_PORT", None),
            ("KUORATE_SERVER", None),
        ] {
            assert_eq!(meant(name, "tcp://10.0.0.7:7101"), expected, "{name}");
        }
        assert!(FOREIGN_VARIABLES.iter().all(|name| meant(name, "").is_none()));
    }
}
