//! `quorate tls …`

mod ca;
mod forget;
mod rotate;
mod secret;
mod status;

use clap::Subcommand;

use crate::context::Context;
use crate::error::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum TlsCommand {
    /// Print the cluster's CA certificate, which clients use to verify the nodes
    Ca(ca::CaArgs),
    /// Show the certificate of each node
    Status(status::StatusArgs),
    /// Replace the cluster's certificate authority
    RotateCa(rotate::RotateArgs),
    /// Delete the cluster's certificate authority, if all nodes use external certificates
    ForgetCa(forget::ForgetArgs),
    /// Generate the shared secret for bootstrapping a secured cluster
    Secret(secret::SecretArgs),
}

pub(crate) async fn run(context: &Context, command: TlsCommand) -> Result<(), Failure> {
    match command {
        TlsCommand::Ca(_) => ca::run(context).await,
        TlsCommand::Status(_) => status::run(context).await,
        TlsCommand::RotateCa(args) => rotate::run(context, &args).await,
        TlsCommand::ForgetCa(args) => forget::run(context, &args).await,
        TlsCommand::Secret(_) => secret::run(context),
    }
}
