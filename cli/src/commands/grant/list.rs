//! `quorate grant list`

use clap::Args;
use quorate::Name;
use serde::Serialize;

use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View};

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  quorate grant list\n  quorate grant list anna")]
pub(super) struct ListArgs {
    /// List only the permissions of this user
    #[arg(value_name = "USER")]
    user: Option<Name>,
}

#[derive(Serialize)]
#[serde(transparent)]
struct PermissionsView {
    rights: Vec<PermissionView>,
    /// The user to filter by, if any.
    #[serde(skip)]
    of: Option<Name>,
}

#[derive(Serialize)]
struct PermissionView {
    user: String,
    right: String,
}

pub(super) async fn run(context: &Context, args: ListArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let mut users = context.within("fetching the permissions", client.users()).await?;
    if let Some(wanted) = &args.user {
        users.retain(|user| user.name == *wanted);
        if users.is_empty() {
            return Err(Failure::message(format!("user {wanted} does not exist, see `quorate user list`")));
        }
    }
    let rights = users.iter().flat_map(|user| user.grants.iter().map(move |grant| (user, grant)));
    let view = |(user, grant): (&quorate::UserInfo, &quorate::Grant)| PermissionView {
        user: user.name.to_string(),
        right: grant.to_string(),
    };
    context.show(&PermissionsView { rights: rights.map(view).collect(), of: args.user })
}

impl View for PermissionsView {
    fn text(&self) -> String {
        if let (Some(user), []) = (&self.of, &self.rights[..]) {
            return format!("{user} has no permissions");
        }
        let mut columns = Columns::new(&["USER", "PERMISSION"]);
        self.rights.iter().for_each(|row| columns.row([row.user.clone(), row.right.clone()]));
        columns.text()
    }
}
