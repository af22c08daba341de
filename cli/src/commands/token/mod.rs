//! `quorate token …`

mod create;
mod list;
mod revoke;

use std::collections::BTreeMap;

use clap::Subcommand;
use quorate::{Client, ClientKey, CredentialInfo, ErrorCode, LoginName, UserInfo};
use serde::Serialize;

use super::user::{listed, texts};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, time};

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token for an application, or register a client certificate
    Create(create::CreateArgs),
    /// List the tokens and certificates
    List(list::ListArgs),
    /// Revoke a token or a certificate, and close its connections
    Revoke(revoke::RevokeArgs),
}

pub(crate) async fn run(context: &Context, command: TokenCommand) -> Result<(), Failure> {
    match command {
        TokenCommand::Create(args) => create::run(context, args).await,
        TokenCommand::List(args) => list::run(context, args).await,
        TokenCommand::Revoke(args) => revoke::run(context, args).await,
    }
}

/// A password, a token or a certificate.
#[derive(Serialize)]
pub(crate) struct LoginView {
    login: String,
    created_at_ms: i64,
    /// `None` is never.
    expires_at_ms: Option<i64>,
    /// The permissions to which it is restricted; `None` means all permissions of its user.
    only: Option<Vec<String>>,
    /// The SHA-256 of the public key, for a certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
}

/// The keys of certificates by their names.
pub(crate) type Keys = BTreeMap<LoginName, ClientKey>;

/// Returns the keys of all certificates. Nodes of older builds have none.
pub(crate) async fn keys(context: &Context, client: &Client) -> Result<Keys, Failure> {
    let known = async {
        match client.client_keys().await {
            Err(error) if error.code() == Some(ErrorCode::InvalidRequest) => Ok(Keys::new()),
            known => known,
        }
    };
    context.within("fetching the certificates", known).await
}

/// The password, the tokens and the certificates of a user.
pub(crate) fn logins(user: &UserInfo, keys: &Keys) -> Vec<LoginView> {
    let view = |credential: &CredentialInfo| {
        let login = LoginName { user: user.name.clone(), credential: credential.name.clone() };
        LoginView {
            key: keys.get(&login).map(ToString::to_string),
            login: login.to_string(),
            created_at_ms: credential.created_at_ms,
            expires_at_ms: credential.expires_at_ms,
            only: credential.only.as_deref().map(texts),
        }
    };
    user.credentials.iter().map(view).collect()
}

impl LoginView {
    pub(crate) fn table(logins: &[Self]) -> String {
        let has_keys = logins.iter().any(|login| login.key.is_some());
        let headers = ["LOGIN", "CREATED", "EXPIRES", "PERMISSIONS", "CERTIFICATE"];
        let mut columns = Columns::new(if has_keys { &headers } else { &headers[..4] });
        for login in logins {
            let name = login.login.clone();
            let created = time(login.created_at_ms);
            let expires = login.expires_at_ms.map_or_else(|| "never".to_owned(), time);
            let only = login.only.as_deref().map_or_else(|| "same as the user".to_owned(), listed);
            if has_keys {
                columns.row([name, created, expires, only, login.key.clone().unwrap_or_else(|| "-".to_owned())]);
            } else {
                columns.row([name, created, expires, only]);
            }
        }
        columns.text()
    }
}
