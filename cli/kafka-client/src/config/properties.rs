//! The syntax of properties files.
//!
//! Java treats a backslash as an escape, and kcat does not. So the property decides: those that only Java has, or in
//! which kcat has no use for a backslash, are unescaped, and the others are literal.

use std::{collections::BTreeMap, fs::File, io::Read, path::Path};

use super::error::Problem;

const FILE_BYTES_MAX: u64 = 4 << 20;
const NAME_BYTES_MAX: usize = 200;
const JAVA_PREFIXES: [&str; 4] = ["bootstrap.servers", "sasl.jaas.config", "ssl.truststore.", "ssl.keystore."];
/// The properties of kcat whose value may end in a backslash, which otherwise continues the line.
const SINGLE_LINE: [&str; 4] = ["sasl.username", "sasl.password", "ssl.key.password", "ssl.ca.location"];

/// The properties that have not been used yet, each with its line number.
pub(super) struct Properties(BTreeMap<String, (usize, String)>);

pub(super) struct Property {
    pub(super) name: &'static str,
    pub(super) value: String,
}

impl Properties {
    pub(super) fn parse(text: &str) -> Result<Self, Problem> {
        let text = text.replace("\r\n", "\n");
        let lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches('\u{feff}').trim());
        let mut lines = (1..).zip(lines);
        let mut properties = BTreeMap::new();
        while let Some((number, line)) = lines.next() {
            if line.is_empty() || line.starts_with(['#', '!']) {
                continue;
            }
            // The line is not quoted, because it may be part of a secret.
            let invalid = || Problem(format!("line {number} is not NAME=VALUE; to continue a line, end it with \\"));
            let (name, value) = split(line).ok_or_else(invalid)?;
            let mut value = value.to_owned();
            while is_continued(&value) && !SINGLE_LINE.contains(&name.as_str()) {
                value.pop();
                value.push_str(lines.next().map_or("", |(_, line)| line));
            }
            let is_java = JAVA_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
            properties.insert(name, (number, if is_java { unescape(&value) } else { value }));
        }
        Ok(Self(properties))
    }

    /// Removes a property with all of its names, and returns the last one in the file, even if it is empty.
    pub(super) fn take_even_empty(&mut self, names: &[&'static str]) -> Option<Property> {
        let found = names.iter().filter_map(|name| Some((self.0.remove(*name)?, *name)));
        found.max().map(|((_, value), name)| Property { name, value })
    }

    /// Removes a property with all of its names, and returns the last one in the file, unless it is empty.
    pub(super) fn take(&mut self, names: &[&'static str]) -> Option<Property> {
        self.take_even_empty(names).filter(|property| !property.value.is_empty())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

/// Reads a file of limited size. The error is the cause and the remedy.
pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    match read {
        Ok(size) if size as u64 <= FILE_BYTES_MAX => Ok(bytes),
        Ok(_) => Err(format!("the file is larger than {} MiB; check the path", FILE_BYTES_MAX >> 20)),
        Err(error) => Err(format!("{}; check the path and its permissions", error.to_string().to_lowercase())),
    }
}

/// Splits a line at `=`, `:` or a space. Returns `None` unless it begins with something like a property name.
fn split(line: &str) -> Option<(String, &str)> {
    let end = line.find(|character: char| !character.is_ascii_alphanumeric() && !"._-".contains(character))?;
    let (name, rest) = line.split_at(end);
    let is_dotted = name.contains('.');
    let value = match rest.trim_start().strip_prefix(['=', ':']) {
        Some(value) => value,
        None if is_dotted && rest.starts_with(char::is_whitespace) => rest,
        None => return None,
    };
    let is_word = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || b"_-".contains(&byte));
    let name = name.to_ascii_lowercase();
    let name = name.strip_prefix("kafka.").unwrap_or(&name);
    ((is_dotted || is_word) && name.len() <= NAME_BYTES_MAX).then(|| (name.to_owned(), value.trim_start()))
}

fn is_continued(value: &str) -> bool {
    value.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// Resolves the escapes of `java.util.Properties`.
fn unescape(value: &str) -> String {
    let mut units = Vec::new();
    let mut characters = value.chars();
    while let Some(mut character) = characters.next() {
        if character == '\\' {
            let digits = characters.as_str().strip_prefix('u').and_then(|rest| rest.get(..4));
            if let Some(unit) = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok()) {
                units.push(unit);
                characters.nth(4);
                continue;
            }
            character = characters.next().map_or('\\', escaped);
        }
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16_lossy(&units)
}

/// Returns the character that a backslash and this one stand for.
pub(super) fn escaped(character: char) -> char {
    match character {
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'f' => '\u{c}',
        other => other,
    }
}
