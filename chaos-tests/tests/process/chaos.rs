//! One short chaos run, and the command line of `quorate-chaos`. The long runs are in `../faults.rs`.

use std::{fs, path::Path, time::Duration};

use quorate_chaos_tests::harness::{Cli, alone, binary};

/// The time limit of a run through the command line, which has its own deadlines.
const RUN_MAX: Duration = Duration::from_secs(240);

#[test]
fn what_is_built_here_has_no_planted_bugs() {
    let source = include_str!("../../../cluster-config/planted-bugs/src/lib.rs");
    assert!(source.contains("VARIABLE: &str = \"PLANTED_BUG\";"), "it has another name");
    for name in ["quorate-node", "quorate-chaos", "quorate"] {
        let grep = std::process::Command::new("grep").args(["-qF", "PLANTED_BUG"]).arg(binary(name)).status().unwrap();
        assert_eq!(grep.code(), Some(1), "{name} has bugs planted on purpose");
    }
}

/// Opens a report in a browser, if there is one. The page must be complete and load nothing else.
async fn in_a_browser(report: &Path) {
    let browsers = ["chromium", "chromium-browser", "google-chrome"];
    let found = std::env::var_os("PATH").and_then(|path| {
        let mut places = std::env::split_paths(&path).flat_map(|place| browsers.map(|name| place.join(name)));
        places.find(|browser| browser.is_file())
    });
    let Some(browser) = found else { return println!("skipped: no browser is installed to look at the report") };
    let written = fs::read_to_string(report).unwrap();
    let address = format!("file://{}", report.display());
    let profile = format!("--user-data-dir={}", report.with_extension("browser").display());
    let arguments = ["--headless", "--no-sandbox", "--disable-gpu", &profile, "--dump-dom", &address];
    let seen = String::from_utf8(Cli::of(&browser).within(RUN_MAX).ok(&arguments, b"").await).unwrap();
    for what in ["<svg", "<rect", "<h2", "class=\"badge passed\""] {
        assert_eq!(seen.matches(what).count(), written.matches(what).count(), "{what}");
    }
    assert!(["http://", "https://", "<script", "<img", "<link"].iter().all(|other| !written.contains(other)));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_says_how_a_run_ended_by_its_exit_code() {
    let _alone = alone().await;
    let directory = tempfile::tempdir().unwrap();
    let chaos = Cli::of(&binary("quorate-chaos"));
    let results = directory.path().to_str().unwrap();
    let arguments = ["run", "--seed", "7", "--nemesis", "kill,reset", "--seconds", "8", "--results", results];
    let ran = chaos.clone().within(RUN_MAX).run(&arguments, b"").await;
    assert_eq!(ran.code, Some(0), "{}\n{}", String::from_utf8_lossy(&ran.stdout), ran.stderr);
    let table = String::from_utf8(ran.stdout).unwrap();
    for expected in ["seed 7: passed", "anomalies     0", "run --seed 7 --nemesis kill,reset --seconds 8"] {
        assert!(table.contains(expected), "{table}");
    }

    let kept = fs::read_dir(directory.path()).unwrap().next().unwrap().unwrap().path();
    for file in ["report.html", "verdict.json", "history.jsonl", "nemesis.jsonl", "node-1/log", "node-3/log"] {
        assert!(kept.join(file).is_file(), "{file} is missing");
    }
    assert!(!kept.join("node-1/data").exists(), "the data of a run that passed is not kept");

    in_a_browser(&kept.join("report.html")).await;

    let history = kept.join("history.jsonl");
    let path = history.to_str().unwrap();
    assert_eq!(chaos.run(&["check", path], b"").await.code, Some(0));
    let lines = fs::read_to_string(&history).unwrap();
    let without = |what: &str| lines.lines().filter(|line| !line.contains(what)).collect::<Vec<_>>().join("\n");
    fs::write(&history, without("\"call\":\"drain\"")).unwrap();
    assert_eq!(chaos.run(&["check", path], b"").await.code, Some(3), "without a drain");
    fs::write(&history, without("\"process\":1,")).unwrap();
    let violated = chaos.run(&["check", path], b"").await;
    assert_eq!(violated.code, Some(1), "what one producer sent is read, but nobody sent it");
    assert!(String::from_utf8_lossy(&violated.stdout).contains("unexpected"));
    fs::write(&history, "nonsense").unwrap();
    assert_eq!(chaos.run(&["check", path], b"").await.code, Some(4), "nothing is said of any cluster");

    for wrong in [
        &["run", "--nemesis", "earthquake"][..],
        &["run", "--seed", "1", "--seeds", "2"],
        &["run", "--nemesis", "ring"],
        &["check"],
        &["rn"],
    ] {
        assert_eq!(chaos.run(wrong, b"").await.code, Some(2), "{wrong:?}");
    }
    if !cfg!(feature = "librdkafka") {
        let refused = chaos.run(&["run", "--clients", "kafka"], b"").await;
        assert!(refused.code == Some(2) && refused.stderr.contains("no Kafka clients"), "{}", refused.stderr);
    }
    let listed = String::from_utf8(chaos.run(&["list"], b"").await.stdout).unwrap();
    assert!(listed.contains("one-way") && listed.contains("replica-divergence"), "{listed}");
}
