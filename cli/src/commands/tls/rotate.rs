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
Do this if somebody may have the key of the authority: it is on the disk of each node. Within seconds the nodes show certificates \
of the new authority. Clients that trust only the old one are still served. Give all of them the new certificate or fingerprint, \
and then finish the change. Until a client has the new one, it would also trust who stole the old key.

If your context has the old fingerprint, --finish saves the new one there.

Examples:
  quorate tls rotate-ca
  quorate tls ca > new.pem && mv new.pem ca.pem
  quorate tls rotate-ca --finish")]
pub(crate) struct RotateArgs {
    /// Refuse clients that trust only the old authority
    #[arg(long)]
    finish: bool,
}

#[derive(Serialize)]
struct RotatedView {
    /// The fingerprint of the authority that clients should trust.
    fingerprint: String,
    /// The one before it, as long as clients may trust only that one.
    former: Option<String>,
}

pub(crate) async fn run(context: &Context, args: &RotateArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let present = match client.certificate_authority().await {
        Ok(info) => Some(info),
        // After it was forgotten, a new one can be made. If there is another reason, the cluster refuses that, too.
        Err(Error::Refused { code: ErrorCode::InvalidRequest, .. }) if !args.finish => None,
        Err(error) => return Err(error.into()),
    };
    if let Some(authority) = present.as_ref().filter(|_| args.finish) {
        // First: the new fingerprint works already, and the change may be made even if its answer is lost.
        trust_successor(context, authority)?;
    }
    let change = match present.map(|info| info.fingerprint) {
        Some(present) if args.finish => AuthorityChange::ForgetFormer { present },
        present => AuthorityChange::Replace { present },
    };
    context.within("changing the certificate authority", client.change_certificate_authority(change)).await?;
    let now = context.within("asking for the certificate authority", client.certificate_authority()).await?;
    let former = now.former.map(|former| former.to_string());
    context.show(&RotatedView { fingerprint: now.fingerprint.to_string(), former })
}

/// Saves the fingerprint of the authority in the context that is in use, if that has the former one. Other contexts stay as they are: a
/// cluster could name the authority of another cluster as its former one.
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
    note(&format!("the context {name} trusts {} from now on", authority.fingerprint));
    Ok(())
}

impl View for RotatedView {
    fn text(&self) -> String {
        let Self { fingerprint, former } = self;
        match former {
            Some(former) => format!(
                "the certificate authority is now {fingerprint}\nclients that trust only {former} are still served; give them the new one (`quorate tls ca`), then `quorate tls rotate-ca --finish`"
            ),
            None => format!("the certificate authority is {fingerprint}, and clients must trust it"),
        }
    }
}
