//! Parses `Debug` output into a tree, so that structs of two crates can be compared by field name.

use std::collections::BTreeMap;

#[derive(Debug, PartialEq)]
pub(super) enum Tree {
    Struct(BTreeMap<String, Tree>),
    List(Vec<Tree>),
    /// A number, a text or null.
    Leaf(String),
}

impl Tree {
    /// Whether this is null, an empty text or an empty list.
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Self::Struct(_) => false,
            Self::List(elements) => elements.is_empty(),
            Self::Leaf(text) => ["None", "\"\"", "b\"\""].contains(&text.as_str()),
        }
    }
}

/// The tree of a value. Structs with one nameless field, such as `Some`, are left out.
pub(super) fn tree(value: &impl std::fmt::Debug) -> Tree {
    let text = format!("{value:?}");
    let mut rest = text.as_str();
    let tree = parse(&mut rest);
    assert_eq!(rest, "", "{text}");
    tree
}

fn parse(rest: &mut &str) -> Tree {
    let is_text = rest.starts_with('"') || rest.starts_with("b\"");
    let end =
        if is_text { end_of_text(rest) } else { rest.find(['{', '(', '[', ',', ']', ')', '}']).unwrap_or(rest.len()) };
    let (name, after) = rest.split_at(end);
    *rest = after;
    match after.chars().next().filter(|_| !is_text) {
        Some('{') => {
            let field = |rest: &mut &str| {
                let (name, value) = rest.split_once(": ").unwrap();
                *rest = value;
                (name.trim().to_owned(), parse(rest))
            };
            Tree::Struct(elements(rest, '}', field).into_iter().collect())
        }
        Some('[') => Tree::List(elements(rest, ']', parse)),
        Some('(') => match elements(rest, ')', parse).pop().unwrap() {
            Tree::List(mut parts) if name == "Records" => parts.pop().unwrap(),
            inner => inner,
        },
        _ => Tree::Leaf(uuid(name).unwrap_or_else(|| name.trim_end().to_owned())),
    }
}

fn elements<T>(rest: &mut &str, close: char, element: impl Fn(&mut &str) -> T) -> Vec<T> {
    let mut elements = Vec::new();
    loop {
        *rest = rest[1..].trim_start();
        if let Some(after) = rest.strip_prefix(close) {
            *rest = after;
            return elements;
        }
        elements.push(element(rest));
        *rest = rest.trim_start();
        if let Some(after) = rest.strip_prefix(close) {
            *rest = after;
            return elements;
        }
    }
}

fn end_of_text(text: &str) -> usize {
    let mut is_escaped = false;
    let start = text.find('"').unwrap() + 1;
    let end = text[start..].find(|character| {
        let is_end = character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_end
    });
    start + end.unwrap() + 1
}

/// The decimal number of a UUID in its usual notation.
fn uuid(text: &str) -> Option<String> {
    let is_uuid =
        text.split('-').count() == 5 && text.chars().all(|character| character == '-' || character.is_ascii_hexdigit());
    is_uuid.then(|| u128::from_str_radix(&text.replace('-', ""), 16).unwrap().to_string())
}
