//! Rendering of record contents as inert text, with control characters made visible.

use maud::{Markup, html};
use quorate_cluster_config::is_control;

/// The maximum number of characters that get a frame. Each frame is an element, and a value may have 262,144 control
/// characters.
const FRAMED_MAX: usize = 4_096;

/// Renders text with control characters shown as symbols such as `␀` and `U+202E`, except those in `kept`.
///
/// Its direction does not change that of its surroundings. Nothing in it becomes a link.
pub(super) fn signs(text: &str, kept: &str) -> Markup {
    html! { bdi { (drawn(text, kept)) } }
}

/// The same for a part of a text, inside of a `bdi`.
pub(super) fn drawn(text: &str, kept: &str) -> Markup {
    html! {
        @for (at, part) in text.split_inclusive(|character: char| is_drawn(character, kept)).enumerate() {
            @match part.chars().next_back().filter(|&last| is_drawn(last, kept)) {
                Some(last) => {
                    (&part[..part.len() - last.len_utf8()])
                    @if at < FRAMED_MAX { span.sign { (sign(last)) } } @else { (sign(last)) }
                },
                None => (part),
            }
        }
    }
}

fn is_drawn(character: char, kept: &str) -> bool {
    // The byte order mark and the interlinear annotation characters are invisible and affect the following text.
    let is_unseen = matches!(character, '\u{feff}' | '\u{fff9}'..='\u{fffb}');
    (is_control(character) || is_unseen) && !kept.contains(character)
}

/// Unicode has pictures of the control characters of ASCII. The others are named by their numbers.
fn sign(character: char) -> String {
    let number = u32::from(character);
    let picture = match number {
        0..0x20 => char::from_u32(0x2400 + number),
        0x7f => Some('\u{2421}'),
        _ => None,
    };
    picture.map_or_else(|| format!("U+{number:04X}"), String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_in_a_value_acts_on_the_page() {
        for (text, shown) in [
            ("plain & simple", "plain &amp; simple"),
            ("<img src=x onerror=alert(1)>", "&lt;img src=x onerror=alert(1)&gt;"),
            ("a\0b", r#"a<span class="sign">␀</span>b"#),
            ("abc\u{202e}cba", r#"abc<span class="sign">U+202E</span>cba"#),
            ("\x1b[2J\u{85}", r#"<span class="sign">␛</span>[2J<span class="sign">U+0085</span>"#),
            ("one\n\ttwo\r", "one\n\ttwo<span class=\"sign\">␍</span>"),
            ("", ""),
        ] {
            assert_eq!(signs(text, "\n\t").into_string(), format!("<bdi>{shown}</bdi>"), "{text:?}");
        }
    }
}
