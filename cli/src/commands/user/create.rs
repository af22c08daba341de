//! `quorate user create`

use clap::Args;
use quorate::{ClusterRight, Grant};

use super::{PasswordSource, PasswordView, UserArg};
use crate::context::Context;
use crate::error::Failure;

#[derive(Debug, Args)]
#[command(after_help = "\
A user without permissions can log in but cannot see any resources. Permissions can be added later with `quorate \
grant`.

Examples:
  quorate user create anna --admin
  quorate user create bob --grant 'read shop/*' --grant 'read group:billing'
  pass show quorate/bob | quorate user create bob --password-stdin")]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    user: UserArg,
    /// Make the user an administrator, with all permissions
    #[arg(long)]
    admin: bool,
    /// A permission to grant, such as 'read shop/*'; may be repeated
    #[arg(long, value_name = "PERMISSION")]
    grant: Vec<Grant>,
    #[command(flatten)]
    password: PasswordSource,
}

pub(crate) async fn run(context: &Context, args: CreateArgs) -> Result<(), Failure> {
    let CreateArgs { user: UserArg { user }, admin, grant: mut grants, password } = args;
    grants.extend(admin.then_some(Grant::Cluster(ClusterRight::Admin)));
    let given = password.read()?;
    let context = context.renewed();
    let client = context.connect().await?;
    let created = context.within("creating the user", client.create_user(&user, &grants, given.as_ref())).await?;
    context.show(&PasswordView::new(&user, &created, &password))
}
