//! `quorate user describe`

use clap::Args;
use serde::Serialize;

use super::{UserArg, texts};
use crate::commands::token::{LoginView, keys, logins};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View};

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate user describe anna")]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    user: UserArg,
}

#[derive(Serialize)]
struct UserView {
    name: String,
    grants: Vec<String>,
    logins: Vec<LoginView>,
}

pub(crate) async fn run(context: &Context, args: DescribeArgs) -> Result<(), Failure> {
    let name = args.user.user;
    let client = context.connect().await?;
    let users = context.within("fetching the users", client.users()).await?;
    let Some(user) = users.iter().find(|user| user.name == name) else {
        return Err(Failure::message(format!("user {name} does not exist, see `quorate user list`")));
    };
    let logins = logins(user, &keys(context, &client).await?);
    context.show(&UserView { name: name.to_string(), grants: texts(&user.grants), logins })
}

impl View for UserView {
    fn text(&self) -> String {
        let mut rights = Columns::new(&["PERMISSION"]);
        self.grants.iter().for_each(|right| rights.row([right.clone()]));
        let tables = [format!("user  {}", self.name), rights.text(), LoginView::table(&self.logins)];
        tables.join("\n\n")
    }
}
