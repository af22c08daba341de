//! The user name of the owner of a secured local cluster, derived from the OS user name.

use std::env;

use quorate::ANONYMOUS;
use quorate_cluster_config::Name;

use crate::error::Failure;

/// The environment variables in which shells and login programs store the name.
const VARIABLES: [&str; 2] = ["USER", "LOGNAME"];
/// For containers, which often set neither, and for names without a letter that is allowed.
const FALLBACK: &str = "admin";

/// Returns the name of the user who runs this process.
pub(crate) fn name() -> Result<Name, Failure> {
    let users = VARIABLES.into_iter().filter_map(env::var_os);
    match users.filter_map(|user| allowed(&user.to_string_lossy())).next() {
        Some(name) => Ok(name),
        None => Name::parse(FALLBACK).map_err(|error| Failure::message(error.to_string())),
    }
}

/// Replaces characters that are not allowed in Quorate names with `_`, as in `CORP\anna`.
fn allowed(user: &str) -> Option<Name> {
    let is_allowed = |character: &char| character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-');
    let text: String = user.chars().map(|character| if is_allowed(&character) { character } else { '_' }).collect();
    let says_something = text.contains(|character: char| character.is_ascii_alphanumeric()) && text != ANONYMOUS;
    Name::parse(&text).ok().filter(|_| says_something)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_of_the_system_keeps_their_name_as_far_as_possible() {
        let name = |user: &str| allowed(user).map(|name| name.to_string());
        for (user, expected) in [("anna", "anna"), ("CORP\\anna", "CORP_anna"), ("a b@c:d/é", "a_b_c_d__")] {
            assert_eq!(name(user).as_deref(), Some(expected), "{user}");
        }
        for user in ["", "..", "аня", ANONYMOUS, &"a".repeat(250)] {
            assert_eq!(name(user), None, "{user}");
        }
    }
}
