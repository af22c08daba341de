//! Tests loading the settings of a node: precedence, origins and error messages.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_cluster_config::{ConfigError, Loaded, NodeConfig, Origin, Sources};

/// Writes a configuration file. Each test uses its own name.
fn file(name: &str, text: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.toml"));
    fs::write(&path, text).unwrap();
    path
}

fn variables(pairs: &[(&str, &str)]) -> Vec<(OsString, OsString)> {
    pairs.iter().map(|(name, value)| (name.into(), value.into())).collect()
}

fn flags(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn load_file(name: &str, text: &str) -> Result<Loaded, ConfigError> {
    NodeConfig::load(&Sources { file: Some(file(name, text)), ..Sources::default() })
}

fn load_variables(pairs: &[(&str, &str)]) -> Result<Loaded, ConfigError> {
    NodeConfig::load(&Sources { variables: variables(pairs), ..Sources::default() })
}

fn load_flags(pairs: &[(&str, &str)]) -> Result<Loaded, ConfigError> {
    NodeConfig::load(&Sources { flags: flags(pairs), ..Sources::default() })
}

/// The error message, which must be one line.
fn message(result: Result<Loaded, ConfigError>) -> String {
    let message = result.unwrap_err().to_string();
    assert!(!message.contains('\n'), "{message}");
    message
}

fn setting(loaded: &Loaded, key: &str) -> (String, Origin) {
    let setting = loaded.settings.iter().find(|setting| setting.key == key).unwrap();
    (setting.value.clone(), setting.origin.clone())
}

#[test]
fn the_data_directory_alone_is_enough() {
    let loaded = load_flags(&[("data_dir", "/data")]).unwrap();
    assert_eq!(loaded.config, NodeConfig::new("/data"));
}

#[test]
fn without_a_data_directory_the_error_says_how_to_give_one() {
    let expected =
        "data_dir is not set: pass --data-dir, set QUORATE_DATA_DIR, or add data_dir to the configuration file";
    assert_eq!(message(NodeConfig::load(&Sources::default())), expected);
    assert_eq!(message(load_file("no_data_dir", "listen = 'a:1'")), expected);
}

#[test]
fn every_setting_can_be_given_in_the_file() {
    let text = "
        data_dir = '/data'
        listen = '0.0.0.0:1'
        advertise = 'node1:1'
        peer_listen = '0.0.0.0:2'
        peer_advertise = 'node1:2'
http_listen = '127.0.0.1:7301'
http_idle_timeout = '10m'
join = []
standby = false
        open = false
        cluster_secret_file = '/etc/quorate.secret'
        invitation_file = '/etc/quorate.invitation'
        seeds = ['node1:2', 'node2:2']
        rack = 'cellar'
        worker_threads = 3
        [[listeners]]
        name = 'outside'
        listen = '0.0.0.0:3'
        advertise = 'localhost:3'
        [[listeners]]
        name = 'shop'
        listen = '10.0.0.1:4'
        stream = 'shop'
        [raft]
        heartbeat_interval = '100ms'
        election_timeout_min = '1s'
        election_timeout_max = '2s 500ms'
        catch_up_bytes_per_second = '10MiB'
        [log]
        writer_threads = 4
        journal = false
        tail_cache_bytes = '1GiB'
        open_segments_max = 1000
        scrub_bytes_per_second = '0B'
        scrub_interval = '7days'
        reserve_bytes = '2GiB'
        [limits]
        append_bytes_in_flight = 16777216
        fetch_bytes_in_flight = '8MiB'
        replication_bytes_in_flight = '16MiB'
        client_connections = 10
        http_bytes_in_flight = '16MiB'
        http_connections = 20
        transaction_timeout = '5s'
        key_index_memory = '1MiB'
        [retention]
        check_interval = '1s'
        producer_expiry = '1day'
        [compaction]
        check_interval = '2s'
        bytes_per_second = '1MiB'
        memory = '16MiB'
        overdue_after = '2h'
        [archive]
        url = 's3://logs/prod'
        endpoint = 'https://store.example'
        region = 'eu-west-1'
        ca_file = '/etc/store.pem'
        credentials = 'env'
        bytes_per_second = '1MiB'
        chunk_bytes = '2MiB'
        cache_bytes = '3MiB'
        restore_from = '/mnt/old'
        restore_to = '2026-01-31'
        [kafka]
        create_topics = true
        [tls]
        cert = '/etc/node.pem'
        key = '/etc/node.key'
        names = ['quorate.example.com', '10.0.0.9']
        client_ca = '/etc/clients.pem'
        [http]
        hosts = ['log.example.com']
        cors_origins = ['https://shop.example', 'http://localhost:8080']
    ";
    let loaded =
        load_file("every_setting", &format!("required_mount = '/data'\nhealing.rebuild_after = 'off'\n{text}"))
            .unwrap();
    assert_eq!(loaded.config, toml::from_str(text).unwrap());
    let found: Vec<_> = loaded.settings.iter().map(|setting| (setting.key, setting.value.as_str())).collect();
    let expected = [
        ("data_dir", "/data"),
        ("listen", "0.0.0.0:1"),
        ("advertise", "node1:1"),
        ("peer_listen", "0.0.0.0:2"),
        ("peer_advertise", "node1:2"),
        ("http_listen", "127.0.0.1:7301"),
        ("http_idle_timeout", "10m"),
        ("seeds", "node1:2,node2:2"),
        ("join", ""),
        ("standby", "false"),
        ("open", "false"),
        ("cluster_secret_file", "/etc/quorate.secret"),
        ("invitation_file", "/etc/quorate.invitation"),
        ("rack", "cellar"),
        ("worker_threads", "3"),
        ("listeners", "outside=0.0.0.0:3 advertise=localhost:3,shop=10.0.0.1:4 stream=shop"),
        ("raft.heartbeat_interval", "100ms"),
        ("raft.election_timeout_min", "1s"),
        ("raft.election_timeout_max", "2s 500ms"),
        ("raft.catch_up_bytes_per_second", "10MiB"),
        ("log.writer_threads", "4"),
        ("log.journal", "false"),
        ("log.tail_cache_bytes", "1GiB"),
        ("log.open_segments_max", "1000"),
        ("log.scrub_bytes_per_second", "0B"),
        ("log.scrub_interval", "7days"),
        ("log.reserve_bytes", "2GiB"),
        ("limits.append_bytes_in_flight", "16MiB"),
        ("limits.fetch_bytes_in_flight", "8MiB"),
        ("limits.replication_bytes_in_flight", "16MiB"),
        ("limits.client_connections", "10"),
        ("limits.http_bytes_in_flight", "16MiB"),
        ("limits.http_connections", "20"),
        ("limits.transaction_timeout", "5s"),
        ("limits.key_index_memory", "1MiB"),
        ("retention.check_interval", "1s"),
        ("retention.producer_expiry", "1day"),
        ("compaction.check_interval", "2s"),
        ("compaction.bytes_per_second", "1MiB"),
        ("compaction.memory", "16MiB"),
        ("compaction.overdue_after", "2h"),
        ("archive.url", "s3://logs/prod"),
        ("archive.endpoint", "https://store.example"),
        ("archive.region", "eu-west-1"),
        ("archive.ca_file", "/etc/store.pem"),
        ("archive.credentials", "env"),
        ("archive.bytes_per_second", "1MiB"),
        ("archive.chunk_bytes", "2MiB"),
        ("archive.cache_bytes", "3MiB"),
        ("archive.restore_from", "/mnt/old"),
        ("archive.restore_to", "2026-01-31"),
        ("archive.restore_point", ""),
        ("kafka.create_topics", "true"),
        ("tls.cert", "/etc/node.pem"),
        ("tls.key", "/etc/node.key"),
        ("tls.names", "quorate.example.com,10.0.0.9"),
        ("tls.client_ca", "/etc/clients.pem"),
        ("http.hosts", "log.example.com"),
        ("http.cors_origins", "https://shop.example,http://localhost:8080"),
        ("healing.rebuild_after", "off"),
        ("required_mount", "/data"),
    ];
    assert_eq!(found, expected);
    // It excludes archive.restore_to.
    let mut given = loaded.settings.iter().filter(|setting| setting.key != "archive.restore_point");
    assert!(given.all(|setting| matches!(setting.origin, Origin::File(_))));

    // The shown values can be given back as flags and as variables with the same result. Settings without a value are
    // left out.
    let expected: Vec<_> = expected.into_iter().filter(|(_, value)| !value.is_empty()).collect();
    assert_eq!(load_flags(&expected).unwrap().config, loaded.config);
    let named: Vec<_> =
        expected.iter().map(|(key, value)| (quorate_cluster_config::variable_name(key), *value)).collect();
    let named: Vec<_> = named.iter().map(|(name, value)| (name.as_str(), *value)).collect();
    assert_eq!(load_variables(&named).unwrap().config, loaded.config);
}

#[test]
fn a_flag_goes_over_a_variable_over_the_file_over_the_default() {
    let path = file(
        "precedence",
        "data_dir = '/file'\nseeds = ['file:1', 'file:2', 'file:3']\n[log]\nwriter_threads = 3\ntail_cache_bytes = \
         '8MiB'\n",
    );
    let loaded = NodeConfig::load(&Sources {
        file: Some(path.clone()),
        variables: variables(&[
            ("QUORATE_DATA_DIR", "/env"),
            ("QUORATE_SEEDS", "env:1,env:2"),
            ("QUORATE_LOG__WRITER_THREADS", "4"),
        ]),
        flags: flags(&[("data_dir", "/overridden"), ("data_dir", "/flag")]),
    })
    .unwrap();
    let env = |variable: &str| Origin::Env(variable.to_owned());
    assert_eq!(setting(&loaded, "data_dir"), ("/flag".into(), Origin::Flag("--data-dir".into())));
    assert_eq!(setting(&loaded, "seeds"), ("env:1,env:2".into(), env("QUORATE_SEEDS")));
    assert_eq!(setting(&loaded, "log.writer_threads"), ("4".into(), env("QUORATE_LOG__WRITER_THREADS")));
    assert_eq!(setting(&loaded, "log.tail_cache_bytes"), ("8MiB".into(), Origin::File(path)));
    assert_eq!(setting(&loaded, "listen"), ("127.0.0.1:7101".into(), Origin::Default));
    assert_eq!(loaded.config.data_dir, Path::new("/flag"));
    assert_eq!(loaded.config.log.writer_threads, 4);
}

#[test]
fn what_falls_back_shows_the_value_that_holds() {
    let loaded = load_flags(&[("data_dir", "/data"), ("peer_listen", "node1:7201")]).unwrap();
    assert_eq!(setting(&loaded, "peer_advertise"), ("node1:7201".into(), Origin::Default));
    assert_eq!(setting(&loaded, "seeds"), ("node1:7201".into(), Origin::Default));
    assert!(loaded.config.seeds.is_empty());
}

#[test]
fn values_of_flags_and_variables_are_text_whatever_they_look_like() {
    let loaded = load_variables(&[("QUORATE_DATA_DIR", "7"), ("QUORATE_LISTEN", "[::1]:7101")]).unwrap();
    assert_eq!(loaded.config.data_dir, Path::new("7"));
    assert_eq!(loaded.config.listen.host(), "::1");
    let loaded = load_flags(&[("data_dir", "true"), ("raft.heartbeat_interval", "50ms")]).unwrap();
    assert_eq!(loaded.config.data_dir, Path::new("true"));
    assert_eq!(loaded.config.raft.heartbeat_interval, Duration::from_millis(50));
}

#[test]
fn variables_of_others_are_left_alone() {
    let others =
        [("QUORATE_SERVER", "a:1"), ("QUORATE_LOG_FILTER", "debug"), ("PATH", "/bin"), ("quorate_listen", "x")];
    let loaded = load_variables(&[&others[..], &[("QUORATE_DATA_DIR", "/data")]].concat()).unwrap();
    assert_eq!(loaded.config, NodeConfig::new("/data"));
}

#[test]
fn what_kubernetes_tells_of_services_is_left_alone() {
    let services = [
        ("QUORATE_SERVICE_HOST", "10.0.0.7"),
        ("QUORATE_SERVICE_PORT", "7101"),
        ("QUORATE_SERVICE_PORT_CLIENTS", "7101"),
        ("QUORATE_PORT", "tcp://10.0.0.7:7101"),
        ("QUORATE_PORT_7101_TCP", "tcp://10.0.0.7:7101"),
        ("QUORATE_PORT_7101_TCP_PROTO", "tcp"),
        ("QUORATE_PORT_7101_TCP_PORT", "7101"),
        ("QUORATE_PORT_7101_TCP_ADDR", "10.0.0.7"),
        ("QUORATE_CLIENTS_SERVICE_HOST", "fd00::7"),
        ("QUORATE_CLIENTS_SERVICE_PORT", "7101"),
        ("QUORATE_CLIENTS_PORT", "udp://[fd00::7]:7101"),
        ("QUORATE_CLIENTS_PORT_7101_UDP_ADDR", "fd00::7"),
        ("QUORATE_LOG_2_PORT_7101_SCTP", "sctp://10.0.0.7:7101"),
    ];
    let loaded = load_variables(&[&services[..], &[("QUORATE_DATA_DIR", "/data")]].concat()).unwrap();
    assert_eq!(loaded.config, NodeConfig::new("/data"));
}

#[test]
fn a_misspelt_setting_is_told_though_it_looks_a_little_like_a_service() {
    let misspelt = [
        ("QUORATE_PORT", "7101"),
        ("QUORATE_LISTEN_PORT", "7101"),
        ("QUORATE_HOST", "10.0.0.7"),
        ("QUORATE_PORT_TCP", "7101"),
        ("QUORATE_PORT_7101", "7101"),
        ("QUORATE_SERVICE", "tcp://10.0.0.7:7101"),
        ("QUORATE_Service_Host", "10.0.0.7"),
    ];
    for (name, value) in misspelt {
        let found = message(load_variables(&[("QUORATE_DATA_DIR", "/data"), (name, value)]));
        assert!(found.starts_with(&format!("unknown environment variable {name}: unset it")), "{found}");
    }
}

#[test]
fn an_unknown_variable_is_named() {
    for name in ["QUORATE_LISTE", "QUORATE_LOG", "QUORATE_LOG_WRITER_THREADS", "QUORATE_Listen", "QUORATE_"] {
        let found = message(load_variables(&[("QUORATE_DATA_DIR", "/data"), (name, "1")]));
        let expected =
            format!("unknown environment variable {name}: unset it or use one of QUORATE_DATA_DIR, QUORATE_LISTEN,");
        assert!(found.starts_with(&expected), "{found}");
    }
}

#[test]
fn an_unknown_key_of_the_file_is_named() {
    for (name, text, key) in [
        ("unknown_top", "liste = 'a:1'", "liste"),
        ("unknown_nested", "[log]\nwriter_thread = 2", "log.writer_thread"),
        ("unknown_section", "[logs]\nwriter_threads = 2", "logs.writer_threads"),
        ("section_for_a_value", "[listen]\nhost = 'a'", "listen.host"),
        ("value_for_a_section", "log = 2", "log"),
    ] {
        let found = message(load_file(name, &format!("data_dir = '/data'\n{text}")));
        assert!(found.starts_with(&format!("unknown setting {key:?} in file ")), "{found}");
        assert!(found.contains(&format!("{name}.toml: remove it or use one of data_dir, listen, ")), "{found}");
    }
}

#[test]
fn a_quoted_dotted_key_is_not_the_nested_key() {
    let found = message(load_file("quoted", "data_dir = '/data'\n'log.writer_threads' = 2"));
    assert!(found.contains("log.writer_threads"), "{found}");
}

#[test]
fn an_unknown_flag_is_named() {
    let found = message(load_flags(&[("data_dir", "/data"), ("log.writer_thread", "2")]));
    assert!(
        found.starts_with(r#"unknown setting "log.writer_thread" in flag --log-writer-thread: remove it"#),
        "{found}"
    );
}

#[test]
fn a_value_of_the_wrong_type_is_told_with_its_origin() {
    let data_dir = ("data_dir", "/data");
    for (key, value, expected) in [
        (
            "listen",
            "node1",
            "listen from flag --listen is not valid: \"node1\" is not a valid address, the port is missing",
        ),
        ("seeds", "a:1,b", "seeds from flag --seeds is not valid: \"b\" is not a valid address"),
        ("seeds", "", "seeds from flag --seeds is not valid: \"\" is not a valid address"),
        (
            "listeners",
            "a:1",
            "listeners from flag --listeners is not valid: \"a:1\" is not a valid listener: use NAME=HOST:PORT",
        ),
        ("log.writer_threads", "two", "log.writer_threads from flag --log-writer-threads is not valid: invalid type"),
        ("log.writer_threads", "-1", "log.writer_threads from flag --log-writer-threads is not valid: invalid value"),
        ("log.tail_cache_bytes", "much", "log.tail_cache_bytes from flag --log-tail-cache-bytes is not valid: "),
        (
            "raft.heartbeat_interval",
            "200",
            "raft.heartbeat_interval from flag --raft-heartbeat-interval is not valid: ",
        ),
        ("advertise", "a\nb:1", "advertise from flag --advertise is not valid: \"a\\nb:1\" is not a valid address"),
        ("log.tail_cache_bytes", "a\nb", "log.tail_cache_bytes from flag --log-tail-cache-bytes is not valid: "),
    ] {
        let found = message(load_flags(&[data_dir, (key, value)]));
        assert!(found.starts_with(expected), "{found}");
    }
    let found = message(load_flags(&[data_dir, ("log.tail_cache_bytes", "much")]));
    assert_eq!(
        found,
        "log.tail_cache_bytes from flag --log-tail-cache-bytes is not valid: invalid value string \"much\", \
         expected a size such as \"256MiB\""
    );
    let found = message(load_variables(&[("QUORATE_DATA_DIR", "/data"), ("QUORATE_PEER_LISTEN", "a:0")]));
    assert!(found.starts_with("peer_listen from environment variable QUORATE_PEER_LISTEN is not valid: "), "{found}");
}

#[test]
fn a_value_of_the_wrong_type_in_the_file_is_told_with_its_path() {
    for (name, text, key) in [
        ("bad_seed", "seeds = ['a:1', 'b']", "seeds"),
        ("bad_rack", "rack = 'a b'", "rack"),
        ("seeds_number", "seeds = 1", "seeds"),
        ("bad_listener", "[[listeners]]\nname = 'a'\nlisten = 'a:0'", "listeners"),
        ("bad_threads", "log.writer_threads = 2.5", "log.writer_threads"),
        ("bad_size", "log.tail_cache_bytes = -1", "log.tail_cache_bytes"),
        ("bad_duration", "raft.heartbeat_interval = 200", "raft.heartbeat_interval"),
        ("bad_date", "listen = 1979-05-27", "listen"),
    ] {
        let found = message(load_file(name, &format!("data_dir = '/data'\n{text}")));
        assert!(found.starts_with(&format!("{key} from file ")), "{found}");
        assert!(found.contains(&format!("{name}.toml is not valid: ")), "{found}");
    }
}

#[test]
fn a_broken_rule_is_told_with_the_origins_of_its_settings() {
    let found = message(load_variables(&[("QUORATE_DATA_DIR", "/data"), ("QUORATE_LOG__WRITER_THREADS", "17")]));
    assert_eq!(
        found,
        "log.writer_threads is 17, but must be between 1 and 16: set it to a value in that range \
         (log.writer_threads: environment variable QUORATE_LOG__WRITER_THREADS)"
    );
    let found = message(load_flags(&[("data_dir", "/data"), ("raft.heartbeat_interval", "300ms")]));
    assert!(
        found
            .ends_with("(raft.election_timeout_min: default, raft.heartbeat_interval: flag --raft-heartbeat-interval)"),
        "{found}"
    );
}

#[test]
fn an_empty_data_directory_is_not_one() {
    assert!(message(load_flags(&[("data_dir", "")])).starts_with("data_dir is empty: "));
}

#[test]
fn a_missing_file_is_an_error() {
    let found = message(NodeConfig::load(&Sources { file: Some("/nowhere/q.toml".into()), ..Sources::default() }));
    assert!(found.starts_with("cannot read the configuration file /nowhere/q.toml: "), "{found}");
}

#[test]
fn a_file_that_is_no_toml_is_told_with_line_and_column() {
    let found = message(load_file("no_toml", "data_dir = '/data'\nlisten = = 1\n"));
    assert!(found.contains("no_toml.toml:2:10: not valid TOML: "), "{found}");
}

#[cfg(unix)]
#[test]
fn a_variable_that_is_not_utf8_is_named() {
    use std::os::unix::ffi::OsStringExt;
    let value = OsString::from_vec(vec![0xff]);
    let sources = Sources { variables: vec![("QUORATE_LISTEN".into(), value)], ..Sources::default() };
    assert!(message(NodeConfig::load(&sources)).starts_with("environment variable QUORATE_LISTEN is not valid UTF-8"));
}

#[test]
fn rebuilds_have_a_delay_or_are_off() {
    let after = |text: &str| {
        let file = Some(file("healing", &format!("data_dir = '/data'\n[healing]\n{text}")));
        let loaded = NodeConfig::load_extended(&Sources { file, ..Sources::default() });
        loaded
            .map(|(_, extended)| extended.healing.rebuild_after.map(|time| time.as_secs()))
            .map_err(|error| error.to_string())
    };
    assert_eq!(
        ["", "rebuild_after = '1h'", "rebuild_after = 'off'"].map(after),
        [Ok(Some(900)), Ok(Some(3_600)), Ok(None)]
    );
    for wrong in ["'9s'", "'soon'", "60"] {
        assert!(after(&format!("rebuild_after = {wrong}")).unwrap_err().contains("healing.rebuild_after"), "{wrong}");
    }
}

#[test]
fn a_large_machine_changes_only_the_settings_that_are_not_given() {
    let flags = [("data_dir", "/data"), ("log.writer_threads", "2"), ("limits.fetch_bytes_in_flight", "64MiB")];
    let sources = Sources { flags: flags.map(|(key, value)| (key.into(), value.into())).into(), ..Sources::default() };
    let (loaded, _) =
        NodeConfig::load_for(&sources, quorate_cluster_config::Resources::new(16, Some(64 << 30))).unwrap();
    assert_eq!((loaded.config.log.writer_threads, loaded.config.limits.fetch_bytes_in_flight), (2, 64 << 20));
    assert_eq!(setting(&loaded, "limits.append_bytes_in_flight"), ("512MiB".into(), Origin::Default));
}
