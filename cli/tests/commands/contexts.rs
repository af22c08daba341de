//! Tests contexts, completions and `doctor` with the built program.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output};

use crate::support::{Local, program};

/// Runs `quorate` with this configuration directory and these variables only.
fn run(config: &std::path::Path, arguments: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(program());
    command
        .env_remove("QUORATE_SERVER")
        .env_remove("QUORATE_CONTEXT")
        .env_remove("QUORATE_TOKEN")
        .env("XDG_CONFIG_HOME", config);
    command.envs(variables.iter().copied()).args(arguments).output().unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

#[test]
fn a_cluster_is_used_by_its_name_and_what_is_closer_goes_first() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let config = tempfile::tempdir().unwrap();
    let quorate = |arguments: &[&str], variables: &[(&str, &str)]| run(config.path(), arguments, variables);
    let address = format!("127.0.0.1:{}", local.port);
    assert!(quorate(&["context", "add", "here", &address], &[]).status.success());
    let listed = quorate(&["context", "add", "nowhere", "127.0.0.1:9"], &[]);
    let expected = format!("CURRENT  CONTEXT  SERVERS\n*        here     {address}\n         nowhere  127.0.0.1:9\n");
    assert_eq!(String::from_utf8(listed.stdout).unwrap(), expected);

    let names = ["topic", "list"];
    let works = |arguments: &[&str], variables: &[(&str, &str)]| quorate(arguments, variables).status.success();
    assert!(works(&names, &[]), "the first one is the current one");
    // Variables that Kubernetes adds for a Service cause no warning; a misspelt name does.
    let service =
        quorate(&names, &[("QUORATE_SERVER_PORT", "tcp://10.0.0.7:7101"), ("QUORATE_SERVICE_HOST", "10.0.0.7")]);
    assert_eq!((service.status.code(), stderr(&service)), (Some(0), String::new()));
    let misspelt = quorate(&names, &[("QUORATE_SERVERS", "127.0.0.1:9")]);
    let warning =
        "quorate: warning: the environment variable QUORATE_SERVERS is not recognized, did you mean QUORATE_SERVER?\n";
    assert_eq!((misspelt.status.code(), stderr(&misspelt).as_str()), (Some(0), warning));
    assert!(!works(&[&names[..], &["--context", "nowhere"]].concat(), &[]));
    assert!(!works(&names, &[("QUORATE_CONTEXT", "nowhere")]));
    assert!(works(&[&names[..], &["--context", "here"]].concat(), &[("QUORATE_SERVER", "127.0.0.1:9")]));
    assert!(works(&names, &[("QUORATE_SERVER", &address), ("QUORATE_CONTEXT", "nowhere")]));
    assert!(quorate(&["context", "use", "nowhere"], &[]).status.success());
    assert!(!works(&names, &[]));
    assert!(works(&[&names[..], &["--server", &address]].concat(), &[]));

    let unknown = quorate(&["context", "use", "elsewhere"], &[]);
    assert_eq!(unknown.status.code(), Some(1));
    assert!(
        stderr(&unknown).contains("context elsewhere does not exist, saved contexts are here, nowhere"),
        "{unknown:?}"
    );
    assert!(quorate(&["context", "remove", "nowhere"], &[]).status.success());
    let both = quorate(&["topic", "list", "--server", &address, "--context", "here"], &[]);
    assert_eq!(both.status.code(), Some(2), "{both:?}");
    let bad = quorate(&names, &[("QUORATE_SERVER", "here:there")]);
    assert_eq!(bad.status.code(), Some(2), "{bad:?}");
}

#[test]
fn a_saved_login_is_for_the_user_alone_and_its_secret_is_never_shown() {
    let config = tempfile::tempdir().unwrap();
    let add = ["context", "add", "prod", "127.0.0.1:9", "--login", "anna/ci"];
    let secret = config.path().join("secret");
    fs::write(&secret, "hush\n").unwrap();
    let mut command = Command::new(program());
    command.env("XDG_CONFIG_HOME", config.path()).args(add).arg("--secret-stdin");
    let added = command.stdin(File::open(&secret).unwrap()).output().unwrap();
    let expected = "CURRENT  CONTEXT  SERVERS      LOGIN\n*        prod     127.0.0.1:9  anna/ci\n";
    assert_eq!(String::from_utf8(added.stdout).unwrap(), expected, "{}", String::from_utf8_lossy(&added.stderr));
    assert!(
        String::from_utf8_lossy(&added.stderr).contains("the context is saved, but its login failed: cannot reach")
    );
    let saved = config.path().join("quorate/contexts.toml");
    assert_eq!(fs::metadata(&saved).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(fs::read_to_string(&saved).unwrap().contains("hush"));

    let nobody = run(config.path(), &add, &[]);
    assert!(stderr(&nobody).contains("stdin is not a terminal, use --secret-stdin or --secret-command"), "{nobody:?}");
    let listed = run(config.path(), &["context", "list", "--output", "json"], &[]);
    assert!(!String::from_utf8(listed.stdout).unwrap().contains("hush"));
    // No connection is made, because there is no user to verify the fingerprint.
    let remote = ["context", "add", "far", "node.invalid:7101", "--login", "anna", "--secret-command", "true"];
    let unknown = run(config.path(), &remote, &[]);
    assert!(stderr(&unknown).contains("use --ca to specify the certificate to trust"), "{unknown:?}");
    let useless = run(config.path(), &["context", "add", "prod", "127.0.0.1:9", "--secret-stdin"], &[]);
    assert_eq!(useless.status.code(), Some(2), "{useless:?}");
}

#[test]
fn a_socket_that_is_not_there_is_reported_at_once() {
    let config = tempfile::tempdir().unwrap();
    let socket = format!("unix:{}", config.path().join("admin.sock").display());
    let missing = run(config.path(), &["node", "list", "--server", &socket], &[]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(
        stderr(&missing).contains("the socket is admin.sock in the data directory of a running node"),
        "{missing:?}"
    );
}

#[test]
fn completions_are_written_for_each_shell() {
    let config = tempfile::tempdir().unwrap();
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let written = run(config.path(), &["completions", shell], &[]);
        assert!(written.status.success() && written.stdout.len() > 1_000, "{shell}: {written:?}");
    }
    assert_eq!(run(config.path(), &["completions", "tcsh"], &[]).status.code(), Some(2));
}

#[test]
fn the_doctor_ignores_the_soft_limit_of_open_files() {
    let directory = tempfile::tempdir().unwrap();
    let script = r#"ulimit -Sn 256; ulimit -Hn; "$0" doctor --dir "$1" --output json"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).args([program(), directory.path()]).env("XDG_CONFIG_HOME", directory.path());
    let printed = String::from_utf8(shell.env_remove("QUORATE_SERVER").output().unwrap().stdout).unwrap();
    let (hard, findings) = printed.split_once('\n').unwrap();
    assert!(findings.contains(&format!("\"{hard}\"")), "{printed}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: /proc")]
fn a_machine_is_looked_at_and_memory_is_no_disk() {
    let config = tempfile::tempdir().unwrap();
    let found = run(config.path(), &["doctor", "--dir", "/proc", "--output", "json"], &[]);
    assert_eq!(found.status.code(), Some(1), "nothing can be written there: {found:?}");
    assert!(stderr(&found).contains("that must be fixed before running a node"), "{found:?}");
    let findings: serde_json::Value = serde_json::from_slice(&found.stdout).unwrap();
    let checks: Vec<&str> =
        findings["findings"].as_array().unwrap().iter().map(|finding| finding["check"].as_str().unwrap()).collect();
    assert_eq!(checks, ["file system", "free space", "fdatasync", "open files", "clock", "memory", "processors"]);
}
