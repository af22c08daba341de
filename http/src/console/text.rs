//! Rendering of untrusted text. Maud escapes HTML, and control characters are made visible.

use maud::{Markup, html};
use quorate_cluster_config::visible;

/// Renders an untrusted name, message or value on one line, isolating its text direction.
pub(super) fn text(of_others: &str) -> Markup {
    html! { bdi { (visible(of_others, "")) } }
}
