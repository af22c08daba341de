//! `quorate node invite`

use clap::Args;
use quorate::limits::INVITATION_LIFETIME;
use serde::Serialize;

use crate::context::Context;
use crate::error::{Failure, note};
use crate::output::{View, milliseconds};

#[derive(Debug, Args)]
#[command(after_help = "\
A cluster with mutual TLS between nodes accepts new nodes only with an invitation. Each invitation admits one node and \
expires after an hour. Save it on the new node's machine in a file that only the node's OS user can read, and start \
the node with --join and --invitation-file.

Example:
  (umask 077; quorate node invite > invitation)
  quorate-node --data-dir /var/lib/quorate --join 10.0.0.1:7201 --invitation-file invitation")]
pub(crate) struct InviteArgs {}

#[derive(Serialize)]
struct InvitationView {
    invitation: String,
    expires_in_ms: u64,
}

pub(crate) async fn run(context: &Context) -> Result<(), Failure> {
    let client = context.connect().await?;
    let invitation = context.within("inviting a node", client.invite_node()).await?;
    note(
        "This invitation admits one node and expires in an hour: quorate-node --join HOST:PORT --invitation-file FILE",
    );
    let invitation = invitation.expose().to_owned();
    let expires_in_ms = milliseconds(INVITATION_LIFETIME);
    context.show(&InvitationView { invitation, expires_in_ms })
}

impl View for InvitationView {
    fn text(&self) -> String {
        self.invitation.clone()
    }
}
