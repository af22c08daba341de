//! `quorate user delete`

use clap::Args;
use serde::Serialize;

use super::UserArg;
use crate::confirm;
use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate user delete anna --yes")]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    user: UserArg,
    /// Do not ask for confirmation; required if stdin is not a terminal
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct DeletedView {
    deleted: String,
}

pub(crate) async fn run(context: &Context, args: DeleteArgs) -> Result<(), Failure> {
    let name = args.user.user;
    if !args.yes {
        let question = format!("Delete user {name} and all of their tokens and permissions?");
        confirm::ask(&question, &format!("user {name} was not deleted"))?;
    }
    let context = context.renewed();
    let client = context.connect().await?;
    context.within("deleting the user", client.delete_user(&name)).await?;
    context.show(&DeletedView { deleted: name.to_string() })
}

impl View for DeletedView {
    fn text(&self) -> String {
        format!("deleted user {}", self.deleted)
    }
}
