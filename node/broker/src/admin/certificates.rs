//! Administration of this node's certificate and of the cluster's certificate authority (CA).

use std::sync::Arc;

use quorate_metadata::{Authority, AuthorityRow, MetadataCommand};
use quorate_node_cluster::{
    JoinedNode,
    certificates::{describe, make_authority, make_successor},
};
use quorate_protocol::{ApiError, AuthorityChange, AuthorityInfo, CertificateInfo, ErrorCode, Fingerprint};
use quorate_raft::WallClock;
use tokio::time::Instant;

use super::execute;
use crate::access::Access;

/// Describes the cluster's CA.
pub fn authority(joined: &JoinedNode) -> Result<AuthorityInfo, ApiError> {
    let row = row(joined)?;
    let deleted = "the certificate authority of the cluster was deleted; create a new one with `quorate tls rotate-ca`";
    let authority = row.authority.as_ref().ok_or_else(|| invalid(deleted))?;
    let described = describe(&authority.certificate).ok_or_else(|| invalid("the certificate authority is damaged"))?;
    let text = pem::Pem::new("CERTIFICATE", authority.certificate.clone());
    Ok(AuthorityInfo {
        certificate: pem::encode_config(&text, pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF)),
        fingerprint: described.fingerprint,
        valid_until_ms: described.until_ms,
        former: authority.former.as_ref().map(|former| Fingerprint::of(&former.certificate)),
    })
}

/// Describes the certificate that this node presents to clients.
pub fn certificate(joined: &JoinedNode) -> Result<CertificateInfo, ApiError> {
    let Some(described) = joined.certificates.described() else {
        row(joined)?;
        return Err(ApiError::new(ErrorCode::Unavailable, "the node has no certificate yet; try again"));
    };
    Ok(CertificateInfo {
        node: joined.identity.node,
        issuer: described.issuer,
        names: described.names,
        valid_until_ms: described.until_ms,
        fingerprint: described.fingerprint,
        from_files: joined.certificates.are_from_files(),
    })
}

/// Returns the CA from this node's copy of the metadata.
fn row(joined: &JoinedNode) -> Result<Arc<AuthorityRow>, ApiError> {
    let state = joined.metadata.state();
    if let Some(row) = state.authority() {
        return Ok(row.clone());
    }
    match state.allows_authority() {
        // The metadata leader creates it within a second or two.
        Ok(()) => Err(ApiError::new(ErrorCode::Unavailable, "the cluster has no certificate authority yet; try again")),
        Err(missing) if missing.older.is_empty() => Err(ApiError::new(ErrorCode::Unavailable, missing.to_string())),
        Err(missing) => Err(invalid(missing.to_string())),
    }
}

fn invalid(why: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, why)
}

/// The action that a requested change requires.
#[derive(Debug, PartialEq, Eq)]
enum Decision {
    /// An earlier attempt has already made the change.
    Done,
    /// Create a CA, cross-signed by the current one if there is one.
    Make,
    Set(Option<Authority>),
}

fn decide(present: Option<&Authority>, change: AuthorityChange) -> Result<Decision, &'static str> {
    const CHANGED: &str = "the certificate authority was changed concurrently; check `quorate tls status` again";
    let fingerprint = present.map(|authority| Fingerprint::of(&authority.certificate));
    let former = present.and_then(|authority| authority.former.as_ref());
    match change {
        AuthorityChange::Replace { present: named } if named == fingerprint => match former {
            None => Ok(Decision::Make),
            Some(_) => {
                Err("the last rotation of the certificate authority is not finished: clients may still trust only the \
                 previous CA; update them, then run `quorate tls rotate-ca --finish`")
            }
        },
        AuthorityChange::Replace { present: Some(named) }
            if former.is_some_and(|former| Fingerprint::of(&former.certificate) == named) =>
        {
            Ok(Decision::Done)
        }
        AuthorityChange::ForgetFormer { present: named } if Some(named) == fingerprint => Ok(match former {
            None => Decision::Done,
            Some(_) => Decision::Set(present.cloned().map(|authority| Authority { former: None, ..authority })),
        }),
        AuthorityChange::Forget { present: named } if Some(named) == fingerprint => Ok(Decision::Set(None)),
        AuthorityChange::Forget { .. } if present.is_none() => Ok(Decision::Done),
        AuthorityChange::Replace { .. } | AuthorityChange::ForgetFormer { .. } | AuthorityChange::Forget { .. } => {
            Err(CHANGED)
        }
    }
}

/// Rotates or deletes the CA, or finishes a rotation. Returns the metadata index of the change.
pub async fn change_authority(
    joined: &Arc<JoinedNode>,
    access: &Access,
    change: AuthorityChange,
    deadline: Instant,
) -> Result<u64, ApiError> {
    let row = row(joined)?;
    let present = row.authority.as_ref();
    let authority = match decide(present, change).map_err(invalid)? {
        // Propose it anyway: if this node lags behind, the metadata state machine rejects the command.
        Decision::Done => present.cloned(),
        Decision::Set(authority) => authority,
        Decision::Make => {
            let cluster = joined.identity.cluster;
            let revision = row.revision + 1;
            let now_ms = joined.clock.now_ms();
            let made = match present {
                Some(present) => make_successor(cluster, revision, now_ms, present),
                None => make_authority(cluster, revision, now_ms),
            };
            Some(made.map_err(|error| invalid(error.to_string()))?)
        }
    };
    let command = MetadataCommand::SetAuthority { revision: row.revision, authority };
    Ok(execute(joined, access, command, deadline).await?.1)
}

#[cfg(test)]
mod tests {
    use quorate_metadata::FormerAuthority;

    use super::*;

    #[test]
    fn a_repeated_change_is_idempotent_and_an_outdated_one_is_rejected() {
        let authority = |number: u8| Authority { certificate: vec![number], key: vec![number], former: None };
        let named = |number: u8| Fingerprint::of(&[number]);
        let one = authority(1);
        let former = FormerAuthority { certificate: vec![1], successor: vec![12] };
        let two = Authority { former: Some(former), ..authority(2) };
        let replace = |number| AuthorityChange::Replace { present: Some(named(number)) };
        assert_eq!(decide(Some(&one), replace(1)), Ok(Decision::Make));
        assert_eq!(decide(Some(&two), replace(1)), Ok(Decision::Done));
        assert!(decide(Some(&two), replace(2)).is_err_and(|why| why.contains("not finished")));
        assert!(decide(Some(&two), replace(3)).is_err_and(|why| why.contains("changed concurrently")));
        let finish = AuthorityChange::ForgetFormer { present: named(2) };
        assert_eq!(decide(Some(&two), finish), Ok(Decision::Set(Some(authority(2)))));
        assert_eq!(decide(Some(&authority(2)), finish), Ok(Decision::Done));
        assert!(decide(Some(&one), finish).is_err());
        let forget = AuthorityChange::Forget { present: named(1) };
        assert_eq!(decide(Some(&one), forget), Ok(Decision::Set(None)));
        assert_eq!(decide(None, forget), Ok(Decision::Done));
        assert!(decide(Some(&two), forget).is_err());
        assert_eq!(decide(None, AuthorityChange::Replace { present: None }), Ok(Decision::Make));
        assert!(decide(Some(&one), AuthorityChange::Replace { present: None }).is_err());
    }
}
