//! `quorate token list`

use clap::Args;
use quorate::{CredentialInfo, Name, PASSWORD};
use serde::Serialize;

use super::{LoginView, keys, logins};
use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  quorate token list\n  quorate token list anna")]
pub(crate) struct ListArgs {
    /// List only the tokens of this user
    #[arg(value_name = "USER")]
    user: Option<Name>,
}

#[derive(Serialize)]
#[serde(transparent)]
struct TokensView {
    tokens: Vec<LoginView>,
}

pub(crate) async fn run(context: &Context, args: ListArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let mut users = context.within("fetching the tokens", client.users()).await?;
    if let Some(wanted) = &args.user {
        users.retain(|user| user.name == *wanted);
        if users.is_empty() {
            return Err(Failure::message(format!("user {wanted} does not exist, see `quorate user list`")));
        }
    }
    let is_token = |credential: &CredentialInfo| credential.name.as_str() != PASSWORD;
    users.iter_mut().for_each(|user| user.credentials.retain(is_token));
    let keys = keys(context, &client).await?;
    context.show(&TokensView { tokens: users.iter().flat_map(|user| logins(user, &keys)).collect() })
}

impl View for TokensView {
    fn text(&self) -> String {
        LoginView::table(&self.tokens)
    }
}
