//! The programs of a normal build. Chaos runs are in `../smoke.rs` and `../faults.rs`.

use quorate_chaos_tests::harness::binary;

#[test]
fn what_is_built_here_has_no_planted_bugs() {
    let source = include_str!("../../../cluster-config/planted-bugs/src/lib.rs");
    assert!(source.contains("VARIABLE: &str = \"PLANTED_BUG\";"), "it has another name");
    for name in ["quorate-node", "quorate-chaos", "quorate"] {
        let grep = std::process::Command::new("grep").args(["-qF", "PLANTED_BUG"]).arg(binary(name)).status().unwrap();
        assert_eq!(grep.code(), Some(1), "{name} has bugs planted on purpose");
    }
}
