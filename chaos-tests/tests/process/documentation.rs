//! Runs every command of the README and the pages in `docs/`, in order, in one shell per page, and checks their links.
//!
//! The commands come from the blocks marked `sh`. [`CHANGES`] lists replacements for those that cannot run here, with
//! the reasons. A test fails if a command fails, if the lines after "The output ends with:" are not printed, or if one
//! of the changes is not needed any more.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use quorate_chaos_tests::harness::{alone, binary, free_ports};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{process::Command, time::timeout};

/// A page that runs longer than this hangs.
const PAGE_MAX: Duration = Duration::from_secs(400);

/// A piece of a documented command, its replacement, and the reason.
type Change = (&'static str, &'static str, &'static str);

const CHANGES: &[Change] = &[
    ("make ", ": make ", "builds, tests or measures everything, this test included"),
    (" -F librdkafka", "", "only the flags of these commands are checked"),
    ("cargo run -p quorate-chaos-tests -- list", "quorate-chaos list", "it is built already"),
    ("cargo run -p quorate-chaos-tests --", "spelled quorate-chaos", "takes minutes: the flags are checked"),
    ("cargo run -p quorate-cookbook --example ", "example ", "its own tests run it: here it has to exist"),
    ("quorate local stop --dir .demo/cluster", "true", "the demo has not run"),
    (
        "quorate local start --detach",
        "quorate local start --detach --base-port $base_port",
        "the usual ports may be taken",
    ),
    (
        "quorate-node --data-dir /var/lib/quorate",
        "machine",
        "other machines: the settings are checked, a local node starts",
    ),
    (
        "localhost:7301/v1/topics/order",
        "localhost:$((base_port + 200))/v1/topics/order",
        "the usual ports may be taken",
    ),
    ("--server 127.0.0.1:7102", "--server 127.0.0.1:$((base_port + 1))", "the usual ports may be taken"),
    ("--server 127.0.0.1:7103", "--server 127.0.0.1:$((base_port + 2))", "the usual ports may be taken"),
    ("curl -N ", "has_events ", "the stream has no end"),
    ("quorate node remove 3 --dead", "lose 3; quorate node remove 3 --dead", "it has to be lost"),
    ("/var/lib/quorate/replicas/replica-3", "$(replica)", "a replica that is here"),
    (" DIR", " $(replica)", "a placeholder"),
    ("--dir /var/lib/quorate", "--dir .", "a directory that is here"),
    ("--seconds 10 ", "--seconds 1 ", "quick"),
    ("--messages 5000000", "--messages 5000", "quick"),
    ("--rate 50000 ", "--rate 500 --seconds 1 ", "quick"),
    ("--one-at-a-time ", "--one-at-a-time --seconds 1 ", "quick"),
];

/// Commands that may fail, and why.
const MAY_FAIL: &[(&str, &str)] = &[
    ("quorate cluster health", "a node was just killed"),
    ("quorate group describe billing", "its first member may not have joined yet"),
    ("quorate bench consume --topic orders --raw", "the topic is one of the reader's own"),
];

/// Stops the nodes however a page ends. They are not child processes of the test.
struct Nodes(PathBuf);

impl Drop for Nodes {
    fn drop(&mut self) {
        // Most pages start no nodes.
        drop(std::process::Command::new(binary("quorate")).args(["local", "stop", "--dir"]).arg(&self.0).output());
    }
}

/// The start of each shell script. It notes every failed command with its exit code.
const PRELUDE: &str = r#"
set -o pipefail
trap 'echo "$? $BASH_COMMAND" >>"$failures"' ERR
trap 'kill $(jobs -p) 2>/dev/null || :' EXIT
if ! command -v jq >/dev/null; then
    jq() { cat >/dev/null; echo "skipped: jq is not installed"; }
fi
# BSD cp has no -u. The page names this alternative.
if ! cp --version 2>/dev/null | grep coreutils >/dev/null; then
    cp() { if [ "$1" = -au ]; then rsync "$@"; else command cp "$@"; fi; }
fi
spelled() { "$@" --help >/dev/null; }
example() { [ -f "$project/sdk/cookbook/examples/$1.rs" ]; }
lose() {
    quorate local kill "$1"
    until quorate node list | grep -q "^ *$1  down"; do sleep 0.2; done
}
has_events() { { curl -sN --max-time 2 "$@" || :; } | grep '^data:'; }
replica() { ls -d "$XDG_STATE_HOME"/quorate/local/node-2/data/replicas/* | tail -n 1; }
machine() {
    quorate-node config show --data-dir /var/lib/quorate "$@" || return
    case "$*" in
        *--seeds*) quorate local start --detach --base-port "$base_port" ;;
        *--join*) quorate local add && quorate local add ;;
    esac
}
"#;

/// All command blocks of a page.
fn commands(page: &Path) -> String {
    let text = fs::read_to_string(page).unwrap();
    let mut blocks = text.split("\n```sh\n").skip(1).map(|rest| rest.split("\n```").next().unwrap());
    blocks.by_ref().fold(String::new(), |all, block| all + block + "\n")
}

fn pages(project: &Path) -> Vec<PathBuf> {
    let sections = ["docs", "docs/guides", "docs/operations", "docs/reference"];
    let docs = sections.iter().flat_map(|section| fs::read_dir(project.join(section)).unwrap());
    let docs = docs.map(|entry| entry.unwrap().path());
    let mut pages: Vec<_> = docs.filter(|path| path.extension().is_some_and(|end| end == "md")).collect();
    pages.sort();
    pages.insert(0, project.join("README.md"));
    pages
}

/// Applies the changes to the commands, and notes which of them were needed.
fn changed(commands: &str, needed: &mut [bool]) -> String {
    let mut text = commands.to_owned();
    for ((piece, instead, _), needed) in CHANGES.iter().zip(needed) {
        // A later change may also match the replacement of an earlier one.
        *needed |= text.contains(piece);
        text = text.replace(piece, instead);
    }
    text
}

/// Runs the commands in one shell. Returns those that failed, with their exit codes.
async fn run(project: &Path, page: &Path, commands: &str) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    fs::create_dir(at("target")).unwrap();
    symlink(binary("quorate").parent().unwrap(), at("target/debug")).unwrap();
    // The README itself shows how to find the programs. The other pages assume that they are in the path.
    let path = if page == project.join("README.md") { "" } else { "export PATH=$PWD/target/debug:$PATH\n" };
    fs::write(at("page.sh"), [PRELUDE, path, commands].concat()).unwrap();
    let _nodes = [Nodes(at("state/quorate/local")), Nodes(at("restored"))];
    // Peer ports are 100 above the client ports, HTTP ports 200.
    let base_port = free_ports(210)[0];
    let servers: Vec<_> = (base_port..base_port + 8).map(|port| format!("127.0.0.1:{port}")).collect();
    let log = fs::File::create(at("log")).unwrap();
    let mut shell = Command::new("bash");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"QUORATE_")) {
        shell.env_remove(name);
    }
    shell.arg("-v").arg(at("page.sh")).current_dir(directory.path());
    shell.env("project", project).env("failures", at("failures")).env("base_port", base_port.to_string());
    // A secure cluster has a context, which the variable would override.
    shell
        .envs((!commands.contains("--secure")).then(|| ("QUORATE_SERVER", servers.join(","))))
        .env("HOME", directory.path());
    shell.env("XDG_STATE_HOME", at("state")).env("XDG_CONFIG_HOME", at("config"));
    shell.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).process_group(0);
    let mut shell = shell.spawn().unwrap();
    let ended = timeout(PAGE_MAX, shell.wait()).await;
    let log = fs::read(at("log")).unwrap();
    println!("{}\n{}", page.display(), String::from_utf8_lossy(&log));
    if ended.is_err() {
        let group = shell.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).unwrap();
        kill_process_group(group, Signal::KILL).unwrap();
        panic!("{} takes longer than {PAGE_MAX:?}", page.display());
    }
    let text = fs::read_to_string(page).unwrap();
    let log = String::from_utf8_lossy(&log);
    let mut printed = log.lines();
    for line in text
        .split("The output ends with:\n\n```text\n")
        .skip(1)
        .flat_map(|rest| rest.lines().take_while(|line| *line != "```"))
    {
        assert!(printed.any(|found| found == line), "{} does not print {line}", page.display());
    }
    let failures = fs::read_to_string(at("failures")).unwrap_or_default();
    failures.lines().map(str::to_owned).collect()
}

async fn check_page(page: &str) {
    let _alone = alone().await;
    let project = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let page = project.join(page);
    let commands = changed(&commands(&page), &mut [false; CHANGES.len()]);
    let mut failures = run(project, &page, &commands).await;
    failures.retain(|line| !MAY_FAIL.iter().any(|(command, _)| *line == format!("1 {command}")));
    assert!(failures.is_empty(), "{}: exit codes and commands:\n{}", page.display(), failures.join("\n"));
}

/// Defines one test for each page, and the list `TESTED_PAGES`.
macro_rules! page_tests {
    ($($name:ident: $page:literal,)*) => {
        const TESTED_PAGES: &[&str] = &[$($page),*];

        mod every_documented_command_works_when_pasted_in_order {
            $(
                #[tokio::test]
                async fn $name() {
                    super::check_page($page).await;
                }
            )*
        }
    };
}

page_tests! {
    readme: "README.md",
    benchmarks: "docs/benchmarks.md",
    getting_started: "docs/getting-started.md",
    audit: "docs/guides/audit.md",
    compaction: "docs/guides/compaction.md",
    event_sourcing: "docs/guides/event-sourcing.md",
    pipelines: "docs/guides/pipelines.md",
    sdk: "docs/guides/sdk.md",
    transactions: "docs/guides/transactions.md",
    backup: "docs/operations/backup.md",
    healing: "docs/operations/healing.md",
    operating: "docs/operations/operating.md",
    reliability: "docs/reference/reliability.md",
}

#[test]
fn every_page_with_commands_has_a_test_and_every_change_is_needed() {
    let project = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut needed = vec![false; CHANGES.len()];
    for page in pages(project) {
        let has_commands = !changed(&commands(&page), &mut needed).is_empty();
        let has_test = TESTED_PAGES.iter().any(|tested| project.join(tested) == page);
        assert_eq!(has_test, has_commands, "`page_tests!` must list {} if it has commands", page.display());
    }
    let stale: Vec<_> =
        CHANGES.iter().zip(needed).filter(|(_, needed)| !needed).map(|((piece, ..), _)| piece).collect();
    assert!(stale.is_empty(), "no page has these any more: {stale:?}");
}

/// Returns the lines of a page outside its code blocks.
fn prose(page: &Path) -> String {
    fs::read_to_string(page).unwrap().split("\n```").step_by(2).collect()
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let project = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let internals = fs::read_dir(project.join("docs/internals")).unwrap().map(|entry| entry.unwrap().path());
    let others =
        ["ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "sdk/released/README.md"].map(|name| project.join(name));
    let anchor = |heading: &str| {
        let kept = heading.trim_start_matches('#').trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    let mut broken = Vec::new();
    for page in pages(project).into_iter().chain(internals).chain(others) {
        for link in prose(&page).split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0)) {
            let (file, wanted) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_heading = || prose(&target).lines().any(|line| line.starts_with('#') && anchor(line) == wanted);
            if !(link.contains("://") || target.exists() && (wanted.is_empty() || has_heading())) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}
