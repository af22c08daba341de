//! `quorate grant …`

mod check;
mod list;

use clap::{Args, Subcommand};
use quorate::{Grant, GroupRight, LoginName, Name, NamePattern, PASSWORD};
use serde::Serialize;

use super::user::texts;
use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "\
Topic permissions: read, write, manage (create, alter, trim, delete). Group permissions: read (join as a member), \
manage (reset, delete). Cluster permissions: monitor, admin. Each permission includes those listed before it. The topic \
permission append allows writing without reading. The user \
anonymous represents all unauthenticated clients.

Specify topics as TOPIC, STREAM/TOPIC, STREAM/* or STREAM/PREFIX*; quote patterns that contain *. In a group name, \
\\* is a literal *.

A producer of transactions also needs the permission `write transaction:ID` on its transactional id, which \
--transaction adds. The ids that `produce --atomic` and the HTTP API generate start with quorate-cli- and \
quorate-http-.

Examples:
  quorate grant anna read shop/orders --group billing
  quorate grant anna write 'shop/*'
  quorate grant anna write 'shop/*' --transaction 'billing-*'
  quorate grant anna write 'transaction:quorate-cli-*'
  quorate grant shipper append 'logs/*'
  quorate grant bob admin
  quorate grant revoke anna write 'shop/*'"
)]
pub(crate) struct GrantArgs {
    #[command(subcommand)]
    command: Option<GrantCommand>,
    #[command(flatten)]
    given: Option<PermissionArgs>,
}

#[derive(Debug, Subcommand)]
enum GrantCommand {
    /// List the permissions of all users or of one user
    List(list::ListArgs),
    /// Revoke permissions from a user; specify them as they were granted
    Revoke(RevokeArgs),
    /// Check whether a user or token has a permission
    Check(check::CheckArgs),
}

/// A user and permissions on topics, groups, transactional ids or the cluster, as separate arguments.
#[derive(Debug, Args)]
struct PermissionArgs {
    /// The user; `grant check` also accepts a token
    #[arg(value_name = "USER")]
    who: LoginName,
    /// read, append, write, manage, monitor or admin
    #[arg(value_name = "PERMISSION")]
    right: String,
    /// The topics that the permission applies to
    #[arg(value_name = "TOPICS")]
    topics: Option<String>,
    /// Apply the permission to this consumer group or prefix (such as 'bill*'), with or without topics
    #[arg(long, value_name = "GROUP", value_parser = NamePattern::parse_group)]
    group: Vec<NamePattern>,
    /// Add the permission to write transactions with this transactional id or prefix (such as 'billing-*')
    #[arg(long, value_name = "ID", value_parser = NamePattern::parse_group)]
    transaction: Vec<NamePattern>,
}

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate grant revoke anna read shop/orders --group billing")]
struct RevokeArgs {
    #[command(flatten)]
    taken: PermissionArgs,
}

#[derive(Serialize)]
struct GrantedView {
    user: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    granted: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revoked: Option<Vec<String>>,
}

pub(crate) async fn run(context: &Context, args: GrantArgs) -> Result<(), Failure> {
    let (user, granted, revoked) = match (args.command, args.given) {
        (Some(GrantCommand::List(args)), _) => return list::run(context, args).await,
        (Some(GrantCommand::Check(args)), _) => return check::run(context, args).await,
        (Some(GrantCommand::Revoke(RevokeArgs { taken })), _) => {
            let user = taken.user()?;
            let rights = taken.rights()?;
            let client = context.connect().await?;
            context.within("revoking the permissions", client.revoke_grant(&user, &rights)).await?;
            (user, None, Some(texts(&rights)))
        }
        (None, Some(given)) => {
            let user = given.user()?;
            let rights = given.rights()?;
            let client = context.connect().await?;
            context.within("granting the permissions", client.grant(&user, &rights)).await?;
            (user, Some(texts(&rights)), None)
        }
        (None, None) => {
            return Err(Failure::Usage("specify a user and a permission, see `quorate grant --help`".to_owned()));
        }
    };
    context.show(&GrantedView { user: user.to_string(), granted, revoked })
}

impl PermissionArgs {
    /// Returns the user. Permissions cannot be granted to tokens.
    fn user(&self) -> Result<Name, Failure> {
        if self.who.credential.as_str() == PASSWORD {
            return Ok(self.who.user.clone());
        }
        let message =
            format!("{} is a token, whose permissions are restricted at creation: specify the user instead", self.who);
        Err(Failure::Usage(message))
    }

    /// Parses the arguments into permissions. A topic permission implies the matching permission on the given groups.
    fn rights(&self) -> Result<Vec<Grant>, Failure> {
        let wrong = |error: quorate::GrantError| Failure::Usage(error.to_string());
        let mut grants = Vec::new();
        match &self.topics {
            Some(topics) => grants.push(Grant::parse(&format!("{} {topics}", self.right)).map_err(wrong)?),
            None if self.group.is_empty() && self.transaction.is_empty() => {
                grants.push(Grant::parse(&self.right).map_err(wrong)?);
            }
            None => {}
        }
        if !self.transaction.is_empty() && !matches!(self.right.as_str(), "append" | "write" | "manage") {
            return Err(Failure::Usage(format!("{} is not a valid transaction permission: use write", self.right)));
        }
        grants.extend(self.transaction.iter().cloned().map(Grant::transactions));
        let on_groups = match self.right.as_str() {
            "read" => GroupRight::Read,
            // An application that writes to topics uses its group to read other topics.
            "append" | "write" if !grants.is_empty() => GroupRight::Read,
            "manage" => GroupRight::Manage,
            right if !self.group.is_empty() => {
                return Err(Failure::Usage(format!("{right} is not a valid group permission: use read or manage")));
            }
            _ => return Ok(grants),
        };
        grants.extend(self.group.iter().cloned().map(|group| Grant::Groups(on_groups, group)));
        Ok(grants)
    }
}

impl View for GrantedView {
    fn text(&self) -> String {
        let rights = |rights: &Option<Vec<String>>| rights.iter().flatten().cloned().collect::<Vec<_>>().join(", ");
        match &self.revoked {
            Some(_) => format!("{} no longer has: {}", self.user, rights(&self.revoked)),
            None => format!("{} has: {}", self.user, rights(&self.granted)),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::{cli::Cli, commands::Command};

    fn parse(words: &[&str]) -> Result<Vec<String>, String> {
        let line = ["quorate", "grant", "anna"].iter().chain(words);
        let Command::Grant(args) = Cli::try_parse_from(line).map_err(|error| error.to_string())?.command else {
            return Err("another command".to_owned());
        };
        let rights = args.given.unwrap().rights();
        rights.map(|rights| texts(&rights)).map_err(|failure| failure.to_string())
    }

    #[test]
    fn one_line_gives_rights_on_topics_and_groups() {
        for (words, rights) in [
            (&["read", "shop/orders", "--group", "billing"][..], &["read shop/orders", "read group:billing"][..]),
            (&["write", "shop/*", "--group", "bill*"], &["write shop/*", "read group:bill*"]),
            (&["manage", "--group", "billing"], &["manage group:billing"]),
            (&["read", "group:billing"], &["read group:billing"]),
            (&["read shop/*"], &["read shop/*"]),
            (&["admin"], &["admin"]),
            (&["write", "transaction:bill*"], &["write transaction:bill*"]),
            (&["write", "--transaction", "a", "--group", "b"], &["write transaction:a", "read group:b"]),
            (&["write", "shop/*", "--transaction", "bill*"], &["write shop/*", "write transaction:bill*"]),
        ] {
            assert_eq!(parse(words).unwrap(), rights, "{words:?}");
        }
        for (words, part) in [
            (&["read"][..], "requires a resource"),
            (&["admin", "--group", "billing"], "not a valid group permission"),
            (&["write", "--group", "billing"], "not a valid group permission"),
            (&["read", "shop/*", "--transaction", "a"], "not a valid transaction permission"),
            (&["own", "shop/orders"], "is not a valid permission"),
            (&[], "required"),
        ] {
            assert!(parse(words).unwrap_err().contains(part), "{words:?}");
        }
    }
}
