//! Checks the style of the whole workspace: dependencies between packages, plain statements, and unfinished code.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

const GENERATED: &str = "raft/rocksdb/bindings.rs";

/// The workspace packages that each package may depend on. Dependencies point down only; see `ARCHITECTURE.md`.
const MAY_USE: &[(&str, &[&str])] = &[
    ("quorate-archive-format", &["quorate-log-engine", "quorate-record", "quorate-cluster-config"]),
    ("quorate-archive", &["quorate-archive-format", "quorate-log-engine", "quorate-cluster-config"]),
    ("quorate-archive-s3", &["quorate-archive", "quorate-protocol", "quorate-cluster-config"]),
    ("quorate-scheduler", &[]),
    ("quorate-test-runner", &[]),
    ("bindgen", &[]),
    ("tracing-attributes", &[]),
    ("quorate-planted-bugs", &[]),
    ("quorate-layout", &[]),
    ("quorate-budget", &["quorate-cluster-config"]),
    ("quorate-cluster-config", &[]),
    ("quorate-record", &[]),
    ("quorate-log-engine", &["quorate-record", "quorate-cluster-config"]),
    ("quorate-key-index", &["quorate-log-engine", "quorate-record", "quorate-cluster-config"]),
    ("quorate-faulty-vfs", &["quorate-log-engine"]),
    ("quorate-metadata", &["quorate-cluster-config"]),
    (
        "quorate-partition-state",
        &["quorate-archive-format", "quorate-log-engine", "quorate-record", "quorate-cluster-config"],
    ),
    (
        "quorate-raft",
        &[
            "quorate-partition-state",
            "quorate-key-index",
            "quorate-archive",
            "quorate-metadata",
            "quorate-log-engine",
            "quorate-record",
            "quorate-cluster-config",
        ],
    ),
    ("quorate-protocol", &["quorate-record", "quorate-cluster-config"]),
    ("quorate", &["quorate-protocol", "quorate-record", "quorate-cluster-config"]),
    ("quorate-views", &["quorate", "quorate-cluster-config"]),
    ("quorate-http", &["quorate", "quorate-views", "quorate-budget", "quorate-cluster-config"]),
    (
        "quorate-node",
        &[
            // For its HTTP interface, which is a client of the cluster.
            "quorate",
            "quorate-archive",
            "quorate-archive-s3",
            "quorate-http",
            "quorate-node-kafka",
            "quorate-node-broker",
            "quorate-node-cluster",
            "quorate-raft",
            "quorate-metadata",
            "quorate-log-engine",
            "quorate-protocol",
            "quorate-cluster-config",
        ],
    ),
    (
        "quorate-node-kafka",
        &[
            "quorate-node-broker",
            "quorate-node-cluster",
            "quorate-coordinator",
            "quorate-kafka-protocol",
            "quorate-metadata",
            "quorate-log-engine",
            "quorate-protocol",
            "quorate-record",
            "quorate-cluster-config",
        ],
    ),
    (
        "quorate-node-broker",
        &[
            "quorate-node-cluster",
            "quorate-coordinator",
            "quorate-raft",
            "quorate-archive",
            "quorate-metadata",
            "quorate-log-engine",
            "quorate-protocol",
            "quorate-record",
            "quorate-cluster-config",
        ],
    ),
    (
        "quorate-node-cluster",
        &[
            "quorate-budget",
            "quorate-raft",
            "quorate-metadata",
            "quorate-log-engine",
            "quorate-record",
            "quorate-protocol",
            "quorate-cluster-config",
        ],
    ),
    ("quorate-coordinator", &["quorate-protocol", "quorate-cluster-config"]),
    ("quorate-kafka-protocol", &[]),
    ("quorate-kafka-client", &["quorate-kafka-protocol", "quorate-protocol", "quorate-cluster-config"]),
    (
        "quorate-fake-kafka",
        &["quorate-kafka-client", "quorate-kafka-protocol", "quorate-record", "quorate-cluster-config"],
    ),
    ("quorate-mirror", &["quorate", "quorate-kafka-client", "quorate-record"]),
    // Uses the log engine only for `quorate log inspect`, which reads the files of a node that may be down.
    (
        "quorate-cli",
        &[
            "quorate",
            "quorate-views",
            "quorate-mirror",
            "quorate-kafka-client",
            "quorate-log-engine",
            "quorate-cluster-config",
        ],
    ),
    ("quorate-cookbook", &["quorate", "quorate-testing"]),
    ("quorate-released", &[]),
    ("quorate-released-8424bcc", &[]),
    ("quorate-released-cookbook-8424bcc", &["quorate", "quorate-testing"]),
    (
        "quorate-testing",
        &["quorate", "quorate-node", "quorate-faulty-vfs", "quorate-cluster-config", "quorate-scheduler"],
    ),
    (
        "quorate-chaos-tests",
        &[
            "quorate-mirror",
            "quorate-kafka-client",
            "quorate-fake-kafka",
            "quorate",
            "quorate-testing",
            "quorate-node",
            "quorate-log-engine",
            "quorate-archive",
            "quorate-faulty-vfs",
            "quorate-cluster-config",
        ],
    ),
];

/// The only packages that may use certain external ones, also in tests. A name that ends in `*` is a prefix.
const CONFINED: [(&str, &[&str]); 8] = [
    ("object_store", &["quorate-archive-s3"]),
    ("openraft*", &["quorate-raft"]),
    ("rocksdb", &["quorate-raft"]),
    ("rdkafka*", &["quorate-chaos-tests"]),
    // TLS is set up in one place, so that all of it names the same cryptography.
    ("rustls*", &["quorate-protocol"]),
    ("tokio-rustls", &["quorate-protocol"]),
    // Certificates are made by nodes. The tests of the node and of the protocol need some.
    ("rcgen", &["quorate-node-cluster", "quorate-node", "quorate-protocol"]),
    (
        "tarpc",
        &[
            "quorate-protocol",
            "quorate",
            "quorate-node",
            "quorate-node-cluster",
            "quorate-cli",
            "quorate-released-8424bcc",
        ],
    ),
];

/// Packages that must not use async code.
const SYNCHRONOUS: &[&str] = &[
    "quorate-key-index",
    "quorate-partition-state",
    "quorate-archive-format",
    "quorate-log-engine",
    "quorate-faulty-vfs",
    "quorate-record",
    "quorate-cluster-config",
    "quorate-metadata",
    "quorate-kafka-protocol",
];

struct Package {
    name: String,
    manifest: PathBuf,
    /// The name of each dependency, and whether only tests, the build or builds with planted bugs need it.
    dependencies: Vec<(String, bool)>,
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

fn cargo(arguments: &str) -> String {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo).args(arguments.split(' ')).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn packages() -> Vec<Package> {
    let metadata: Value = serde_json::from_str(&cargo("metadata --no-deps --offline --format-version 1")).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let is_planted =
        |dependency: &Value| dependency["name"] == "quorate-planted-bugs" && dependency["optional"] == true;
    let packages = metadata["packages"].as_array().unwrap().iter().map(|package| Package {
        name: text(&package["name"]),
        manifest: text(&package["manifest_path"]).into(),
        dependencies: (package["dependencies"].as_array().unwrap().iter())
            .map(|dependency| (text(&dependency["name"]), !dependency["kind"].is_null() || is_planted(dependency)))
            .collect(),
    });
    packages.collect()
}

#[test]
fn dependencies_point_down() {
    let may_use: BTreeMap<_, _> = MAY_USE.iter().copied().collect();
    let packages = packages();
    assert!(packages.len() >= 9, "the workspace was not found");
    let mut wrong = Vec::new();
    for Package { name, dependencies, .. } in &packages {
        let Some(allowed) = may_use.get(name.as_str()) else {
            wrong.push(format!("{name} is not in the table of this test"));
            continue;
        };
        let inner =
            dependencies.iter().filter(|(dependency, tests)| may_use.contains_key(dependency.as_str()) && !tests);
        let forbidden = inner.filter(|(dependency, _)| !allowed.contains(&dependency.as_str()));
        wrong.extend(forbidden.map(|(dependency, _)| format!("{name} must not use {dependency}")));
        for (confined, homes) in CONFINED {
            let is_it = |dependency: &str| match confined.strip_suffix('*') {
                Some(prefix) => dependency.starts_with(prefix),
                None => dependency == confined,
            };
            if !homes.contains(&name.as_str()) && dependencies.iter().any(|(dependency, _)| is_it(dependency)) {
                wrong.push(format!("{name} must not use {confined}"));
            }
        }
        let is_async = dependencies.iter().any(|(dependency, tests)| dependency.starts_with("tokio") && !tests);
        if SYNCHRONOUS.contains(&name.as_str()) && is_async {
            wrong.push(format!("{name} is synchronous and must not use tokio"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn no_product_crate_depends_on_the_chaos_tests() {
    let (inside, outside): (Vec<_>, Vec<_>) =
        packages().into_iter().partition(|package| package.manifest.starts_with(root().join("chaos-tests")));
    assert!(!inside.is_empty(), "the chaos tests were not found");
    for Package { name, dependencies, .. } in outside {
        let used = dependencies.iter().find(|(dependency, _)| inside.iter().any(|inner| inner.name == *dependency));
        assert_eq!(used, None, "{name} depends on a crate in chaos-tests/");
    }
}

/// An additional feature on a crate would make cargo compile that crate again, and all that depend on it.
#[test]
fn the_tests_reuse_the_build_of_the_demo() {
    let crates = |selection: &str| -> BTreeSet<String> {
        let tree = cargo(&format!("tree --locked --prefix none --format {{p}}:{{f}} {selection}"));
        tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    };
    let demo = crates("--edges no-dev --package quorate-cli --package quorate-node");
    assert!(demo.len() > 100, "{demo:?}");
    for tests in ["--workspace", "--workspace --features quorate-chaos-tests/librdkafka"] {
        let tests = crates(tests);
        let rebuilt: Vec<_> = demo.difference(&tests).collect();
        assert!(rebuilt.is_empty(), "the tests add features to these; add them to the demo, too: {rebuilt:#?}");
    }
}

/// All Rust files of the workspace.
fn sources() -> Vec<(PathBuf, String)> {
    let mut directories = vec![root()];
    let mut sources = Vec::new();
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).unwrap().map(Result::unwrap) {
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            if path.is_dir() {
                if name != "target" && !name.starts_with('.') {
                    directories.push(path);
                }
            } else if name.ends_with(".rs") && !path.ends_with(GENERATED) {
                let text = fs::read_to_string(&path).unwrap();
                sources.push((path, text));
            }
        }
    }
    assert!(sources.len() > 100, "the sources were not found");
    sources
}

/// Returns the first segment of each path in a use tree: `a` and `d` for `{a::{b, c}, d}`.
fn first_segments(tree: &str) -> Vec<&str> {
    let word = |text| str::split(str::trim_start(text), |c: char| !c.is_alphanumeric() && c != '_').next().unwrap();
    if !tree.starts_with('{') {
        return vec![word(tree)];
    }
    let mut depth = 0;
    let mut segments = Vec::new();
    for (at, character) in tree.char_indices() {
        depth += i32::from(character == '{') - i32::from(character == '}');
        match (depth, character) {
            (0, _) => break,
            (1, '{' | ',') => segments.push(word(&tree[at + 1..])),
            _ => {}
        }
    }
    // A trailing comma is followed by no path.
    segments.retain(|segment| !segment.is_empty());
    segments
}

/// Returns the top-level modules of a crate, each with those that it imports outside of tests.
fn module_imports(directory: &Path) -> BTreeMap<String, BTreeSet<String>> {
    let lib = fs::read_to_string(directory.join("lib.rs")).unwrap();
    let mut reexported = BTreeMap::new();
    for statement in lib.split(" use ").skip(1).filter_map(|rest| rest.split(';').next()) {
        let module = first_segments(statement)[0];
        reexported.extend(statement.split([':', '{', '}', ',']).map(|name| (name.trim(), module)));
    }
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, text) in sources() {
        let Ok(path) = path.with_extension("").strip_prefix(directory).map(Path::to_owned) else { continue };
        let module = path.iter().next().unwrap().to_str().unwrap();
        if ["lib", "main"].contains(&module) || path.ends_with("tests") {
            continue;
        }
        let code = text.split("mod tests {").next().unwrap().lines().filter(|line| !line.trim().starts_with("//"));
        let mut code = code.collect::<String>();
        if path == Path::new(module) || path == Path::new(module).join("mod") {
            code = code.replace("super::", "crate::");
        }
        let names = code.split("crate::").skip(1).flat_map(first_segments);
        let used = names.map(|name| reexported.get(name).copied().unwrap_or(name)).filter(|used| *used != module);
        imports.entry(module.to_owned()).or_default().extend(used.map(str::to_owned));
    }
    imports
}

#[test]
fn the_modules_of_the_node_have_no_import_cycle() {
    for layer in ["src", "kafka/src", "broker/src", "cluster/src"] {
        let mut imports = module_imports(&root().join("node").join(layer));
        assert!(imports.values().filter(|used| !used.is_empty()).count() > 4, "node/{layer}: {imports:?}");
        // Remove modules that import none of the rest, or that none of the rest imports. Only cycles remain.
        loop {
            let imports_none = |module: &String| !imports[module].iter().any(|used| imports.contains_key(used));
            let is_unused = |module: &String| !imports.values().any(|used| used.contains(module));
            let Some(module) = imports.keys().find(|module| imports_none(module) || is_unused(module)).cloned() else {
                break;
            };
            imports.remove(&module);
        }
        assert!(imports.is_empty(), "an import cycle in node/{layer}: {imports:#?}");
    }
}

/// `docs/operations/operating.md` names this target, which is not the module path of the crate.
#[test]
fn the_kafka_layer_logs_to_its_documented_target() {
    let kafka = sources().into_iter().filter(|(path, _)| path.starts_with(root().join("node/kafka")));
    let mut calls = 0;
    for (path, text) in kafka {
        for call in text.split("tracing::").skip(1).filter(|call| !call.starts_with("level_filters")) {
            let has_target = call.split_once("!(").is_some_and(|(_, rest)| rest.trim_start().starts_with("target: "));
            assert!(has_target, "{}: call the macro by its path, with `target: log::TARGET`", path.display());
            calls += 1;
        }
    }
    assert!(calls > 0);
}

/// rustfmt does not wrap comments. Tables and code blocks cannot be wrapped.
#[test]
fn comments_are_no_wider_than_the_code() {
    let mut found = Vec::new();
    for (path, text) in sources().into_iter().filter(|(path, _)| !path.starts_with(root().join("sdk/released"))) {
        let mut is_code = false;
        for (index, line) in text.lines().enumerate().filter(|(_, line)| line.trim_start().starts_with("//")) {
            let comment = line.trim_start_matches([' ', '/', '!']);
            is_code ^= comment.starts_with("```");
            if line.chars().count() > 120 && !is_code && !comment.starts_with('|') {
                found.push(format!("{}:{}", path.display(), index + 1));
            }
        }
    }
    assert!(found.is_empty(), "wrap these comments at 120 columns: {found:#?}");
}

#[test]
fn no_statement_binds_a_tuple_that_it_builds() {
    let mut found = Vec::new();
    for (path, text) in sources().into_iter().filter(|(path, _)| !path.starts_with(root().join("sdk/released"))) {
        let statements =
            text.match_indices("let (").filter(|(at, _)| text[..*at].trim_end_matches(' ').ends_with('\n'));
        for (at, _) in statements {
            let after_pattern = after_parentheses(&text[at + "let ".len()..]).map(|(_, rest)| rest.trim_start());
            let value = after_pattern.and_then(|rest| after_parentheses(rest.strip_prefix('=')?.trim_start()));
            if value.is_some_and(|(has_comma, rest)| has_comma && rest.starts_with(';')) {
                found.push(format!("{}:{}", path.display(), text[..at].lines().count()));
            }
        }
    }
    assert!(found.is_empty(), "write one `let` for each value: {found:#?}");
}

/// If the text starts with parentheses, returns whether they hold a list, and what follows them.
fn after_parentheses(text: &str) -> Option<(bool, &str)> {
    let mut depth = 1;
    let mut has_comma = false;
    let inner = text.strip_prefix('(')?;
    for (at, character) in inner.char_indices() {
        depth += i32::from("([{".contains(character)) - i32::from(")]}".contains(character));
        has_comma |= depth == 1 && character == ',';
        if depth == 0 {
            return Some((has_comma, &inner[at + 1..]));
        }
    }
    None
}

#[test]
fn nothing_is_left_unfinished() {
    // Assembled from halves, so that this file itself is not found.
    let words = [["to", "do!("], ["unimpl", "emented!("], ["FIX", "ME"], ["XX", "X"]].map(|halves| halves.concat());
    let mut found = Vec::new();
    for (path, text) in sources() {
        for (number, line) in (1..).zip(text.lines()) {
            if words.iter().any(|word| line.contains(word)) {
                found.push(format!("{}:{number}: {}", path.display(), line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn no_decision_depends_on_the_text_of_an_error() {
    // The errors of rustls have no type for one case.
    let exempt = ["chaos-tests/", "sdk/released/", "sdk/protocol/src/tls/client_certificate.rs"];
    let mut found = Vec::new();
    for (path, text) in sources() {
        let path = path.strip_prefix(root()).unwrap().to_str().unwrap();
        if !path.contains("/src/") || path.contains("/tests") || exempt.iter().any(|exempt| path.starts_with(exempt)) {
            continue;
        }
        let code: String = text.split("mod tests {").next().unwrap().split_whitespace().collect();
        for subject in ["to_string()", "reason", "message", "error", "why"] {
            let calls = ["contains", "starts_with", "ends_with"].map(|method| format!("{subject}.{method}("));
            found.extend(calls.into_iter().filter(|call| code.contains(call)).map(|call| format!("{path}: {call}")));
        }
    }
    assert!(found.is_empty(), "use a typed cause, such as FailureKind: {found:#?}");
}
