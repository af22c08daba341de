//! Messages for misspelled names.

use quorate_cluster_config::visible;

/// The maximum edit distance for suggesting a name.
const EDIT_DISTANCE_MAX: usize = 2;
/// Longer names are neither compared nor echoed.
const NAME_BYTES_MAX: usize = 64;

/// Returns the message for an unknown name, with the closest known name as a suggestion.
#[must_use]
pub fn unknown_name(what: &str, name: &str, known: &[&str]) -> String {
    let all = known.join(", ");
    if name.len() > NAME_BYTES_MAX {
        return format!("unknown {what} with a name of {} bytes: expected one of {all}", name.len());
    }
    let name = visible(name, "");
    match known.iter().map(|known| (strsim::osa_distance(&name, known), known)).min() {
        Some((distance, nearest)) if distance <= EDIT_DISTANCE_MAX => {
            format!("unknown {what} {name}: did you mean {nearest}? Expected one of {all}")
        }
        Some(_) => format!("unknown {what} {name}: expected one of {all}"),
        None => format!("unknown {what} {name}: this request accepts none"),
    }
}
