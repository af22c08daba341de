//! `quorate token revoke`

use clap::Args;
use quorate::LoginName;
use serde::Serialize;

use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "\
A user name without a token name revokes the user's password.

Example:
  quorate token revoke anna/ci")]
pub(crate) struct RevokeArgs {
    /// The token, such as anna/ci
    #[arg(value_name = "USER/TOKEN")]
    token: LoginName,
}

#[derive(Serialize)]
struct RevokedView {
    revoked: String,
}

pub(crate) async fn run(context: &Context, args: RevokeArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    context.within("revoking the token", client.revoke_login(&args.token)).await?;
    context.show(&RevokedView { revoked: args.token.to_string() })
}

impl View for RevokedView {
    fn text(&self) -> String {
        format!("revoked {}; its connections will be closed", self.revoked)
    }
}
