//! `quorate user …`

mod create;
mod delete;
mod describe;
mod list;
mod password;

use clap::{Args, Subcommand};
use quorate::{Grant, Name, Secret};
use serde::Serialize;

use crate::context::Context;
use crate::error::{Failure, note};
use crate::output::{View, fields};
use crate::secret;

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user with a password
    Create(create::CreateArgs),
    /// List the users and their permissions
    List(list::ListArgs),
    /// Show a user's permissions, password and tokens
    Describe(describe::DescribeArgs),
    /// Delete a user, including their tokens and permissions, and close their connections
    Delete(delete::DeleteArgs),
    /// Change a user's password
    Password(password::PasswordArgs),
}

pub(crate) async fn run(context: &Context, command: UserCommand) -> Result<(), Failure> {
    match command {
        UserCommand::Create(args) => create::run(context, args).await,
        UserCommand::List(_) => list::run(context).await,
        UserCommand::Describe(args) => describe::run(context, args).await,
        UserCommand::Delete(args) => delete::run(context, args).await,
        UserCommand::Password(args) => password::run(context, args).await,
    }
}

/// The user that a command works on.
#[derive(Clone, Debug, Args)]
pub(crate) struct UserArg {
    /// The user
    #[arg(value_name = "USER")]
    user: Name,
}

/// The source of a new password.
#[derive(Clone, Debug, Args)]
struct PasswordSource {
    /// Read the password from the first line of stdin instead of generating one
    #[arg(long)]
    password_stdin: bool,
}

impl PasswordSource {
    /// Returns the supplied password, or `None` to generate one.
    fn read(&self) -> Result<Option<Secret>, Failure> {
        if !self.password_stdin {
            return Ok(None);
        }
        let refused = |error| Failure::message(format!("the first line of stdin is not a valid password, {error}"));
        Secret::parse(secret::from_stdin()?).map(Some).map_err(refused)
    }
}

/// A user with a new password. Only a generated password is shown.
#[derive(Serialize)]
struct PasswordView {
    user: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<String>,
}

impl PasswordView {
    fn new(user: &Name, password: &Secret, source: &PasswordSource) -> Self {
        let password = (!source.password_stdin).then(|| password.expose().to_owned());
        if password.is_some() {
            note("Save the password now: it cannot be retrieved later.");
        }
        Self { user: user.to_string(), password }
    }
}

impl View for PasswordView {
    fn text(&self) -> String {
        match &self.password {
            Some(password) => fields([("user", self.user.clone()), ("password", password.clone())]),
            None => format!("password set for user {}", self.user),
        }
    }
}

/// Formats permissions in command-line syntax.
pub(crate) fn texts(grants: &[Grant]) -> Vec<String> {
    grants.iter().map(ToString::to_string).collect()
}

/// Formats permissions for a table cell.
pub(crate) fn listed(grants: &[String]) -> String {
    if grants.is_empty() { "-".to_owned() } else { grants.join(", ") }
}
