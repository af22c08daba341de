//! `quorate security …`

mod anonymous;
mod peers;

use clap::{Args, Subcommand};
use quorate::{Client, ErrorCode, PeersInfo, SecurityInfo};
use serde::Serialize;

use super::user::{listed, texts};
use crate::confirm;
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::output::{View, fields};
use anonymous::AnonymousView;

#[derive(Debug, Subcommand)]
pub(crate) enum SecurityCommand {
    /// Show the authentication and encryption status of the cluster
    Status(StatusArgs),
    /// Require clients to authenticate
    Require(RequireArgs),
    /// Give unauthenticated clients full access
    Open(OpenArgs),
    /// Enable mutual TLS between nodes
    Peers(peers::PeersArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Administrators also see the unauthenticated clients that have connected since the nodes started. Once none remain, \
`quorate security require` will not lock out any client.

Examples:
  quorate security status
  quorate security status --output json | jq '.anonymous_clients[].address'")]
pub(crate) struct StatusArgs {}

#[derive(Debug, Args)]
#[command(after_help = "\
Unauthenticated clients keep only the topic and group permissions granted to `anonymous`. To prevent lockout, only a \
logged-in administrator can run this command. To allow unauthenticated access to individual topics, use a command such \
as `quorate grant anonymous read public/news`.

Example:
  quorate security require")]
pub(crate) struct RequireArgs {}

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate security open --yes")]
pub(crate) struct OpenArgs {
    /// Do not ask for confirmation; required if stdin is not a terminal
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct StatusView {
    open: bool,
    /// The permissions of unauthenticated clients.
    anonymous: Vec<String>,
    /// Known to administrators only.
    users: u32,
    administrators: Vec<String>,
    logged_in_as: Option<String>,
    encrypted: bool,
    #[serde(flatten)]
    seen: AnonymousView,
    /// The state of TLS between nodes: `open`, `moving` or `sealed`; `null` if the node runs an older build.
    between_nodes: Option<&'static str>,
    #[serde(skip)]
    between_nodes_in_words: String,
}

#[derive(Serialize)]
struct ChangedView {
    open: bool,
    /// The number of addresses from which unauthenticated clients connected in the last hour, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    anonymous_last_hour: Option<usize>,
}

pub(crate) async fn run(context: &Context, command: SecurityCommand) -> Result<(), Failure> {
    match command {
        SecurityCommand::Status(StatusArgs {}) => {
            let client = context.connect().await?;
            let info = context.within("fetching the security status", client.security()).await?;
            let seen = AnonymousView::ask(context, &client).await?;
            let peers = context.within("fetching the peer TLS status", peers_if_known(&client)).await?;
            context.show(&StatusView::new(&info, seen, peers.as_ref()))
        }
        SecurityCommand::Require(RequireArgs {}) => {
            let client = context.connect().await?;
            let anonymous_last_hour = AnonymousView::ask(context, &client).await?.last_hour();
            context.within("enabling authentication", client.require_login()).await?;
            if let Some(some) = anonymous_last_hour.filter(|some| *some > 0) {
                let addresses = if some == 1 { "1 address".to_owned() } else { format!("{some} addresses") };
                warn(&format!(
                    "unauthenticated clients connected from {addresses} in the last hour, see `quorate security status`"
                ));
            }
            context.show(&ChangedView { open: false, anonymous_last_hour })
        }
        SecurityCommand::Open(OpenArgs { yes }) => {
            if !yes {
                let question = "Allow anyone who can reach the cluster to read, write and delete all data?";
                confirm::ask(question, "authentication was not disabled")?;
            }
            let context = context.renewed();
            let client = context.connect().await?;
            context.within("disabling authentication", client.open_to_everyone()).await?;
            context.show(&ChangedView { open: true, anonymous_last_hour: None })
        }
        SecurityCommand::Peers(args) => peers::run(context, args).await,
    }
}

/// Returns the state of TLS between nodes, or `None` if the node runs an older build.
async fn peers_if_known(client: &Client) -> Result<Option<PeersInfo>, quorate::Error> {
    match client.peers().await {
        Err(error) if error.code() == Some(ErrorCode::InvalidRequest) => Ok(None),
        known => known.map(Some),
    }
}

impl StatusView {
    fn new(info: &SecurityInfo, seen: AnonymousView, peers: Option<&PeersInfo>) -> Self {
        Self {
            open: info.is_open,
            anonymous: texts(&info.anonymous),
            users: info.user_count,
            administrators: info.administrators.iter().map(ToString::to_string).collect(),
            logged_in_as: info.logged_in_as.as_ref().map(ToString::to_string),
            encrypted: info.is_encrypted,
            seen,
            between_nodes: peers.map(|peers| peers::word(peers.state)),
            between_nodes_in_words: peers.map_or_else(|| "not encrypted".to_owned(), peers::in_words),
        }
    }

    /// Returns the next step toward requiring authentication.
    fn advice(&self) -> Option<&'static str> {
        match (self.open, &self.administrators[..], &self.logged_in_as) {
            (false, ..) => None,
            (true, [], _) => {
                Some("To require authentication, create an administrator first: `quorate user create NAME --admin`")
            }
            (true, _, None) => {
                Some("To require authentication, log in as an administrator and run `quorate security require`")
            }
            (true, _, Some(_)) => Some("To require authentication, run `quorate security require`"),
        }
    }
}

impl View for StatusView {
    fn text(&self) -> String {
        let without = match (self.open, &self.anonymous[..]) {
            (true, _) => "full: anyone who can reach the cluster can read, write and delete all data".to_owned(),
            (false, []) => "none".to_owned(),
            (false, rights) => listed(rights),
        };
        let connection = if self.encrypted { "encrypted" } else { "not encrypted" };
        let text = fields([
            ("anonymous access", without),
            ("users", self.users.to_string()),
            ("administrators", listed(&self.administrators)),
            ("current user", self.logged_in_as.clone().unwrap_or_else(|| "not logged in".to_owned())),
            ("this connection", connection.to_owned()),
            ("between nodes", self.between_nodes_in_words.clone()),
        ]);
        let parts = [Some(text), self.seen.text(), self.advice().map(str::to_owned)];
        parts.into_iter().flatten().collect::<Vec<_>>().join("\n\n")
    }
}

impl View for ChangedView {
    fn text(&self) -> String {
        match self.open {
            true => "anyone who can reach the cluster can now read, write and delete all data".to_owned(),
            false => "authentication is now required".to_owned(),
        }
    }
}
