//! `quorate user list`

use clap::Args;
use serde::Serialize;

use super::{listed, texts};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View};

#[derive(Debug, Args)]
#[command(after_help = "\
The user anonymous represents all unauthenticated clients.

Example:
  quorate user list --output json | jq -r '.[].name'")]
pub(crate) struct ListArgs {}

#[derive(Serialize)]
#[serde(transparent)]
struct UsersView {
    users: Vec<UserView>,
}

#[derive(Serialize)]
struct UserView {
    name: String,
    grants: Vec<String>,
    /// Passwords and tokens.
    logins: usize,
}

pub(crate) async fn run(context: &Context) -> Result<(), Failure> {
    let client = context.connect().await?;
    let users = context.within("fetching the users", client.users()).await?;
    let view = |user: quorate::UserInfo| UserView {
        name: user.name.to_string(),
        grants: texts(&user.grants),
        logins: user.credentials.len(),
    };
    context.show(&UsersView { users: users.into_iter().map(view).collect() })
}

impl View for UsersView {
    fn text(&self) -> String {
        let mut columns = Columns::new(&["USER", "LOGINS", "PERMISSIONS"]).right(&[1]);
        for user in &self.users {
            columns.row([user.name.clone(), user.logins.to_string(), listed(&user.grants)]);
        }
        columns.text()
    }
}
