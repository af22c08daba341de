//! The sources of credentials. Without one, `object_store` would ask the metadata service of the cloud; only `instance`
//! may get that far.

use std::{path::PathBuf, sync::Arc};

use async_trait::async_trait;
use object_store::{
    CredentialProvider, Error,
    aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential},
};
use tokio::io::AsyncReadExt;

use crate::credentials_file;

const FILE_BYTES_MAX: u64 = 1 << 20;
const METADATA_ENDPOINT_IPV6: &str = "http://[fd00:ec2::254]";

/// Gives the builder the source that `archive.credentials` names. `variable` reads the environment.
pub(crate) fn select(
    builder: AmazonS3Builder,
    source: Option<&str>,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<AmazonS3Builder, String> {
    let source = source.unwrap_or_default();
    let (required, optional): (&[_], &[_]) = match source {
        "env" => (
            &[("AWS_ACCESS_KEY_ID", Key::AccessKeyId), ("AWS_SECRET_ACCESS_KEY", Key::SecretAccessKey)],
            &[("AWS_SESSION_TOKEN", Key::Token)],
        ),
        "web-identity" => (
            &[("AWS_WEB_IDENTITY_TOKEN_FILE", Key::WebIdentityTokenFile), ("AWS_ROLE_ARN", Key::RoleArn)],
            &[("AWS_ROLE_SESSION_NAME", Key::RoleSessionName), ("AWS_ENDPOINT_URL_STS", Key::StsEndpoint)],
        ),
        "instance" => (
            &[],
            &[
                ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", Key::ContainerCredentialsRelativeUri),
                ("AWS_CONTAINER_CREDENTIALS_FULL_URI", Key::ContainerCredentialsFullUri),
                ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", Key::ContainerAuthorizationTokenFile),
            ],
        ),
        _ => {
            let path = source.strip_prefix("file:").ok_or("archive.credentials is not set")?;
            return Ok(builder.with_credentials(Arc::new(File(path.into()))));
        }
    };
    let variable = |name: &str| variable(name).filter(|value| !value.is_empty());
    if let Some((name, _)) = required.iter().find(|(name, _)| variable(name).is_none()) {
        return Err(format!("archive.credentials is {source}, but the environment variable {name} is not set"));
    }
    let mut values = required.iter().chain(optional).filter_map(|(name, key)| Some((*key, variable(name)?)));
    let builder = values.try_fold(builder, |builder, (key, value)| {
        printable(key, value).map(|value| builder.with_config(key, value))
    })?;
    if source == "instance" { select_instance(builder, variable) } else { Ok(builder) }
}

/// Sets the endpoint of the EC2 metadata service, and keeps a container from using the role of its host by mistake.
fn select_instance(
    builder: AmazonS3Builder,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<AmazonS3Builder, String> {
    let has = |key| builder.get_config_value(&key).is_some();
    if has(Key::ContainerCredentialsFullUri)
        && !has(Key::ContainerAuthorizationTokenFile)
        && !has(Key::ContainerCredentialsRelativeUri)
    {
        return Err("AWS_CONTAINER_CREDENTIALS_FULL_URI requires a token file; set \
            AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE, because AWS_CONTAINER_AUTHORIZATION_TOKEN is not supported"
            .to_owned());
    }
    let mode = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE").unwrap_or_default();
    Ok(match variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        Some(endpoint) => builder.with_metadata_endpoint(endpoint.trim().trim_end_matches('/')),
        None if mode.trim().eq_ignore_ascii_case("IPv6") => builder.with_metadata_endpoint(METADATA_ENDPOINT_IPV6),
        None => builder,
    })
}

/// `object_store` panics if a credential does not fit into an HTTP header.
fn printable(key: Key, value: String) -> Result<String, String> {
    let is_path = matches!(key, Key::WebIdentityTokenFile | Key::ContainerAuthorizationTokenFile);
    match value.trim() {
        value if is_path || value.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(value.to_owned()),
        _ => Err(format!("{} contains a space, or a character that is not ASCII", key.as_ref())),
    }
}

/// A file that is read for each request, so that a new key needs no restart.
#[derive(Debug)]
struct File(PathBuf);

#[async_trait]
impl CredentialProvider for File {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut bytes = Vec::new();
        let read =
            async { tokio::fs::File::open(&self.0).await?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).await };
        let parsed = match read.await {
            Ok(size) if size as u64 > FILE_BYTES_MAX => Err("it exceeds 1 MiB; check archive.credentials".to_owned()),
            // Comments may have any encoding.
            Ok(_) => credentials_file::parse(&String::from_utf8_lossy(&bytes)),
            Err(error) => Err(error.to_string()),
        };
        parsed
            .map(Arc::new)
            .map_err(|why| Error::Unauthenticated { path: self.0.display().to_string(), source: why.into() })
    }
}
