//! `quorate tls forget-ca`

use clap::Args;
use quorate::AuthorityChange;
use serde::Serialize;

use super::status::certificates;
use crate::confirm;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{View, nodes};

#[derive(Debug, Args)]
#[command(after_help = "\
Each node stores the private key of the cluster's certificate authority (CA) on disk. The key is not needed if all \
nodes have certificates from an external CA (the settings tls.cert and tls.key). `quorate tls rotate-ca` creates a new \
CA.

Example:
  quorate tls forget-ca --yes")]
pub(crate) struct ForgetArgs {
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct ForgottenView {
    /// The fingerprint of the authority that was deleted.
    forgotten: String,
}

const NOT_DONE: &str = "the certificate authority was not deleted";

pub(crate) async fn run(context: &Context, args: &ForgetArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let authority = context.within("fetching the certificate authority", client.certificate_authority()).await?;
    let found = certificates(context, &client).await?;
    let is_needed =
        |found: &Result<quorate::CertificateInfo, String>| !found.as_ref().is_ok_and(|info| info.from_files);
    let needed: Vec<u64> = found.iter().filter(|(_, found)| is_needed(found)).map(|(node, _)| *node).collect();
    if !needed.is_empty() {
        return Err(Failure::message(format!(
            "{NOT_DONE}, {} would have no certificate after a restart, or did not respond; set tls.cert and tls.key on \
             all nodes first",
            nodes(&needed)
        )));
    }
    let fingerprint = authority.fingerprint;
    if !args.yes {
        confirm::ask(&format!("Delete the certificate authority {fingerprint} and its private key?"), NOT_DONE)?;
    }
    let context = context.renewed();
    let change = AuthorityChange::Forget { present: fingerprint };
    context.within("deleting the certificate authority", client.change_certificate_authority(change)).await?;
    context.show(&ForgottenView { forgotten: fingerprint.to_string() })
}

impl View for ForgottenView {
    fn text(&self) -> String {
        format!("deleted the certificate authority {}; clients must no longer trust it", self.forgotten)
    }
}
