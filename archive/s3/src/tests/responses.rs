//! Error codes, listings and checksums.

use std::io::ErrorKind::{ConnectionReset, Other, PermissionDenied, ResourceBusy};

use quorate_archive::Store;
use quorate_cluster_config::ArchiveConfig;
use tokio::join;

use super::mock::{Mock, NEVER};
use crate::{Bucket, client::Client};

fn error(code: &str) -> String {
    format!("<Error><Code>{code}</Code><Message>Two\nlines.</Message><Token-0>hunter2</Token-0></Error>")
}

fn page(is_truncated: bool, token: &str) -> String {
    let rest = "<Size>0</Size><LastModified>1970-01-01T00:00:00Z</LastModified>";
    format!(
        "<ListBucketResult><Contents><Key>prod/d/</Key>{rest}</Contents><Contents><Key>prod/d/c</Key>{rest}</Contents>\
         <CommonPrefixes><Prefix>prod/d/b/</Prefix></CommonPrefixes><IsTruncated>{is_truncated}</IsTruncated>\
         <NextContinuationToken>{token}</NextContinuationToken></ListBucketResult>"
    )
}

#[tokio::test]
async fn each_operation_makes_one_attempt_and_classifies_its_error() {
    let mock = Mock::new().await;
    let bucket = mock.bucket(NEVER);
    for (status, code, kind, part) in [
        (503, "SlowDown", ResourceBusy, "SlowDown: Two lines."),
        (502, "", ResourceBusy, "502 Bad Gateway"),
        (404, "", ResourceBusy, "404"),
        (429, "", ResourceBusy, "429"),
        (400, "RequestTimeout", ResourceBusy, "RequestTimeout"),
        (307, "TemporaryRedirect", ResourceBusy, "TemporaryRedirect"),
        (400, "BadDigest", ConnectionReset, "BadDigest"),
        (400, "ExpiredToken", PermissionDenied, "ExpiredToken"),
        (403, "", PermissionDenied, "403"),
        (403, "RequestTimeTooSkewed", Other, "clock"),
        (403, "InvalidObjectState", Other, "storage class"),
        (301, "PermanentRedirect", Other, "archive.region to eu-west-1"),
        (404, "NoSuchBucket", Other, "NoSuchBucket"),
    ] {
        let body = error(code);
        let respond = || mock.respond(status, &body);
        for error in [
            join!(bucket.put("a".into(), "abc".into()), respond()).0.unwrap_err(),
            join!(bucket.get("a".into(), None), respond()).0.unwrap_err(),
            join!(bucket.list_page("d".into(), String::new(), None), respond()).0.unwrap_err(),
            join!(bucket.delete("a".into()), respond()).0.unwrap_err(),
        ] {
            let text = error.to_string();
            assert!(error.kind() == kind && text.contains(part) && !text.contains("hunter2"), "{error:?}");
        }
    }
}

#[tokio::test]
async fn a_missing_object_or_range_is_not_an_error() {
    let mock = Mock::new().await;
    let bucket = mock.bucket(NEVER);
    let missing = error("NoSuchKey");
    assert_eq!(join!(bucket.get("a".into(), None), mock.respond(404, &missing)).0.unwrap(), None);
    assert_eq!(join!(bucket.get("a".into(), Some(5..9)), mock.respond(416, "")).0.unwrap().unwrap(), "");
    join!(bucket.delete("a".into()), mock.respond(404, &missing)).0.unwrap();
}

#[tokio::test]
async fn a_missing_role_is_not_a_missing_object() {
    let mock = Mock::new().await;
    let token = tempfile::NamedTempFile::new().unwrap();
    let config = ArchiveConfig { credentials: Some("instance".to_owned()), ..mock.config("http") };
    let bucket = Bucket::with(&config, "s3://logs", Client::new(None, NEVER), |name| match name {
        "AWS_CONTAINER_CREDENTIALS_FULL_URI" | "AWS_EC2_METADATA_SERVICE_ENDPOINT" => config.endpoint.clone(),
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE" => Some(token.path().display().to_string()),
        _ => None,
    });
    for (status, kind) in [(404, PermissionDenied), (429, ResourceBusy)] {
        assert_eq!(join!(bucket.get("a".into(), None), mock.respond(status, "")).0.unwrap_err().kind(), kind);
    }
}

#[tokio::test]
async fn a_page_is_sorted_and_has_a_token_only_if_another_follows() {
    let mock = Mock::new().await;
    let bucket = mock.bucket(NEVER);
    for (body, next) in [
        (page(true, "t2"), Some("t2")),
        (page(false, "t2"), None),
        (page(false, ""), None),
        (page(false, "").replace("IsTruncated", "Other"), None),
    ] {
        let list = bucket.list_page("d".into(), "a".into(), Some("t1".into()));
        let (found, request) = join!(list, mock.respond(200, &body));
        assert_eq!(found.unwrap(), (vec!["b".to_owned(), "c".to_owned()], next.map(str::to_owned)));
        assert!(request.contains("continuation-token=t1") && request.contains("start-after=prod%2Fd%2Fa"), "{request}");
    }
}

#[tokio::test]
async fn an_incomplete_or_endless_listing_fails() {
    let mock = Mock::new().await;
    let bucket = mock.bucket(NEVER);
    let list = || bucket.list("d".into(), String::new());
    for (body, kind) in [(page(true, ""), Other), ("<html></html>".into(), Other), (error("SlowDown"), ResourceBusy)] {
        assert_eq!(join!(list(), mock.respond(200, &body)).0.unwrap_err().kind(), kind);
    }
    let body = page(true, "same");
    let error = join!(list(), mock.respond(200, &body), mock.respond(200, &body)).0.unwrap_err();
    assert!(error.to_string().contains("repeats"), "{error}");
}

#[tokio::test]
async fn uploads_have_a_signed_checksum_unless_the_server_rejects_it() {
    let mock = Mock::new().await;
    let bucket = mock.bucket(NEVER);
    let put = || async { bucket.put("a".into(), "abc".into()).await.unwrap() };
    let request = join!(put(), mock.respond(200, "")).1;
    assert!(request.contains("x-amz-checksum-sha256: ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0="), "{request}");
    assert!(request.contains(";x-amz-checksum-sha256;"), "{request}");
    let reject = async {
        mock.respond(501, &error("NotImplemented")).await;
        mock.respond(200, "").await
    };
    assert!(!join!(put(), reject).1.contains("checksum"));
    assert!(!join!(put(), mock.respond(200, "")).1.contains("checksum"));
}
