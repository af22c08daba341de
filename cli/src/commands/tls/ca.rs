//! `quorate tls ca`

use clap::Args;
use quorate::AuthorityInfo;
use serde::Serialize;

use crate::context::Context;
use crate::error::Failure;
use crate::output::{View, time};

#[derive(Debug, Args)]
#[command(after_help = "\
The certificate is not secret, but fetch it over a trusted connection, for example on one of the cluster's machines. A \
man-in-the-middle could substitute another certificate.

Examples:
  quorate tls ca > ca.pem
  curl --cacert ca.pem https://127.0.0.1:7301/livez
  kcat -b 127.0.0.1:7101 -X security.protocol=ssl -X ssl.ca.location=ca.pem -L")]
pub(crate) struct CaArgs {}

#[derive(Serialize)]
pub(super) struct AuthorityView {
    /// PEM.
    certificate: String,
    pub(super) fingerprint: String,
    pub(super) valid_until: String,
    /// The previous CA, while clients that trust only it are still served.
    pub(super) former: Option<String>,
}

impl AuthorityView {
    pub(super) fn new(info: AuthorityInfo) -> Self {
        Self {
            certificate: info.certificate,
            fingerprint: info.fingerprint.to_string(),
            valid_until: time(info.valid_until_ms),
            former: info.former.map(|former| former.to_string()),
        }
    }
}

pub(crate) async fn run(context: &Context) -> Result<(), Failure> {
    let client = context.connect().await?;
    let authority = context.within("fetching the certificate authority", client.certificate_authority()).await?;
    context.show(&AuthorityView::new(authority))
}

impl View for AuthorityView {
    fn text(&self) -> String {
        self.certificate.trim_end().to_owned()
    }
}
