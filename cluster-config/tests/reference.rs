//! Checks that `docs/reference/configuration.md` matches the documentation and defaults of the settings types, and
//! `docs/reference/topic-options.md` the table of topic options. `make expectations` regenerates both.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, fmt::Write, fs, path::Path};

use quorate_cluster_config::{
    Loaded, NodeConfig, Sources,
    topic_options::{OptionClass, TOPIC_OPTIONS},
};

/// The files that declare settings, and the prefix of their keys.
const DECLARED: [(&str, &str); 12] = [
    ("", "src/node.rs"),
    ("", "src/node/extended.rs"),
    ("raft.", "src/node/raft.rs"),
    ("log.", "src/node/log.rs"),
    ("limits.", "src/node/limits.rs"),
    ("retention.", "src/node/retention.rs"),
    ("compaction.", "src/node/compaction.rs"),
    ("archive.", "src/node/archive.rs"),
    ("kafka.", "src/node/kafka.rs"),
    ("tls.", "src/node/tls.rs"),
    ("http.", "src/node/http.rs"),
    ("healing.", "src/node/extended.rs"),
];

/// The documentation of the public fields of a file.
fn fields(source: &str) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    let mut doc = String::new();
    for line in source.lines().map(str::trim) {
        if let Some(text) = line.strip_prefix("///") {
            doc = format!("{doc} {}", text.trim()).trim().to_owned();
        } else if let Some(field) = line.strip_prefix("pub ").and_then(|rest| rest.split_once(": ")) {
            found.insert(field.0.to_owned(), std::mem::take(&mut doc));
        } else if !line.starts_with("#[") && !line.starts_with(")]") {
            doc.clear();
        }
    }
    found
}

/// Replaces links of rustdoc by their text, since they do not work in Markdown.
fn without_links(doc: &str) -> String {
    let mut text = doc.to_owned();
    while let Some(start) = text.find("[`") {
        let Some(end) = text[start..].find(']').map(|end| start + end) else { break };
        let inner = text[start + 1..end].to_owned();
        let after = match text[end + 1..].strip_prefix('(').and_then(|rest| rest.find(')')) {
            Some(length) => end + length + 3,
            None => end + 1,
        };
        text.replace_range(start..after, &inner);
    }
    text
}

fn reference() -> String {
    let crate_directory = Path::new(env!("CARGO_MANIFEST_DIR"));
    let arguments =
        Sources { flags: vec![("data_dir".to_owned(), "/var/lib/quorate".to_owned())], ..Sources::default() };
    let Loaded { settings, .. } = NodeConfig::load(&arguments).unwrap();
    let defaults: BTreeMap<String, String> =
        settings.into_iter().map(|setting| (setting.key.to_string(), setting.value.to_string())).collect();
    let mut text = String::from(
        "# Configuration of a node\n\nThis page is generated from the source code; do not edit it. Flags override \
         environment variables, which override the configuration file (TOML, `--config FILE`), which overrides the \
         defaults. The key `log.writer_threads` is `writer_threads` in the `[log]` table of the file and \
         `QUORATE_LOG__WRITER_THREADS` in the environment. Unknown keys are rejected. `quorate-node config show` \
         prints each value and its source.\n\n| key | default | meaning |\n|---|---|---|\n",
    );
    for (prefix, file) in DECLARED {
        let documented = fields(&fs::read_to_string(crate_directory.join(file)).unwrap());
        for (field, doc) in documented {
            let key = format!("{prefix}{field}");
            let Some(default) = defaults.get(&key) else { continue };
            let default = if key == "data_dir" { "(required)".to_owned() } else { format!("`{default}`") };
            writeln!(text, "| `{key}` | {} | {} |", default.replace("``", "(none)"), without_links(&doc)).unwrap();
        }
    }
    text
}

#[test]
fn the_reference_says_what_the_types_say() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/configuration.md");
    let reference = reference();
    assert!(reference.lines().count() > 25, "{reference}");
    snapbox::assert_data_eq!(reference, snapbox::Data::read_from(&path, None).raw());
}

#[test]
fn the_reference_of_topic_options_ends_with_their_table() {
    const HEADER: &str = "| option | class | default | values | description |\n|---|---|---|---|---|\n";
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/topic-options.md");
    let mut page = fs::read_to_string(&path).unwrap().split_once(HEADER).unwrap().0.to_owned() + HEADER;
    for option in TOPIC_OPTIONS {
        let default = option.default.filter(|value| !value.is_empty()).map(|value| format!("`{value}`"));
        let values = match option.class {
            OptionClass::Rejected(reason) => format!("any other is rejected: {reason}"),
            _ => option.value_type.to_string(),
        };
        let name = option.name;
        let class = option.class.name();
        let default = default.unwrap_or_default();
        writeln!(page, "| `{name}` | {class} | {default} | {values} | {} |", option.description).unwrap();
    }
    snapbox::assert_data_eq!(page, snapbox::Data::read_from(&path, None).raw());
}
