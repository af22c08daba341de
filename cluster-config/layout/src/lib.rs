//! Test support that pins the layout of stored types. `docs/internals/formats.md` lists its uses.
//!
//! bincode identifies fields and variants by position, so a round trip still passes after two of them are swapped. This
//! crate describes a type by the calls that its `Deserialize` implementation makes. The `serde-reflection` crate does
//! the same, but cannot trace private nested enums, or strings that have different validation rules.

mod trace;

use std::{collections::BTreeSet, env, fs};

use serde::de::DeserializeOwned;

/// Returns one line for each struct and each enum variant that a `T` can contain. The type must not be recursive.
#[must_use]
pub fn layout<T: DeserializeOwned>() -> Vec<String> {
    trace::explore::<T>().0.into_iter().collect()
}

/// Returns values that together contain each variant. The numbers in a value count up from 1.
#[must_use]
pub fn samples<T: DeserializeOwned>() -> Vec<T> {
    trace::explore().1
}

/// Formats bytes as hexadecimal digits.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Compares a set of lines with a file, whose path is relative to the package. `make expectations` adds new lines to
/// the file, but never changes or removes one.
///
/// # Panics
/// If they differ.
#[track_caller]
pub fn assert_pinned(path: &str, lines: impl IntoIterator<Item = String>) {
    let found: BTreeSet<String> = lines.into_iter().collect();
    let pinned: BTreeSet<String> = fs::read_to_string(path).unwrap_or_default().lines().map(str::to_owned).collect();
    let lost = Vec::from_iter(pinned.difference(&found));
    let new = Vec::from_iter(found.difference(&pinned));
    assert!(
        lost.is_empty(),
        "{path}: a stored format has changed; see docs/internals/formats.md\npinned: {lost:#?}\nfound: {new:#?}"
    );
    if env::var_os("SNAPSHOTS").is_some_and(|action| action == "overwrite") {
        let text: String = found.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(path, text).unwrap_or_else(|error| panic!("{path}: {error}"));
    } else {
        assert!(new.is_empty(), "{path} lacks {new:#?}\ngive them a metadata level, and run `make expectations`");
    }
}

#[cfg(test)]
mod tests {
    #![expect(dead_code, reason = "the types are only traced")]
    use std::collections::BTreeMap;

    use serde::Deserialize;

    #[derive(Deserialize)]
    struct Id(u64);

    #[derive(Deserialize)]
    enum Inner {
        Unit,
        Pair(Id, [u8; 3]),
    }

    #[derive(Deserialize)]
    enum Outer {
        List(Vec<Option<Inner>>),
        Named { from: u32, to: BTreeMap<String, (bool, i16)> },
    }

    #[test]
    fn the_layout_has_the_positions_of_all_fields_and_nested_variants() {
        let expected = [
            "Id(u64)",
            "Inner 00 Unit",
            "Inner 01 Pair(Id, [u8; 3])",
            "Outer 00 List(Vec<Option<Inner>>)",
            "Outer 01 Named { from: u32, to: Map<String, (bool, i16)> }",
        ];
        assert_eq!(super::layout::<Outer>(), expected);
    }
}
