//! The sources of credentials. Without one, `object_store` would ask the metadata service of the cloud; only `instance` may
//! get that far.

use std::{path::PathBuf, sync::Arc};

use async_trait::async_trait;
use object_store::{
    CredentialProvider, Error,
    aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential},
};
use tokio::io::AsyncReadExt;

/// The bytes of a credentials file that are read.
const FILE_BYTES_MAX: u64 = 64 << 10;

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
    let variable = |name| variable(name).filter(|value| !value.is_empty());
    if let Some((name, _)) = required.iter().find(|(name, _)| variable(name).is_none()) {
        return Err(format!("archive.credentials is {source}, but the environment variable {name} is not set"));
    }
    let mut values = required.iter().chain(optional).filter_map(|(name, key)| Some((*key, variable(name)?)));
    values.try_fold(builder, |builder, (key, value)| Ok(builder.with_config(key, printable(key, value)?)))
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
        let mut text = String::new();
        let read =
            async { tokio::fs::File::open(&self.0).await?.take(FILE_BYTES_MAX).read_to_string(&mut text).await }.await;
        let parsed = read.map_err(|error| error.to_string()).and_then(|_| parse(&text));
        parsed
            .map(Arc::new)
            .map_err(|why| Error::Unauthenticated { path: self.0.display().to_string(), source: why.into() })
    }
}

/// Parses the credentials file of the AWS CLI, of which the default or the only profile counts, or a file of environment
/// variables.
pub(crate) fn parse(text: &str) -> Result<AwsCredential, String> {
    let lines = || text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let profiles = lines().filter(|line| line.starts_with('[')).count();
    let before = lines().position(|line| line == "[default]" || line.starts_with('[') && profiles == 1);
    let value = |key: Key| {
        let profile = lines().skip(before.map_or(0, |at| at + 1)).take_while(|line| !line.starts_with('['));
        let mut pairs = profile.filter_map(|line| line.trim_start_matches("export ").split_once('='));
        let (_, value) = pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case(key.as_ref()))?;
        Some(printable(key, value.trim().trim_matches(['"', '\'']).to_owned()))
            .filter(|value| value.as_deref() != Ok(""))
    };
    let required = |key: Key| {
        value(key).unwrap_or_else(|| Err(format!("the file has no {} in its default profile", key.as_ref())))
    };
    Ok(AwsCredential {
        key_id: required(Key::AccessKeyId)?,
        secret_key: required(Key::SecretAccessKey)?,
        token: value(Key::Token).transpose()?,
    })
}
