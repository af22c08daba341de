//! The certificate authority (CA) that signs the certificates that nodes present to clients.
//!
//! The node issues the certificates, because that needs a clock and random numbers.

use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{LevelTooLow, MetadataState, Row};
use crate::command::{MetadataRefusal, MetadataReply};

/// The level that introduces the CA.
const AUTHORITY: u32 = 4;

/// A certificate authority. Its key allows impersonating a node, so the key is never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// Its self-signed certificate, DER.
    pub certificate: Vec<u8>,
    /// Its private key, PKCS #8.
    pub key: Vec<u8>,
    /// The previous CA, for as long as clients that trust only that one are still served.
    pub former: Option<FormerAuthority>,
}

/// A CA that was replaced. Its key is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerAuthority {
    /// Its certificate, DER.
    pub certificate: Vec<u8>,
    /// A certificate for the new CA, signed by this one; DER.
    pub successor: Vec<u8>,
}

impl fmt::Debug for Authority {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = formatter.debug_struct("Authority");
        fields.field("certificate", &self.certificate.len()).field("former", &self.former.is_some());
        fields.finish_non_exhaustive()
    }
}

/// The CA of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthorityRow {
    /// Increases with each change, so that two nodes do not both create a new CA.
    pub revision: u64,
    /// `None` once the CA was removed because the nodes use other certificates.
    pub authority: Option<Authority>,
}

impl MetadataState {
    /// Returns the CA of the cluster, or `None` if there never was one.
    #[must_use]
    pub fn authority(&self) -> Option<&Arc<AuthorityRow>> {
        self.authority.as_ref()
    }

    /// Checks that the metadata level supports a CA.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn allows_authority(&self) -> Result<(), LevelTooLow> {
        self.require_level(AUTHORITY, "cluster-issued certificates")
    }

    /// Replaces the CA with this revision, which is 0 if there never was one.
    pub(super) fn set_authority(
        &mut self,
        revision: u64,
        authority: &Option<Authority>,
    ) -> Result<(MetadataReply, Vec<Row>), MetadataRefusal> {
        if self.authority.as_ref().map_or(0, |row| row.revision) != revision {
            let why = "the certificate authority was changed concurrently; check its current state";
            return Err(MetadataRefusal::Invalid(why.to_owned()));
        }
        let row = AuthorityRow { revision: revision + 1, authority: authority.clone() };
        let rows = vec![Row::Authority(Arc::new(row))];
        self.load(rows.clone());
        Ok((MetadataReply::AuthoritySet, rows))
    }
}
