//! `quorate tls status`

use clap::Args;
use futures::future::join_all;
use quorate::{CertificateInfo, Client, Error, NodeInfo, NodeState};
use serde::Serialize;

use super::ca::AuthorityView;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, time};

#[derive(Debug, Args)]
#[command(after_help = "\
A client can pin the fingerprint of the cluster's certificate authority (CA) or of a node's certificate. Certificates \
that the nodes issue automatically are renewed every month, so pin the CA if you use them.

Example:
  quorate tls status")]
pub(crate) struct StatusArgs {}

#[derive(Serialize)]
struct StatusView {
    /// The cluster's built-in CA.
    authority: Option<AuthorityView>,
    /// The reason why there is no CA.
    no_authority: Option<String>,
    nodes: Vec<NodeView>,
}

#[derive(Serialize)]
struct NodeView {
    node: u64,
    certificate: Option<CertificateView>,
    /// The reason why the certificate is unknown.
    error: Option<String>,
}

#[derive(Serialize)]
struct CertificateView {
    issuer: String,
    valid_until: String,
    fingerprint: String,
    names: Vec<String>,
    /// Whether it comes from the files of `tls.cert` and `tls.key`.
    from_files: bool,
}

/// The certificates of all nodes, and why some are not known.
pub(super) async fn certificates(
    context: &Context,
    client: &Client,
) -> Result<Vec<(u64, Result<CertificateInfo, String>)>, Failure> {
    let info = context.within("fetching the nodes", client.cluster_info()).await?;
    let ask = |node: &NodeInfo| {
        let id = node.id;
        let state = node.state;
        async move {
            match state {
                NodeState::Down => (id.0, Err("the node is down".to_owned())),
                NodeState::Up => (id.0, client.certificate(id).await.map_err(|error| reason(&error))),
            }
        }
    };
    context
        .within("fetching the certificates", async { Ok::<_, Error>(join_all(info.nodes.iter().map(ask)).await) })
        .await
}

/// Returns the cause of an error, without the context that the table already shows.
fn reason(error: &Error) -> String {
    match error {
        Error::Refused { message, .. } => message.clone(),
        Error::Unreachable { reason, .. } | Error::TimedOut { reason, .. } => reason.clone(),
        other => other.to_string(),
    }
}

pub(crate) async fn run(context: &Context) -> Result<(), Failure> {
    let client = context.connect().await?;
    let nodes = certificates(context, &client).await?.into_iter().map(|(node, found)| match found {
        Ok(info) => NodeView { node, certificate: Some(CertificateView::new(info)), error: None },
        Err(error) => NodeView { node, certificate: None, error: Some(error) },
    });
    let nodes = nodes.collect();
    let (authority, no_authority) = match client.certificate_authority().await {
        Ok(info) => (Some(AuthorityView::new(info)), None),
        Err(error) => (None, Some(reason(&error))),
    };
    context.show(&StatusView { authority, no_authority, nodes })
}

impl CertificateView {
    fn new(info: CertificateInfo) -> Self {
        Self {
            issuer: info.issuer,
            valid_until: time(info.valid_until_ms),
            fingerprint: info.fingerprint.to_string(),
            names: info.names,
            from_files: info.from_files,
        }
    }
}

impl View for StatusView {
    fn text(&self) -> String {
        let mut columns = Columns::new(&["NODE", "VALID UNTIL", "ISSUER", "NAMES", "FINGERPRINT"]).right(&[0]);
        for NodeView { node, certificate, error } in &self.nodes {
            let node = node.to_string();
            let dash = || "-".to_owned();
            columns.row(match certificate {
                Some(shown) => [
                    node,
                    shown.valid_until.clone(),
                    shown.issuer.clone(),
                    shown.names.join(" "),
                    shown.fingerprint.clone(),
                ],
                None => [node, dash(), error.clone().unwrap_or_default(), dash(), dash()],
            });
        }
        let authority = match (&self.authority, &self.no_authority) {
            (Some(AuthorityView { fingerprint, valid_until, former, .. }), _) => {
                let former = former.as_ref().map(|former| {
                    format!(
                        "\nclients that trust only the previous CA, {former}, are still served; run `quorate tls \
                        rotate-ca --finish` to complete the rotation"
                    )
                });
                format!("the cluster's CA is {fingerprint}, valid until {valid_until}{}", former.unwrap_or_default())
            }
            (None, why) => why.clone().unwrap_or_default(),
        };
        format!("{}\n\n{authority}", columns.text())
    }
}
