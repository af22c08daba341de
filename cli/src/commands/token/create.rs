//! `quorate token create`

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quorate::{ClientKey, Grant, LoginName, PASSWORD, client_key};
use serde::Serialize;

use crate::args;
use crate::context::Context;
use crate::error::{Failure, note};
use crate::output::{View, fields, milliseconds};

#[derive(Debug, Args)]
#[command(after_help = "\
Applications, including Kafka clients, log in with the full name (USER/TOKEN) and the secret. A token never has more \
permissions than its user.

With --certificate, there is no secret: any TLS client that holds the certificate's private key is authenticated as \
the user. Only the key is checked, so a renewed certificate with the same key keeps working, and so does an expired \
one. Registering the same certificate again replaces its restrictions.

Examples:
  quorate token create anna/ci
  quorate token create anna/ci --expires 90d --only 'read shop/*' --only 'read group:billing'
  quorate token create anna/laptop --certificate anna.pem")]
pub(crate) struct CreateArgs {
    /// The user and a name for the token, such as anna/ci
    #[arg(value_name = "USER/TOKEN")]
    token: LoginName,
    /// Time until the token expires [default: never]
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    expires: Option<Duration>,
    /// Restrict the token to this permission, such as 'read shop/*'; may be repeated
    #[arg(long, value_name = "PERMISSION")]
    only: Vec<Grant>,
    /// Authenticate with the certificate in this PEM file instead of a secret
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
}

#[derive(Serialize)]
struct CreatedView {
    token: String,
    secret: String,
    /// `None` is never.
    expires_in_ms: Option<u64>,
}

#[derive(Serialize)]
struct CertificateView {
    token: String,
    /// The SHA-256 of its public key.
    key: String,
    /// `None` is never.
    expires_in_ms: Option<u64>,
}

pub(crate) async fn run(context: &Context, args: CreateArgs) -> Result<(), Failure> {
    let CreateArgs { token, expires, only, certificate } = args;
    if token.credential.as_str() == PASSWORD {
        let user = &token.user;
        return Err(Failure::Usage(format!("{user} is not a valid token name, use {user}/NAME, such as {user}/ci")));
    }
    let only = (!only.is_empty()).then_some(only.as_slice());
    let key = certificate.as_deref().map(key_in).transpose()?;
    let client = context.connect().await?;
    let expires_in_ms = expires.map(milliseconds);
    if let Some(key) = key {
        let set = client.set_certificate(&token, key, expires, only);
        context.within("registering the certificate", set).await?;
        return context.show(&CertificateView { token: token.to_string(), key: key.to_string(), expires_in_ms });
    }
    let secret = context.within("creating the token", client.create_token(&token, expires, only)).await?;
    note("Save the secret now: it cannot be retrieved later.");
    let token = token.to_string();
    let secret = secret.expose().to_owned();
    context.show(&CreatedView { token, secret, expires_in_ms })
}

/// Returns the public key of a certificate, which identifies it to the cluster.
fn key_in(path: &Path) -> Result<ClientKey, Failure> {
    let failed = |why: String| Failure::message(format!("cannot use {} as a certificate, {why}", path.display()));
    let text = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
    client_key(&text).map_err(|problem| failed(problem.to_string()))
}

impl View for CreatedView {
    fn text(&self) -> String {
        fields([("token", self.token.clone()), ("secret", self.secret.clone())])
    }
}

impl View for CertificateView {
    fn text(&self) -> String {
        fields([("token", self.token.clone()), ("key", self.key.clone())])
    }
}
