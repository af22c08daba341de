//! `quorate tls secret`

use clap::Args;
use quorate::Secret;
use serde::Serialize;

use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "\
The nodes of a new cluster use this secret to authenticate each other during bootstrap. Give all of them the same \
file, readable only by the node's OS user, and start them with --cluster-secret-file. Once the cluster has formed, the \
secret no longer grants access. This command does not contact a cluster.

Example:
  (umask 077; quorate tls secret > cluster.secret)")]
pub(crate) struct SecretArgs {}

#[derive(Serialize)]
struct SecretView {
    secret: String,
}

pub(crate) fn run(context: &Context) -> Result<(), Failure> {
    context.show(&SecretView { secret: Secret::generate().expose().to_owned() })
}

impl View for SecretView {
    fn text(&self) -> String {
        self.secret.clone()
    }
}
