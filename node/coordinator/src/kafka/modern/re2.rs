//! Translates RE2, the syntax of Kafka's regular expressions, to that of `regex_automata`.
//!
//! The result only has to match topic names, which are ASCII. It therefore needs no Unicode tables.

use std::str::Chars;

/// The byte that stands for all characters outside ASCII. No name contains it.
const OUTSIDE: u32 = 0xff;

/// The Unicode categories and scripts that contain characters of topic names, with those characters.
const CLASSES: [(&str, &str); 12] = [
    ("Any", r"\x00-\x7f"),
    ("L", "A-Za-z"),
    ("Lu", "A-Z"),
    ("Ll", "a-z"),
    ("Latin", "A-Za-z"),
    ("N", "0-9"),
    ("Nd", "0-9"),
    ("P", r"_./\-"),
    ("Pc", "_"),
    ("Pd", r"\-"),
    ("Po", "./"),
    ("Common", r"0-9_./\-"),
];

/// The other Unicode categories and scripts.
const EMPTY_CLASSES: &str = "C Cc Cf Co Cs Lm Lo Lt M Mc Me Mn Nl No Pe Pf Pi Ps S Sc Sk Sm So Z Zl Zp Zs \
    Adlam Ahom Anatolian_Hieroglyphs Arabic Armenian Avestan Balinese Bamum Bassa_Vah Batak Bengali Bhaiksuki Bopomofo \
    Brahmi Braille Buginese Buhid Canadian_Aboriginal Carian Caucasian_Albanian Chakma Cham Cherokee Coptic Cuneiform \
    Cypriot Cyrillic Deseret Devanagari Duployan Egyptian_Hieroglyphs Elbasan Ethiopic Georgian Glagolitic Gothic \
    Grantha Greek Gujarati Gurmukhi Han Hangul Hanunoo Hatran Hebrew Hiragana Imperial_Aramaic Inherited \
    Inscriptional_Pahlavi Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer Khojki \
    Khudawadi Lao Lepcha Limbu Linear_A Linear_B Lisu Lycian Lydian Mahajani Malayalam Mandaic Manichaean Marchen \
    Meetei_Mayek Mende_Kikakui Meroitic_Cursive Meroitic_Hieroglyphs Miao Modi Mongolian Mro Multani Myanmar Nabataean \
    New_Tai_Lue Newa Nko Ogham Ol_Chiki Old_Hungarian Old_Italic Old_North_Arabian Old_Permic Old_Persian \
    Old_South_Arabian Old_Turkic Oriya Osage Osmanya Pahawh_Hmong Palmyrene Pau_Cin_Hau Phags_Pa Phoenician \
    Psalter_Pahlavi Rejang Runic Samaritan Saurashtra Sharada Shavian Siddham SignWriting Sinhala Sora_Sompeng \
    Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Takri Tamil Tangut Telugu Thaana Thai \
    Tibetan Tifinagh Tirhuta Ugaritic Vai Warang_Citi Yi";

/// A part of an expression that matches one character.
enum Atom {
    /// The character with this code.
    Literal(u32),
    /// A class, translated.
    Class(String),
}

impl Atom {
    fn translated(self) -> String {
        match self {
            Self::Literal(code) => format!(r"\x{:02x}", if code < 0x80 { code } else { OUTSIDE }),
            Self::Class(class) => class,
        }
    }
}

/// Translates an expression. The compiler finds the errors that both syntaxes have in common.
pub(super) fn translate(pattern: &str) -> Result<String, String> {
    let pattern = expand_quotes(pattern);
    let mut translated = String::new();
    let mut rest = pattern.chars();
    let mut depth = 0_usize;
    while let Some(next) = rest.next() {
        match next {
            '.' | '*' | '+' | '?' | '|' | '^' | '$' => translated.push(next),
            '(' => {
                depth += 1;
                translated += &group(&mut rest)?;
            }
            ')' => {
                // Otherwise it could close a group that is put around the expression.
                depth = depth.checked_sub(1).ok_or("a ) has no matching (")?;
                translated.push(next);
            }
            '[' => translated += &class(&mut rest)?,
            '{' if is_repetition(rest.as_str()) => {
                translated += &format!("{{{}}}", until(&mut rest, "}")?);
            }
            '\\' if rest.as_str().starts_with(['A', 'z', 'b', 'B']) => {
                translated.push(next);
                translated.extend(rest.next());
            }
            _ => translated += &atom(next, &mut rest)?.translated(),
        }
    }
    Ok(translated)
}

/// Consumes `prefix` if the text starts with it.
fn skip(rest: &mut Chars<'_>, prefix: &str) -> bool {
    rest.as_str().strip_prefix(prefix).map(|after| *rest = after.chars()).is_some()
}

/// Consumes the text up to and including `end`, and returns it without `end`.
fn until<'a>(rest: &mut Chars<'a>, end: &str) -> Result<&'a str, String> {
    let (inner, after) = rest.as_str().split_once(end).ok_or_else(|| format!("a closing {end} is missing"))?;
    *rest = after.chars();
    Ok(inner)
}

/// Consumes at most `most` characters while they match, and returns them.
fn take<'a>(rest: &mut Chars<'a>, most: usize, is_wanted: fn(&u8) -> bool) -> &'a str {
    let text = rest.as_str();
    let (taken, after) = text.split_at(text.bytes().take(most).take_while(is_wanted).count());
    *rest = after.chars();
    taken
}

/// Returns true if the text after a `{` continues a repetition. Any other `{` is a literal.
fn is_repetition(text: &str) -> bool {
    let Some((counts, _)) = text.split_once('}') else { return false };
    let (least, most) = counts.split_once(',').unwrap_or((counts, ""));
    !least.is_empty() && least.bytes().chain(most.bytes()).all(|byte| byte.is_ascii_digit())
}

/// Translates the start of a group, after its `(`.
fn group(rest: &mut Chars<'_>) -> Result<String, String> {
    if ["?=", "?!", "?<=", "?<!"].iter().any(|start| rest.as_str().starts_with(start)) {
        return Err("RE2 does not support lookahead and lookbehind".to_owned());
    }
    if skip(rest, "?P<") || skip(rest, "?<") {
        until(rest, ">")?;
    } else if skip(rest, "?") {
        let flags = take(rest, usize::MAX, |byte| b"imsU-".contains(byte));
        return match rest.as_str().starts_with(')') {
            true => Ok(format!("(?{flags}")),
            false if skip(rest, ":") => Ok(format!("(?{flags}:")),
            false => Err("the flags of RE2 are i, m, s and U".to_owned()),
        };
    }
    Ok("(?:".to_owned())
}

/// Translates a bracketed class, after its `[`. RE2 has no nested classes and no set operators.
fn class(rest: &mut Chars<'_>) -> Result<String, String> {
    let next = |rest: &mut Chars<'_>| atom(rest.next().ok_or("a closing ] is missing")?, rest);
    let start = if skip(rest, "^") { "[^" } else { "[" };
    let mut items = String::new();
    while items.is_empty() || !skip(rest, "]") {
        if rest.as_str().contains(":]") && skip(rest, "[:") {
            let name = until(rest, ":]")?;
            if !name.trim_start_matches('^').bytes().all(|byte| byte.is_ascii_lowercase()) {
                return Err(format!("{name:?} is not a character class"));
            }
            items += &format!("[:{name}:]");
            continue;
        }
        let first = next(rest)?;
        let is_range = matches!(first, Atom::Literal(_)) && !rest.as_str().starts_with("-]") && skip(rest, "-");
        items += &first.translated();
        if is_range {
            let last @ Atom::Literal(_) = next(rest)? else { return Err("a range ends with a class".to_owned()) };
            items += &format!("-{}", last.translated());
        }
    }
    Ok(format!("{start}{items}]"))
}

/// Parses a literal or an escape sequence that starts with `first`.
fn atom(first: char, rest: &mut Chars<'_>) -> Result<Atom, String> {
    if first != '\\' {
        return Ok(Atom::Literal(first.into()));
    }
    let code = |digits: &str, radix| {
        u32::from_str_radix(digits, radix).map(Atom::Literal).map_err(|_| format!("{digits:?} is not a character code"))
    };
    match take(rest, 3, |byte| (b'0'..=b'7').contains(byte)) {
        "" => {}
        digit if digit.len() == 1 && digit != "0" => return Err("RE2 does not support backreferences".to_owned()),
        octal => return code(octal, 8),
    }
    match rest.next().ok_or("the expression ends with a backslash")? {
        kind @ ('p' | 'P') if skip(rest, "{") => unicode_class(until(rest, "}")?, kind == 'P'),
        kind @ ('p' | 'P') => unicode_class(take(rest, 1, u8::is_ascii_alphabetic), kind == 'P'),
        'x' if skip(rest, "{") => code(until(rest, "}")?, 16),
        'x' => code(take(rest, 2, u8::is_ascii_hexdigit), 16),
        class @ ('d' | 'D' | 's' | 'S' | 'w' | 'W') => Ok(Atom::Class(format!(r"\{class}"))),
        'a' => Ok(Atom::Literal(0x07)),
        't' => Ok(Atom::Literal(0x09)),
        'n' => Ok(Atom::Literal(0x0a)),
        'v' => Ok(Atom::Literal(0x0b)),
        'f' => Ok(Atom::Literal(0x0c)),
        'r' => Ok(Atom::Literal(0x0d)),
        other if other.is_ascii_alphanumeric() => Err(format!(r"\{other} is not a valid escape sequence")),
        other => Ok(Atom::Literal(other.into())),
    }
}

fn unicode_class(name: &str, is_negated: bool) -> Result<Atom, String> {
    let (name, is_negated) = name.strip_prefix('^').map_or((name, is_negated), |name| (name, !is_negated));
    let members = match CLASSES.iter().find(|(known, _)| *known == name) {
        Some((_, members)) => (*members).to_owned(),
        None if EMPTY_CLASSES.split(' ').any(|known| known == name) => Atom::Literal(OUTSIDE).translated(),
        None => return Err(format!("{name:?} is not a Unicode category or script")),
    };
    Ok(Atom::Class(format!("[{}{members}]", if is_negated { "^" } else { "" })))
}

/// Replaces each `\Q…\E` in a regular expression with the escaped text. Kafka uses RE2, which has this syntax, and
/// Java's `Pattern.quote` writes it. Without `\E`, the quote extends to the end.
#[must_use]
pub fn expand_quotes(pattern: &str) -> String {
    let mut expanded = String::with_capacity(pattern.len());
    let mut rest = pattern.chars();
    while let Some(next) = rest.next() {
        if next != '\\' {
            expanded.push(next);
        } else if let Some(quote) = rest.as_str().strip_prefix('Q') {
            let (literal, after) = quote.split_once(r"\E").unwrap_or((quote, ""));
            for character in literal.chars() {
                if r"\.+*?()|[]{}^$#&-~".contains(character) {
                    expanded.push('\\');
                }
                expanded.push(character);
            }
            rest = after.chars();
        } else {
            // The escaped character may be a backslash, which does not start a quote.
            expanded.push(next);
            expanded.extend(rest.next());
        }
    }
    expanded
}
