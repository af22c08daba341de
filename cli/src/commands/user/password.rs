//! `quorate user password`

use clap::Args;
use quorate::{ErrorCode, Name};

use super::{PasswordSource, PasswordView};
use crate::context::Context;
use crate::error::{Failure, note};

#[derive(Debug, Args)]
#[command(after_help = "\
Connections that use the old password are closed immediately. The user's tokens are not affected. You can change your \
own password without being an administrator, provided that you logged in with the password and not with a token.

Examples:
  quorate user password
  quorate user password anna
  quorate user password anna --password-stdin < new-password.txt")]
pub(crate) struct PasswordArgs {
    /// The user [default: the current user]
    #[arg(value_name = "USER")]
    user: Option<Name>,
    #[command(flatten)]
    password: PasswordSource,
}

pub(crate) async fn run(context: &Context, args: PasswordArgs) -> Result<(), Failure> {
    let PasswordArgs { user, password } = args;
    let given = password.read()?;
    let context = context.renewed();
    let client = context.connect().await?;
    let own =
        context.within("fetching the current user", client.security()).await?.logged_in_as.map(|login| login.user);
    let user = user.or_else(|| own.clone());
    let user = user.ok_or_else(|| Failure::Usage("you are not logged in: specify the user".to_owned()))?;
    let mut set = context.within("setting the password", client.set_password(&user, given.as_ref())).await;
    let is_own = own.as_ref() == Some(&user);
    if let Err(refused) = &set
        && is_own
        && refused.is(ErrorCode::NotAuthorized)
    {
        set = context.within("changing the password", client.change_own_password(given.as_ref())).await;
    }
    let set = set?;
    if is_own {
        note(
            "Use the new password from now on. To update a saved context, run `quorate context add NAME HOST:PORT \
             --login USER`.",
        );
    }
    context.show(&PasswordView::new(&user, &set, &password))
}
