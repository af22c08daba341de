//! AlterUserScramCredentials: sets and removes passwords, and creates users.
//!
//! A client sends a salted password for each mechanism. A user has only one password, so all of these count as that
//! password, and a new password replaces the old one for all mechanisms.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{
    LoginName, Name, ScramHash, Verifier,
    limits::{SALT_BYTES_BOUNDS, SCRAM_ITERATIONS_BOUNDS},
};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        AlterUserScramCredentialsRequest, AlterUserScramCredentialsRequestUpsertion as Upsertion,
        AlterUserScramCredentialsResponse, AlterUserScramCredentialsResponseUser,
    },
};
use quorate_metadata::MetadataState;
use quorate_node_broker::admin::security;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{SecurityRequest, scram::verifier_of_salted};
use tokio::time::Instant;

use super::describe_scram_users::MECHANISMS;
use crate::{
    session::Session,
    wire::{error::KafkaError, request_limits::default_deadline},
};

/// The changes to one user's password.
#[derive(Default)]
struct Change {
    /// The mechanisms for which the password is removed.
    removed: Vec<i8>,
    set: Vec<Upsertion>,
}

pub(crate) async fn handle(
    session: &Session,
    joined: &Arc<JoinedNode>,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let mut by_user: BTreeMap<String, Change> = BTreeMap::new();
    for deletion in request.deletions {
        by_user.entry(deletion.name).or_default().removed.push(deletion.mechanism);
    }
    for upsertion in request.upsertions {
        by_user.entry(upsertion.name.clone()).or_default().set.push(upsertion);
    }
    let deadline = default_deadline();
    let mut results = Vec::with_capacity(by_user.len());
    for (user, change) in by_user {
        let altered = alter(session, joined, &user, change, deadline).await;
        let (error_code, error_message) =
            altered.map_or_else(|error| (error.code, error.message), |()| (ErrorCode::NONE, None));
        results.push(AlterUserScramCredentialsResponseUser { user, error_code, error_message });
    }
    AlterUserScramCredentialsResponse { results, ..AlterUserScramCredentialsResponse::default() }
}

async fn alter(
    session: &Session,
    joined: &Arc<JoinedNode>,
    user: &str,
    change: Change,
    deadline: Instant,
) -> Result<(), KafkaError> {
    let state = joined.metadata.state();
    session.names.check_cluster(&state, ApiKey::AlterUserScramCredentials)?;
    if !change.set.is_empty() && !session.client.caller.may_log_in() {
        let message = "setting a password requires TLS, because an eavesdropper could log in with it: \
                       set security.protocol=SASL_SSL";
        return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message));
    }
    let request = change.request(&state, user)?;
    security::handle(joined, &session.client, request, deadline).await?;
    Ok(())
}

impl Change {
    /// Converts the changes to a request of the native protocol.
    fn request(self, state: &MetadataState, user: &str) -> Result<SecurityRequest, KafkaError> {
        let name = Name::parse(user).map_err(|error| KafkaError::new(ErrorCode::INVALID_REQUEST, error.to_string()))?;
        let mut mechanisms: Vec<i8> = self.set.iter().map(|set| set.mechanism).chain(self.removed.clone()).collect();
        mechanisms.sort_unstable();
        if mechanisms.windows(2).any(|pair| pair[0] == pair[1]) {
            let message = format!("the request contains the same mechanism twice for {user}");
            return Err(KafkaError::new(ErrorCode::DUPLICATE_RESOURCE, message));
        }
        let is_known = state.user(&name).is_some();
        let login = LoginName::of_password(name.clone());
        if self.set.is_empty() {
            return self.removal(state, login);
        }
        let mut verifiers = self.set.iter().map(verifier).collect::<Result<Vec<_>, _>>()?;
        verifiers.sort_by_key(|verifier| verifier.hash);
        Ok(match is_known {
            true => SecurityRequest::SetCredential { login, verifiers, lifetime: None, only: None, replace: true },
            false => SecurityRequest::CreateUser { user: name, grants: Vec::new(), password: Some(verifiers) },
        })
    }

    fn removal(&self, state: &MetadataState, login: LoginName) -> Result<SecurityRequest, KafkaError> {
        let is_removed =
            |hash| MECHANISMS.iter().any(|(number, known)| *known == hash && self.removed.contains(number));
        let hashes = state.credential(&login).map_or(&[][..], |password| password.verifiers.as_slice());
        let (removed, left): (Vec<_>, Vec<_>) = hashes.iter().partition(|verifier| is_removed(verifier.hash));
        if removed.len() < self.removed.len() {
            let message = format!("{login} has no password for this mechanism");
            return Err(KafkaError::new(ErrorCode::RESOURCE_NOT_FOUND, message));
        }
        if !left.is_empty() {
            let message = format!(
                "the password of {login} applies to both SCRAM-SHA-256 and SCRAM-SHA-512: remove it for both, or set a \
                 new one for the mechanism to keep"
            );
            return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message));
        }
        Ok(SecurityRequest::RevokeCredential { login })
    }
}

/// Returns the verifier to store for a password that the client has salted and hashed.
fn verifier(set: &Upsertion) -> Result<Verifier, KafkaError> {
    let hash = MECHANISMS.iter().find(|(number, _)| *number == set.mechanism).map(|(_, hash)| *hash);
    let unknown = || {
        KafkaError::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, "the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")
    };
    let hash = hash.ok_or_else(unknown)?;
    let unacceptable = |message: String| Err(KafkaError::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, message));
    let iterations = u32::try_from(set.iterations).unwrap_or(0);
    if !SCRAM_ITERATIONS_BOUNDS.contains(&iterations) {
        let (least, most) = SCRAM_ITERATIONS_BOUNDS.into_inner();
        return unacceptable(format!(
            "the iteration count is {}, but must be between {least} and {most}",
            set.iterations
        ));
    }
    let size = match hash {
        ScramHash::Sha256 => 32,
        ScramHash::Sha512 => 64,
    };
    if set.salted_password.len() != size || !SALT_BYTES_BOUNDS.contains(&set.salt.len()) {
        return unacceptable(format!(
            "the salted password has {} bytes and the salt {}, but they must have {size} and between {} and {}",
            set.salted_password.len(),
            set.salt.len(),
            SALT_BYTES_BOUNDS.start(),
            SALT_BYTES_BOUNDS.end()
        ));
    }
    Ok(verifier_of_salted(hash, &set.salted_password, &set.salt, iterations))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_metadata::{Credential, Row, UserRow};

    use super::*;

    fn set(mechanism: i8, change: impl FnOnce(&mut Upsertion)) -> Upsertion {
        let size = if mechanism == 1 { 32 } else { 64 };
        let mut set = Upsertion {
            name: "anna".to_owned(),
            mechanism,
            iterations: 8_192,
            salt: vec![7; 16].into(),
            salted_password: vec![9; size].into(),
        };
        change(&mut set);
        set
    }

    /// Returns a state in which the user anna has a password for these mechanisms.
    fn state(mechanisms: &[i8]) -> MetadataState {
        let mut state = MetadataState::default();
        let name = |text| Name::parse(text).unwrap();
        let credential = Credential {
            name: name("password"),
            verifiers: mechanisms.iter().map(|mechanism| verifier(&set(*mechanism, |_| {})).unwrap()).collect(),
            created_at_ms: 0,
            expires_at_ms: None,
            only: None,
        };
        state.load(vec![Row::User(UserRow { name: name("anna"), grants: Vec::new(), credentials: vec![credential] })]);
        state
    }

    fn convert(state: &MetadataState, set: Vec<Upsertion>, removed: &[i8]) -> Result<SecurityRequest, ErrorCode> {
        Change { removed: removed.to_vec(), set }.request(state, "anna").map_err(|error| error.code)
    }

    #[test]
    fn a_password_has_a_verifier_for_each_mechanism_sent() {
        let both = || vec![set(2, |_| {}), set(1, |_| {})];
        let hashes = |verifiers: &[Verifier]| verifiers.iter().map(|verifier| verifier.hash).collect::<Vec<_>>();
        match convert(&MetadataState::default(), both(), &[]) {
            Ok(SecurityRequest::CreateUser { password: Some(verifiers), grants, .. }) => {
                assert_eq!((hashes(&verifiers), grants), (vec![ScramHash::Sha256, ScramHash::Sha512], Vec::new()));
            }
            other => panic!("{other:?}"),
        }
        match convert(&state(&[1, 2]), vec![set(2, |_| {})], &[1]) {
            Ok(SecurityRequest::SetCredential { verifiers, replace: true, .. }) => {
                assert_eq!(hashes(&verifiers), [ScramHash::Sha512]);
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(convert(&state(&[1]), vec![set(1, |_| {})], &[1]), Err(ErrorCode::DUPLICATE_RESOURCE));
    }

    #[test]
    fn a_password_is_removed_as_a_whole() {
        for (has, removed, expected) in [
            (&[1, 2][..], &[1, 2][..], None),
            (&[1], &[1], None),
            (&[1], &[2], Some(ErrorCode::RESOURCE_NOT_FOUND)),
            (&[1], &[1, 2], Some(ErrorCode::RESOURCE_NOT_FOUND)),
            (&[1, 2], &[1], Some(ErrorCode::INVALID_REQUEST)),
        ] {
            let result = convert(&state(has), Vec::new(), removed);
            assert_eq!(result.as_ref().err(), expected.as_ref(), "{has:?} {removed:?}");
            assert!(expected.is_some() || matches!(result, Ok(SecurityRequest::RevokeCredential { .. })));
        }
    }

    #[test]
    fn unusable_credentials_are_rejected() {
        let error_code = |set| verifier(&set).unwrap_err().code;
        assert_eq!(error_code(set(3, |_| {})), ErrorCode::UNSUPPORTED_SASL_MECHANISM);
        for broken in [
            set(1, |set| set.iterations = 4_095),
            set(1, |set| set.iterations = -1),
            set(1, |set| set.iterations = i32::MAX),
            set(1, |set| set.salt = vec![7; 4].into()),
            set(1, |set| set.salted_password = vec![9; 64].into()),
            set(2, |set| set.salted_password = vec![9; 32].into()),
        ] {
            assert_eq!(error_code(broken), ErrorCode::UNACCEPTABLE_CREDENTIAL);
        }
    }
}
