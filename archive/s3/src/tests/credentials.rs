//! The sources of credentials. These tests open no socket.

use std::sync::Arc;

use async_trait::async_trait;
use object_store::{
    ClientOptions,
    aws::AmazonS3ConfigKey,
    client::{HttpClient, HttpError, HttpRequest, HttpResponse, HttpService},
};
use parking_lot::Mutex;

use crate::*;

/// Records the host and the authorization of each request, and denies it.
#[derive(Clone, Debug, Default)]
struct Denying(Arc<Mutex<Vec<(String, String)>>>);

impl HttpConnector for Denying {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Denying {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let authorization = request.headers().get("authorization").map_or("", |value| value.to_str().unwrap());
        self.0.lock().push((request.uri().host().unwrap().to_owned(), authorization.to_owned()));
        let body = "<Error>\n<Code>InvalidAccessKeyId</Code><Message>No such key.</Message></Error>".to_owned();
        Ok(hyper::Response::builder().status(403).body(body.into()).unwrap())
    }
}

async fn attempt(credentials: Option<&str>, variables: &[(&str, &str)]) -> (io::Error, Vec<(String, String)>) {
    let connector = Denying::default();
    let endpoint = Some("https://store.example".to_owned());
    let config = ArchiveConfig { endpoint, credentials: credentials.map(str::to_owned), ..ArchiveConfig::default() };
    let variable =
        |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
    let bucket = Bucket::with(&config, "s3://logs/prod", connector.clone(), variable);
    let error = bucket.list("points".to_owned(), String::new()).await.unwrap_err();
    (error, connector.0.lock().clone())
}

#[tokio::test]
async fn only_the_instance_source_asks_for_credentials_that_were_not_given() {
    let keys = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")];
    for (source, variables, reason) in [
        (None, &keys[..], "archive.credentials is not set"),
        (Some("env"), &keys[..1], "AWS_SECRET_ACCESS_KEY is not set"),
        (Some("env"), &[("AWS_ACCESS_KEY_ID", "a\nb"), keys[1]], "contains a space"),
        (Some("web-identity"), &[("AWS_ROLE_ARN", "role")], "AWS_WEB_IDENTITY_TOKEN_FILE is not set"),
        (Some("file:/nonexistent/credentials"), &keys, "/nonexistent/credentials"),
    ] {
        let (error, requests) = attempt(source, variables).await;
        assert!(error.to_string().contains(reason) && error.kind() == io::ErrorKind::PermissionDenied, "{error:?}");
        assert_eq!(requests, [], "{source:?}");
    }
    let (error, requests) = attempt(Some("env"), &keys).await;
    assert_eq!(
        (error.kind(), error.to_string().as_str()),
        (io::ErrorKind::PermissionDenied, "InvalidAccessKeyId: No such key.")
    );
    assert!(requests.len() == 1 && requests[0].0 == "store.example" && requests[0].1.contains("Credential=id/"));
    let container = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://agent.example/"), keys[0], keys[1]];
    let token = tempfile::NamedTempFile::new().unwrap();
    let token = ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.path().to_str().unwrap());
    assert_eq!(attempt(Some("instance"), &[&container[..], &[token]].concat()).await.1[0].0, "agent.example");
}

#[test]
fn credentials_files_are_read_as_people_write_them() {
    for text in [
        "\u{feff}[default]\r\naws_access_key_id = id\r\naws_secret_access_key = a/b=\r\n",
        "[other]\naws_access_key_id=no\naws_session_token=no\n[default]\naws_secret_access_key=a/b=\naws_access_key_id=id",
        "# backups\n[backup]\naws_access_key_id=id\naws_secret_access_key=a/b=",
        "export AWS_ACCESS_KEY_ID='id'\nAWS_SECRET_ACCESS_KEY=\"a/b=\"\nAWS_SESSION_TOKEN=\n",
        "[a]\naws_access_key_id=no\n[ default ] ; main\naws_access_key_id: id ; new\naws_secret_access_key: 'a/b='",
        "[profile a]\n[profile default]\n;aws_access_key_id=no\naws_access_key_id=id\naws_secret_access_key=a/b=",
        "export\tAWS_ACCESS_KEY_ID=\"id\"; # it's new\r\nAWS_SECRET_ACCESS_KEY=a/b= # x\r\nAWS_SESSION_TOKEN= # none",
        "[ -f x ] && . x\n#AWS_ACCESS_KEY_ID=no\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=a/b=",
        "aws_access_key_id = id\naws_access_key_id = id\naws_secret_access_key = a/b=",
    ] {
        let found = credentials_file::parse(text).unwrap();
        assert_eq!((found.key_id.as_str(), found.secret_key.as_str(), found.token), ("id", "a/b=", None), "{text}");
    }
}

#[test]
fn punctuation_in_a_secret_is_literal() {
    for header in ["", "[default]"] {
        for secret in ["a#b", "#ab", "a;b", "pa$$word", "$ecret", "a:b=c", "a'b", "a\\b", "'${A};'"] {
            let text = format!("{header}\naws_access_key_id=id\naws_secret_access_key={secret}");
            assert_eq!(credentials_file::parse(&text).unwrap().secret_key, secret.trim_matches('\''));
        }
    }
}

#[test]
fn ambiguous_files_are_rejected_without_quoting_them() {
    for (text, reason) in [
        ("[a]\naws_access_key_id=HUNTER\n[b]\naws_access_key_id=2", "no default profile"),
        ("[default]\naws_access_key_id=HUNTER\n[b]\naws_secret_access_key=2", "no aws_secret_access_key"),
        ("[default]\naws_access_key_id=HUNTER\n[default]\naws_access_key_id=2", "line 4 already"),
        ("AWS_ACCESS_KEY_ID=HUNTER1\nAWS_ACCESS_KEY_ID=HUNTER2", "line 2 already"),
        ("AWS_ACCESS_KEY_ID=\"HUNTER", "closing quote"),
        ("AWS_ACCESS_KEY_ID='id'; AWS_SECRET_ACCESS_KEY=HUNTER", "more text"),
        ("AWS_ACCESS_KEY_ID=HUNTER;", "shell syntax"),
        ("AWS_ACCESS_KEY_ID=$HUNTER", "variable"),
        ("AWS_ACCESS_KEY_ID=\"${HUNTER}\"", "variable"),
        ("AWS_ACCESS_KEY_ID=\u{201c}HUNTER\u{201d}", "not ASCII"),
        ("A\0W\0S\0", "UTF-8"),
        ("HUNTER", "AWS_ACCESS_KEY_ID"),
    ] {
        let error = credentials_file::parse(text).unwrap_err();
        assert!(error.contains(reason) && !error.contains("HUNTER"), "{text}: {error}");
    }
}

#[test]
fn the_environment_selects_the_service_of_the_instance_source() {
    let endpoint = |known: &str, value: &str| {
        let variable = |name: &str| (name == known).then(|| value.to_owned());
        credentials::select(AmazonS3Builder::new(), Some("instance"), variable)
            .map(|builder| builder.get_config_value(&AmazonS3ConfigKey::MetadataEndpoint).unwrap_or_default())
    };
    assert_eq!(endpoint("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://[::1]/").unwrap(), "http://[::1]");
    assert!(endpoint("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "ipv6").unwrap().starts_with("http://["));
    assert!(endpoint("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://agent.example").unwrap_err().contains("token file"));
}
