//! Checks that `docs/openapi.json` matches the code. `make expectations` regenerates the file.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::Path;

#[test]
fn the_reference_says_what_the_interface_does() {
    let text = quorate_http::document().unwrap();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json");
    snapbox::assert_data_eq!(text, snapbox::Data::read_from(&path, None).raw());
}

#[test]
fn each_operation_has_an_id_of_its_own() {
    let document = quorate_http::document().unwrap();
    let mut seen = std::collections::BTreeSet::new();
    for id in document.lines().filter(|line| line.contains("\"operationId\"")) {
        assert!(seen.insert(id), "{id}");
    }
    assert!(!seen.is_empty());
}
