//! The syntax of `sasl.jaas.config`: `MODULE required NAME="VALUE" …;`.

use std::collections::BTreeMap;

use super::properties::escaped;

/// Parses the options of the only login module.
pub(super) fn options(text: &str) -> Option<BTreeMap<String, String>> {
    let (_module, rest) = word(text)?;
    let (_flag, mut rest) = word(rest)?;
    let mut options = BTreeMap::new();
    while !matches!(rest.trim(), "" | ";") {
        let (name, after) = word(rest)?;
        let (value, after) = value(after.trim_start().strip_prefix('=')?.trim_start())?;
        options.insert(name.to_owned(), value);
        rest = after;
    }
    Some(options)
}

/// Splits off a word without quotes.
fn word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let end = text.find(|character: char| character.is_whitespace() || "=;\"'".contains(character));
    Some(text.split_at(end.unwrap_or(text.len()))).filter(|(word, _)| !word.is_empty())
}

/// Splits off a word, or a string in either kind of quotes.
fn value(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let Some(quote @ ('"' | '\'')) = characters.next() else {
        return word(text).map(|(word, rest)| (word.to_owned(), rest));
    };
    let mut value = String::new();
    loop {
        match characters.next()? {
            '\\' => value.push(escaped(characters.next()?)),
            character if character == quote => return Some((value, characters.as_str())),
            character => value.push(character),
        }
    }
}
