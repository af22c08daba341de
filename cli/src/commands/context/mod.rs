//! `quorate context …`

mod add;

use clap::{Args, Subcommand};
use quorate_cluster_config::Name;
use serde::Serialize;

use crate::context::Context;
use crate::contexts::{Cluster, Contexts};
use crate::error::Failure;
use crate::output::{Columns, View};

#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// Save a cluster's addresses under a name, or change them
    Add(add::AddArgs),
    /// Set the current context, which all commands use by default
    Use(UseArgs),
    /// List the saved clusters
    List(ListArgs),
    /// Remove a saved context; the cluster itself is not affected
    Remove(RemoveArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
--server, --context and the environment variables QUORATE_SERVER and QUORATE_CONTEXT take precedence over the \
current context.

Example:
  quorate context use staging")]
pub(crate) struct UseArgs {
    /// The context name
    #[arg(value_name = "NAME")]
    name: Name,
}

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate context list")]
pub(crate) struct ListArgs {}

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate context remove staging")]
pub(crate) struct RemoveArgs {
    /// The context name
    #[arg(value_name = "NAME")]
    name: Name,
}

#[derive(Serialize)]
#[serde(transparent)]
struct ContextsView {
    contexts: Vec<ContextView>,
}

#[derive(Serialize)]
struct ContextView {
    name: String,
    servers: Vec<String>,
    current: bool,
    /// The user, token or certificate file; omitted if there is no login.
    #[serde(skip_serializing_if = "Option::is_none")]
    login: Option<String>,
}

pub(crate) async fn run(context: &Context, command: ContextCommand) -> Result<(), Failure> {
    let contexts = match command {
        ContextCommand::Add(args) => add::run(context, args).await,
        ContextCommand::Use(UseArgs { name }) => Contexts::change(|contexts| {
            contexts.get(&name)?;
            contexts.current = Some(name);
            Ok(())
        }),
        ContextCommand::Remove(RemoveArgs { name }) => Contexts::change(|contexts| {
            contexts.get(&name)?;
            contexts.contexts.remove(&name);
            contexts.current.take_if(|current| *current == name);
            Ok(())
        }),
        ContextCommand::List(ListArgs {}) => Contexts::load(),
    };
    context.show(&ContextsView::new(&contexts?))
}

impl ContextsView {
    fn new(contexts: &Contexts) -> Self {
        let view = |(name, cluster): (&Name, &Cluster)| ContextView {
            name: name.to_string(),
            servers: cluster.servers.iter().map(ToString::to_string).collect(),
            current: contexts.current.as_ref() == Some(name),
            login: match (&cluster.login, &cluster.certificate) {
                (Some(login), _) => Some(login.name.to_string()),
                (None, certificate) => certificate.as_ref().map(|saved| saved.file.display().to_string()),
            },
        };
        Self { contexts: contexts.contexts.iter().map(view).collect() }
    }
}

impl View for ContextsView {
    fn text(&self) -> String {
        let has_logins = self.contexts.iter().any(|context| context.login.is_some());
        let headers: &[&str] =
            if has_logins { &["CURRENT", "CONTEXT", "SERVERS", "LOGIN"] } else { &["CURRENT", "CONTEXT", "SERVERS"] };
        let mut columns = Columns::new(headers);
        for context in &self.contexts {
            let mark = if context.current { "*" } else { "" };
            let [mark, name, servers] = [mark.to_owned(), context.name.clone(), context.servers.join(",")];
            if has_logins {
                columns.row([mark, name, servers, context.login.clone().unwrap_or_default()]);
            } else {
                columns.row([mark, name, servers]);
            }
        }
        columns.text()
    }
}
