//! Tests of properties files, as people write and save them.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs;

use super::ClientConfig;

const KCAT: &str = "# The source.\nbootstrap.servers=a:1, SASL_SSL://b\nsecurity.protocol=SASL_PLAINTEXT\n\
                    sasl.mechanisms=SCRAM-SHA-512\nsasl.username=anna\nsasl.password=hunter2\\n=#:\\\nacks=all\n";

fn read(bytes: &[u8]) -> Result<(ClientConfig, Vec<String>), String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    ClientConfig::read(file.path()).map_err(|error| error.to_string())
}

#[test]
fn a_kcat_file_is_read_however_it_was_saved() {
    let utf16: Vec<u8> = format!("\u{feff}{KCAT}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let separated = |separator| KCAT.lines().map(|line| line.replacen('=', separator, 1) + "\n").collect::<String>();
    for file in [
        KCAT.into(),
        format!("\u{feff}{}", KCAT.replace('\n', "\r\n")).into(),
        KCAT.replace('\n', "\r").into(),
        KCAT.replace('\n', " \t\n\n  ").into(),
        KCAT.replace("\ns", "\nkafka.s").into(),
        KCAT.replace("a:1", "a\\:1").into(),
        separated(": ").into(),
        separated(" = ").into(),
        utf16,
    ] {
        let (config, warnings) = read(&file).unwrap();
        let servers: Vec<_> = config.bootstrap_servers().iter().map(ToString::to_string).collect();
        assert_eq!(servers, ["a:1", "b:9092"]);
        assert_eq!(warnings, ["ignoring properties that do not apply: acks"]);
        assert!(!format!("{config:?}").contains("hunter2"));
        let login = config.login.unwrap();
        assert_eq!(
            [login.mechanism.name(), &login.user, &login.password],
            ["SCRAM-SHA-512", "anna", "hunter2\\n=#:\\"]
        );
    }
}

#[test]
fn the_login_line_of_a_java_client_is_understood() {
    for (options, password) in [
        (r#"username="anna" password="a b;='";"#, "a b;='"),
        ("\\\r\n   username='anna' \\\n\tpassword = 'a\"b' ;", "a\"b"),
        (r#"username=anna password="a\\\\b\\"\u00e9""#, "a\\b\"é"),
    ] {
        let file = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required {options}\n"
        );
        let (config, warnings) = read(file.as_bytes()).unwrap();
        let login = config.login.unwrap();
        assert_eq!([login.user.as_str(), &login.password], ["anna", password]);
        assert!(warnings.is_empty(), "{warnings:?}");
    }
}

#[test]
fn an_unusable_property_is_named_with_a_remedy_and_without_secrets() {
    let store = tempfile::NamedTempFile::new().unwrap();
    fs::write(&store, [0xfe, 0xed, 0xfe, 0xed, 0]).unwrap();
    let store = store.path().display();
    let sasl = |lines: &str| format!("security.protocol=SASL_SSL\n{lines}");
    let ssl = |lines: &str| format!("security.protocol=SSL\n{lines}");
    for (file, property, remedy) in [
        ("sasl.password=hunter2".into(), "security.protocol", "SASL_SSL"),
        ("security.protocol=hunter2".into(), "security.protocol", "SASL_SSL"),
        ("acks=1\nhunter2".into(), "line 2", "NAME=VALUE"),
        ("bootstrap.servers=anna:hunter2@a:1".into(), "bootstrap.servers", "HOST:PORT"),
        (sasl(""), "sasl.mechanism", "MirrorMaker"),
        (sasl("sasl.mechanisms=OAUTHBEARER"), "sasl.mechanisms", "docs/guides/mirror.md"),
        (sasl("sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required;"), "AWS IAM", "MirrorMaker"),
        (sasl("sasl.mechanism=PLAIN\nsasl.username=anna"), "sasl.password", "set "),
        (sasl("sasl.mechanism=PLAIN\nsasl.jaas.config=M required password=\"hunter2"), "sasl.jaas.config", "write"),
        (ssl(&format!("ssl.truststore.location={store}")), "ssl.truststore.location", "keytool -importkeystore"),
        (ssl(&format!("ssl.keystore.location={store}")), "ssl.keystore.location", "NEW.p12 -nodes"),
        (ssl("ssl.key.pem=hunter2"), "ssl.key.pem", "ssl.certificate.location"),
        (ssl("ssl.crl.location=crl.pem"), "ssl.crl.location", "remove"),
        (ssl("enable.ssl.certificate.verification=no"), "enable.ssl", "true or false"),
    ] {
        let error = read(file.as_bytes()).unwrap_err();
        assert!(error.contains(property) && error.contains(remedy), "{error}");
        assert!(!error.contains("hunter2") && !error.contains('\n'), "{error}");
    }
}

#[test]
fn an_unused_security_property_gets_a_warning() {
    let (config, warnings) = read(b"security.protocol=plaintext\nsasl.password=hunter2\nssl.ca.location=x").unwrap();
    assert!(config.login.is_none() && config.tls.is_none());
    assert!(matches!(&warnings[..], [one] if one.ends_with("plaintext: sasl.password, ssl.ca.location")));
}

#[test]
fn pem_text_in_a_property_needs_no_line_breaks() {
    for property in [
        "ssl.ca.pem=-----BEGIN CERTIFICATE-----\\nAAAA\\nAAAA\\n-----END CERTIFICATE-----\\n",
        "ssl.truststore.certificates=-----BEGIN CERTIFICATE----- \\\n AAAA \\\n AAAA \\\n -----END CERTIFICATE-----",
        "ssl.truststore.certificates=-----BEGIN CERTIFICATE-----\\\nAAAA\\\nAAAA\\\n-----END CERTIFICATE-----",
    ] {
        assert!(read(format!("security.protocol=SSL\n{property}").as_bytes()).unwrap().0.tls.is_some());
    }
}
