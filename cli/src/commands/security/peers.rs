//! `quorate security peers`

use std::time::{Duration, Instant};

use clap::Args;
use quorate::{Client, PeersInfo, PeersState};
use serde::Serialize;

use crate::args;
use crate::context::Context;
use crate::error::{Failure, note};
use crate::interrupt::interrupted;
use crate::output::View;

/// The interval for polling the progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
#[command(after_help = "\
The nodes switch their peer connections to TLS one at a time, while producers and consumers keep running. Once all \
peer connections use TLS, nodes accept only peers whose keys are registered in the cluster. Verify the keys first with \
`quorate node list --keys`. The command waits for the switch to finish. If it is interrupted, the switch continues in \
the background.

Examples:
  quorate security peers
  quorate security peers --open")]
pub(crate) struct PeersArgs {
    /// Disable TLS between nodes and accept any peer
    #[arg(long, conflicts_with = "wait")]
    open: bool,
    /// How long to wait until all nodes require TLS; 0s to return immediately
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "10m")]
    wait: Duration,
}

#[derive(Serialize)]
struct PeersView {
    /// `open`, `moving` or `sealed`.
    between_nodes: &'static str,
}

/// Returns the JSON value of a state.
pub(super) fn word(state: PeersState) -> &'static str {
    match state {
        PeersState::Open => "open",
        PeersState::Moving => "moving",
        PeersState::Sealed => "sealed",
    }
}

/// Describes the state of TLS between nodes.
pub(super) fn in_words(info: &PeersInfo) -> String {
    match (info.state, info.waits_for.first()) {
        (PeersState::Open, _) => {
            "not encrypted: anyone who can reach a peer port is trusted as a node; enable mutual TLS with `quorate \
             security peers`"
                .to_owned()
        }
        (PeersState::Moving, None) => "switching to mutual TLS".to_owned(),
        (PeersState::Moving, Some(why)) => format!("switching to mutual TLS; {why}"),
        (PeersState::Sealed, _) => "mutual TLS; only nodes with registered keys are accepted".to_owned(),
    }
}

pub(super) async fn run(context: &Context, args: PeersArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    if args.open {
        context.within("disabling TLS between nodes", client.open_peers()).await?;
        return context.show(&PeersView { between_nodes: word(PeersState::Open) });
    }
    context.within("enabling mutual TLS between nodes", client.secure_peers()).await?;
    let state = tokio::select! {
        state = follow(context, &client, args.wait) => state?,
        interrupted = interrupted() => {
            interrupted?;
            return Err(Failure::message("interrupted; the switch continues in the background, see `quorate security \
                status`"));
        }
    };
    context.show(&PeersView { between_nodes: word(state) })
}

/// Waits until all nodes require mutual TLS, and reports what the cluster is waiting for.
async fn follow(context: &Context, client: &Client, wait: Duration) -> Result<PeersState, Failure> {
    let began = Instant::now();
    let mut said = None;
    loop {
        let info = context.renewed().within("fetching the peer TLS status", client.peers()).await?;
        if info.state != PeersState::Moving || wait.is_zero() {
            return Ok(info.state);
        }
        let why = info.waits_for.into_iter().next();
        if began.elapsed() + POLL_INTERVAL >= wait {
            let why = why.map(|why| format!(": {why}")).unwrap_or_default();
            return Err(Failure::message(format!(
                "not all nodes use TLS after {}{why}; the switch continues in the background, see `quorate security \
                 status`",
                humantime::format_duration(wait)
            )));
        }
        if why.is_some() && why != said {
            why.iter().for_each(|why| note(why));
            said = why;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl View for PeersView {
    fn text(&self) -> String {
        match self.between_nodes {
            "sealed" => "mutual TLS between nodes is enabled; only nodes with registered keys are accepted".to_owned(),
            "moving" => {
                "the nodes are switching to mutual TLS; `quorate security status` shows the progress".to_owned()
            }
            _ => "TLS between nodes is disabled; anyone who can reach a peer port is trusted as a node".to_owned(),
        }
    }
}
