//! Requests for users, credentials, permissions, quotas and TLS between nodes.
//!
//! Secrets are never sent: the client derives verifiers from them.

use std::{collections::BTreeMap, time::Duration};

use quorate_cluster_config::{
    ClientKey, Grant, InvitationVerifier, LoginName, Name, NodeId, Quota, QuotaKind, QuotaOf, Verifier,
};
use serde::{Deserialize, Serialize};

use crate::{AnonymousClients, FREE_FORM_GROUPS_SINCE, Fingerprint};

/// The first protocol version that has append-only permissions.
pub const APPEND_GRANTS_SINCE: u16 = 17;

/// A security request. New variants must be added at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecurityRequest {
    /// Lists all users.
    Users,
    /// Creates a user.
    CreateUser {
        /// Its name.
        user: Name,
        /// The user's permissions.
        grants: Vec<Grant>,
        /// The verifiers of its password, one for each hash function.
        password: Option<Vec<Verifier>>,
    },
    /// Deletes a user with their passwords, tokens and permissions, and closes their connections.
    DeleteUser {
        /// The user.
        user: Name,
    },
    /// Gives a user a password or a token.
    SetCredential {
        /// The user and the name of the password or token.
        login: LoginName,
        /// The verifiers, one for each hash function.
        verifiers: Vec<Verifier>,
        /// The validity period; `None` means no expiry.
        lifetime: Option<Duration>,
        /// The permissions that the credential is restricted to; `None` means all of the user's permissions.
        only: Option<Vec<Grant>>,
        /// True if it may replace one of this name.
        replace: bool,
    },
    /// Revokes a password or token, and closes the connections that used it.
    RevokeCredential {
        /// The password or token.
        login: LoginName,
    },
    /// Grants permissions to a user.
    Grant {
        /// The user; `anonymous` represents all unauthenticated clients.
        user: Name,
        /// The permissions.
        grants: Vec<Grant>,
    },
    /// Revokes permissions from a user. They must be specified exactly as they were granted.
    Revoke {
        /// The user.
        user: Name,
        /// The permissions.
        grants: Vec<Grant>,
    },
    /// Asks whether a user has a permission.
    Check {
        /// The user.
        user: Name,
        /// One of its tokens, which may be limited to fewer permissions.
        token: Option<Name>,
        /// The permission.
        wanted: Grant,
    },
    /// Returns the security status.
    Status,
    /// Revokes the cluster permissions of unauthenticated clients.
    RequireLogin,
    /// Stops requiring authentication: every client that can reach the cluster has administrator permissions.
    Open,
    /// Since version 10: lists all quotas.
    Quotas,
    /// Since version 10: sets or removes limits of a quota.
    SetQuota {
        /// The subject of the quota.
        of: QuotaOf,
        /// The limits; `None` removes one.
        numbers: Vec<(QuotaKind, Option<u64>)>,
    },
    /// Since version 10: lists unauthenticated clients.
    AnonymousClients,
    /// Since version 10: replaces the password that the client logged in with, and closes the connections that used it.
    SetOwnPassword {
        /// The verifiers of the new one, one for each hash function.
        verifiers: Vec<Verifier>,
    },
    /// Since version 10: returns the status of TLS between nodes.
    Peers,
    /// Since version 10: switches the connections between nodes to mutual TLS. Afterward, nodes accept only peers with
    /// registered keys.
    SecurePeers,
    /// Since version 10: disables mutual TLS between nodes, so that any peer is accepted.
    OpenPeers,
    /// Since version 10: admits one new node that has the invitation.
    InviteNode {
        /// The verifier of the invitation.
        verifier: InvitationVerifier,
    },
    /// Since version 11: registers a client certificate for a user. Registering it again under the same name updates
    /// its limits.
    SetCertificate {
        /// The user and the name of the certificate.
        login: LoginName,
        /// Its key.
        key: ClientKey,
        /// The validity period; `None` means no expiry.
        lifetime: Option<Duration>,
        /// The permissions that the credential is restricted to; `None` means all of the user's permissions.
        only: Option<Vec<Grant>>,
    },
    /// Since version 11: lists the keys of all certificates.
    ClientKeys,
    /// Since version 11: returns the client's own permissions.
    OwnRights,
}

impl SecurityRequest {
    /// Returns the permissions that the request names.
    #[must_use]
    pub fn grants(&self) -> &[Grant] {
        match self {
            Self::CreateUser { grants, .. } | Self::Grant { grants, .. } | Self::Revoke { grants, .. } => grants,
            Self::SetCredential { only, .. } | Self::SetCertificate { only, .. } => only.as_deref().unwrap_or_default(),
            Self::Check { wanted, .. } => std::slice::from_ref(wanted),
            _ => &[],
        }
    }
}

/// A security response. Each variant lists the requests that it responds to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecurityResponse {
    /// The response to all changes.
    Changed {
        /// The metadata index of the change.
        metadata_index: u64,
    },
    /// The response to [`SecurityRequest::Users`]: by name.
    Users(Vec<UserInfo>),
    /// The response to [`SecurityRequest::Check`].
    Allowed(bool),
    /// The response to [`SecurityRequest::Status`].
    Status(SecurityInfo),
    /// The response to [`SecurityRequest::Quotas`]: the default one first, then by user.
    Quotas(Vec<(QuotaOf, Quota)>),
    /// The response to [`SecurityRequest::AnonymousClients`].
    AnonymousClients(AnonymousClients),
    /// The response to [`SecurityRequest::Peers`].
    Peers(PeersInfo),
    /// The response to [`SecurityRequest::ClientKeys`].
    ClientKeys(BTreeMap<LoginName, ClientKey>),
    /// The response to [`SecurityRequest::OwnRights`].
    OwnRights(OwnRights),
}

impl SecurityResponse {
    /// Removes the permissions that a client of this protocol version cannot decode.
    #[must_use]
    pub fn for_version(mut self, version: u16) -> Self {
        let lists: Vec<&mut Vec<Grant>> = match &mut self {
            _ if version >= APPEND_GRANTS_SINCE => Vec::new(),
            Self::Users(users) => (users.iter_mut())
                .flat_map(|UserInfo { grants, credentials, .. }| {
                    credentials.iter_mut().filter_map(|credential| credential.only.as_mut()).chain([grants])
                })
                .collect(),
            Self::Status(status) => vec![&mut status.anonymous],
            Self::OwnRights(OwnRights { grants, only }) => only.iter_mut().chain([grants]).collect(),
            _ => Vec::new(),
        };
        for grants in lists {
            grants.retain(|grant| {
                grant.appended_topics().is_none()
                    && (version >= crate::TRANSACTIONS_SINCE || grant.transactional_ids().is_none())
                    && (version >= FREE_FORM_GROUPS_SINCE || !grant.is_free_form())
            });
        }
        self
    }
}

/// The permissions of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnRights {
    /// The permissions of the client's user, plus those granted to everyone.
    pub grants: Vec<Grant>,
    /// The permissions that the client's token is restricted to; `None` means all of the user's permissions.
    pub only: Option<Vec<Grant>>,
}

impl OwnRights {
    /// Returns true if the client has this permission, directly or implied by another one.
    #[must_use]
    pub fn hold(&self, wanted: &Grant) -> bool {
        self.hold_any(|grant| grant.holds(wanted))
    }

    /// Returns true if the client has a permission that matches the predicate and that its token allows.
    #[must_use]
    pub fn hold_any(&self, is_such: impl Fn(&Grant) -> bool) -> bool {
        self.grants.iter().any(&is_such) && self.only.as_ref().is_none_or(|only| only.iter().any(&is_such))
    }
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserInfo {
    /// The user name; `anonymous` represents all unauthenticated clients.
    pub name: Name,
    /// The user's permissions.
    pub grants: Vec<Grant>,
    /// The user's passwords, tokens and certificates, sorted by name.
    pub credentials: Vec<CredentialInfo>,
}

/// A password, a token or a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialInfo {
    /// The credential's name. A login that gives only a user name uses the credential named `password`.
    pub name: Name,
    /// The creation time, in milliseconds since the Unix epoch.
    pub created_at_ms: i64,
    /// The expiry time, in milliseconds since the Unix epoch; `None` means no expiry.
    pub expires_at_ms: Option<i64>,
    /// The permissions that the credential is restricted to; `None` means all of the user's permissions.
    pub only: Option<Vec<Grant>>,
}

/// The security status of the cluster and of the requesting client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecurityInfo {
    /// The permissions of unauthenticated clients.
    pub anonymous: Vec<Grant>,
    /// True if unauthenticated clients have all permissions, so that anyone who can reach the cluster is an
    /// administrator.
    pub is_open: bool,
    /// The number of users.
    pub user_count: u32,
    /// The users that are administrators and have a password or token that does not expire.
    pub administrators: Vec<Name>,
    /// The identity of the requesting client, if it has logged in.
    pub logged_in_as: Option<LoginName>,
    /// True if the requesting client's connection is encrypted.
    pub is_encrypted: bool,
}

/// The status of mutual TLS between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeersInfo {
    /// The current state.
    pub state: PeersState,
    /// Descriptions of what the switch to TLS is waiting for, while it is in progress.
    pub waits_for: Vec<String>,
    /// The SHA-256 of the public key of each node that has registered one.
    pub keys: BTreeMap<NodeId, Fingerprint>,
}

/// The protection of traffic between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeersState {
    /// No protection: anything that can reach a peer port is trusted as a node.
    Open,
    /// The connections are being switched to TLS.
    Moving,
    /// Mutual TLS: nodes use only TLS, and accept only peers whose keys are registered with the cluster.
    Sealed,
}
