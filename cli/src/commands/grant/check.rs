//! `quorate grant check`

use clap::Args;
use quorate::PASSWORD;
use serde::Serialize;

use super::{PermissionArgs, texts};
use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "\
A token may have fewer permissions than its user. The exit code is 1 if a permission is missing.

Examples:
  quorate grant check anna write shop/orders
  quorate grant check anna/ci read shop/orders --group billing --output json | jq .allowed")]
pub(super) struct CheckArgs {
    #[command(flatten)]
    asked: PermissionArgs,
}

#[derive(Serialize)]
struct CheckedView {
    login: String,
    rights: Vec<String>,
    allowed: bool,
}

pub(super) async fn run(context: &Context, args: CheckArgs) -> Result<(), Failure> {
    let rights = args.asked.rights()?;
    let who = args.asked.who;
    let token = (who.credential.as_str() != PASSWORD).then_some(&who.credential);
    let client = context.connect().await?;
    let mut allowed = true;
    for right in &rights {
        allowed &= context.within("checking the permissions", client.is_granted(&who.user, token, right)).await?;
    }
    context.show(&CheckedView { login: who.to_string(), rights: texts(&rights), allowed })?;
    if allowed { Ok(()) } else { Err(Failure::message("at least one of the requested permissions is missing")) }
}

impl View for CheckedView {
    fn text(&self) -> String {
        let may = if self.allowed { "has" } else { "lacks" };
        format!("{} {may}: {}", self.login, self.rights.join(", "))
    }
}
