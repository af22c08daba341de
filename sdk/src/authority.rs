//! Admin operations on node certificates and the built-in certificate authority (CA).

use quorate_cluster_config::NodeId;
use quorate_protocol::{ApiError, AuthorityChange, AuthorityInfo, CertificateInfo, ErrorCode};

use crate::{client::Client, connection::NodeApi, error::Error};

/// The first version of the client protocol with calls about certificates.
const CERTIFICATES_SINCE: u16 = 9;

impl Client {
    /// Returns the cluster's built-in certificate authority (CA), which signs the node certificates.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the cluster has none, or a node runs an older build;
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn certificate_authority(&self) -> Result<AuthorityInfo, Error> {
        let call = self.call("get the certificate authority");
        let ask = |api: NodeApi, context| async move {
            if let Err(old) = knows_certificates(&api) { Ok(Err(old)) } else { api.authority(context).await }
        };
        self.router().call_any(call, ask).await
    }

    /// Returns the certificate that a node presents to clients.
    ///
    /// # Errors
    /// Same as [`certificate_authority`](Self::certificate_authority), and [`ErrorCode::UnknownNode`].
    pub async fn certificate(&self, node: NodeId) -> Result<CertificateInfo, Error> {
        let call = self.call(format!("get the certificate of node {node}"));
        let ask = |api: NodeApi, context| async move {
            if let Err(old) = knows_certificates(&api) { Ok(Err(old)) } else { api.certificate(context).await }
        };
        self.router().call_node(node, call, ask).await
    }

    /// Replaces or deletes the cluster's built-in CA. Returns once the change is committed. Nodes present certificates
    /// from a new CA within seconds.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the CA has changed in the meantime, or the previous
    /// change is not finished; [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time. In that case
    /// the change may still have been committed, and it is safe to retry.
    pub async fn change_certificate_authority(&self, change: AuthorityChange) -> Result<(), Error> {
        let call = self.call("change the certificate authority");
        let ask = |api: NodeApi, context| async move {
            match knows_certificates(&api) {
                Ok(()) => api.change_authority(context, change).await,
                Err(old) => Ok(Err(old)),
            }
        };
        let changed = self.router().call_any_tracked(call, ask).await;
        self.router().topology_mut().note_metadata_index(changed.map_err(|(error, _)| error)?);
        Ok(())
    }
}

fn knows_certificates(api: &NodeApi) -> Result<(), ApiError> {
    if api.version >= CERTIFICATES_SINCE {
        return Ok(());
    }
    let message = "the node runs an older build that does not support certificates; upgrade it";
    Err(ApiError::new(ErrorCode::InvalidRequest, message))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use quorate_protocol::QuorateApiResponse;

    use super::*;
    use crate::{connector::Connector, test_node};

    #[tokio::test]
    async fn a_node_of_an_older_build_is_not_asked_and_the_error_says_why() {
        let address = test_node::start(7, 8, |_| QuorateApiResponse::Rebalance(Ok(7)));
        let client = Client::new(vec![address], Duration::from_secs(5), Connector::default());
        let refused = client.certificate_authority().await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::InvalidRequest));
        assert!(refused.to_string().contains("older build"), "{refused}");
    }
}
