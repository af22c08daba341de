//! Tests both checkers of numbered lines on the stream of a cluster: `quorate-chaos verify-lines`, and the awk program
//! that the demonstration uses instead.

use std::{fs, path::Path};

use quorate_chaos_tests::harness::{Cli, Cluster, NodeKind, alone, binary};

#[tokio::test(flavor = "multi_thread")]
async fn a_produced_file_is_verified_and_an_altered_stream_is_not() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let cli = cluster.cli();
    let mut content = Vec::new();
    for number in 1..=20_000_u32 {
        content.extend_from_slice(format!("{number}\t").as_bytes());
        content
            .extend((0..number % 50).map(|byte| (number.wrapping_mul(byte) % 256) as u8).filter(|byte| *byte != b'\n'));
        content.push(b'\n');
    }
    let file = cluster.directory().join("lines");
    fs::write(&file, &content).unwrap();
    let file = file.to_str().unwrap();
    cli.ok(&["topic", "create", "lines", "--partitions", "3"], b"").await;
    cli.ok(&["produce", "lines", "--file", file, "--compression", "lz4"], b"").await;
    let stream = cli.ok(&["consume", "lines", "--from", "first", "--format", "%p %o %v\\n"], b"").await;

    let checker = Cli::of(&binary("quorate-chaos"));
    let verify = ["verify-lines", "--input", file];
    let verified = checker.ok(&verify, &stream).await;
    let expected = "verified: 20000 lines, each exactly once, in order in each of 3 partitions\n";
    assert_eq!(String::from_utf8_lossy(&verified), expected);
    let as_json = checker.ok(&["verify-lines", "--input", file, "--output", "json"], &stream).await;
    let as_json: serde_json::Value = serde_json::from_slice(&as_json).unwrap();
    assert_eq!((&as_json["verified"], &as_json["lines"]), (&true.into(), &20_000.into()));

    let cut = stream.iter().rposition(|byte| *byte == b'\n').unwrap();
    let cut = stream[..cut].iter().rposition(|byte| *byte == b'\n').unwrap();
    let lost = checker.run(&verify, &stream[..=cut]).await;
    assert_eq!(lost.code, Some(1), "{lost:?}");
    let told = String::from_utf8_lossy(&lost.stdout).into_owned();
    assert!(told.starts_with("violated: 1 of 20000 lines never arrived") && told.lines().count() == 1, "{told}");
    let repeated = [&stream[..], &stream[cut + 1..]].concat();
    assert_eq!(checker.run(&verify, &repeated).await.code, Some(1));
    assert_eq!(checker.run(&["verify-lines", "--input", "/nowhere"], b"").await.code, Some(4));
}

#[tokio::test]
async fn the_proof_of_the_demonstration_finds_each_violation() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("lines");
    fs::write(&file, "1\tone\n2\t two\n3\t\n4\tfour\n").unwrap();
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/verify-lines.awk");
    let arguments = ["-f", program.to_str().unwrap(), file.to_str().unwrap(), "-"];
    for (stream, code, told) in [
        ("0 0 1\tone\n1 0 2\t two\n0 1 3\t\n1 1 4\tfour\n", 0, "verified: 4 lines"),
        ("0 0 1\tone\n1 0 2\t two\n0 1 3\t\n", 1, "violated: line 4 is missing"),
        ("0 0 1\tone\n0 2 2\t two\n", 1, "violated: partition 0 has offset 2 where 1 is due"),
        ("0 0 2\t two\n0 1 1\tone\n", 1, "violated: partition 0 has line 1 behind line 2"),
        ("0 0 1\tone\n1 0 1\tone\n", 1, "violated: line 1 is there twice"),
        ("0 0 2\ttwo\n", 1, "violated: line 2 has other bytes"),
        ("", 1, "violated: line"),
    ] {
        let judged = Cli::of(Path::new("awk")).run(&arguments, stream.as_bytes()).await;
        let says = String::from_utf8_lossy(&judged.stdout).into_owned();
        assert!(judged.code == Some(code) && says.starts_with(told) && says.lines().count() == 1, "{stream}: {says}");
    }
}
