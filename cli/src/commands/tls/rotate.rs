//! `quorate tls rotate-ca`

use clap::Args;
use quorate::{AuthorityChange, AuthorityInfo, Error, ErrorCode, Tls};
use serde::Serialize;

use crate::context::Context;
use crate::contexts::Contexts;
use crate::error::{Failure, note};
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "\
Rotate the certificate authority (CA) if its private key, which is stored on every node's disk, may be compromised. \
Within seconds, the nodes present certificates from the new CA. Clients that trust only the old CA are still served. \
Distribute the new certificate or fingerprint to all clients, then run with --finish. Until a client is updated, it \
also trusts anyone who holds the old key.

If your context pins the old fingerprint, --finish replaces it with the new one.

Examples:
  quorate tls rotate-ca
  quorate tls ca > new.pem && mv new.pem ca.pem
  quorate tls rotate-ca --finish")]
pub(crate) struct RotateArgs {
    /// Stop serving clients that trust only the old CA
    #[arg(long)]
    finish: bool,
}

#[derive(Serialize)]
struct RotatedView {
    /// The fingerprint of the authority that clients should trust.
    fingerprint: String,
    /// The previous CA, while clients that trust only it are still served.
    former: Option<String>,
}

pub(crate) async fn run(context: &Context, args: &RotateArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let present = match client.certificate_authority().await {
        Ok(info) => Some(info),
        // A new CA can be created after `forget-ca`. If the error has another cause, the change below fails too.
        Err(Error::Refused { code: ErrorCode::InvalidRequest, .. }) if !args.finish => None,
        Err(error) => return Err(error.into()),
    };
    if let Some(authority) = present.as_ref().filter(|_| args.finish) {
        // Do this first: the new fingerprint already works, and the change may be applied even if its response is lost.
        trust_successor(context, authority)?;
    }
    let change = match present.map(|info| info.fingerprint) {
        Some(present) if args.finish => AuthorityChange::ForgetFormer { present },
        present => AuthorityChange::Replace { present },
    };
    context.within("changing the certificate authority", client.change_certificate_authority(change)).await?;
    let now = context.within("fetching the certificate authority", client.certificate_authority()).await?;
    let former = now.former.map(|former| former.to_string());
    context.show(&RotatedView { fingerprint: now.fingerprint.to_string(), former })
}

/// Saves the new CA fingerprint in the active context if that context pins the previous one. Other contexts are not
/// changed: a cluster could claim another cluster's CA as its previous one.
fn trust_successor(context: &Context, authority: &AuthorityInfo) -> Result<(), Failure> {
    let (Some(name), Some(former)) = (context.saved(), authority.former) else { return Ok(()) };
    let former = Some(Tls::pinned(former));
    if Contexts::load()?.get(name)?.ca != former {
        return Ok(());
    }
    Contexts::change(|saved| {
        if let Some(cluster) = saved.contexts.get_mut(name).filter(|cluster| cluster.ca == former) {
            cluster.ca = Some(Tls::pinned(authority.fingerprint));
        }
        Ok(())
    })?;
    note(&format!("the context {name} now trusts {}", authority.fingerprint));
    Ok(())
}

impl View for RotatedView {
    fn text(&self) -> String {
        let Self { fingerprint, former } = self;
        match former {
            Some(former) => format!(
                "the certificate authority is now {fingerprint}\nclients that trust only {former} are still served; \
                 distribute the new certificate (`quorate tls ca`), then run `quorate tls rotate-ca --finish`"
            ),
            None => format!("the certificate authority is {fingerprint}, and clients must trust it"),
        }
    }
}
