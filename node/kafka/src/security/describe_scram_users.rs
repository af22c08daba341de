//! DescribeUserScramCredentials: lists the users that have a password.

use quorate_cluster_config::{LoginName, Name, ScramHash};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
        DescribeUserScramCredentialsResponseCredential, DescribeUserScramCredentialsResponseUser,
    },
};
use quorate_metadata::{Credential, MetadataState};
use quorate_node_cluster::JoinedNode;

use crate::{session::names::Names, wire::error::KafkaError};

/// Kafka's codes for the SCRAM mechanisms.
pub(super) const MECHANISMS: [(i8, ScramHash); 2] = [(1, ScramHash::Sha256), (2, ScramHash::Sha512)];

pub(crate) async fn handle(
    joined: &JoinedNode,
    names: &Names,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let state = joined.metadata.state();
    if let Err(error) = names.check_cluster(&state, ApiKey::DescribeUserScramCredentials) {
        let KafkaError { code: error_code, message: error_message } = error;
        return DescribeUserScramCredentialsResponse { error_code, error_message, ..Default::default() };
    }
    let requested = request.users.unwrap_or_default().into_iter().map(|user| user.name);
    let mut results: Vec<_> = requested.map(|user| describe(user.clone(), password(&state, &user))).collect();
    if results.is_empty() {
        let all = state.users().map(|row| (&row.name, password(&state, row.name.as_str())));
        let all = all.filter(|(_, password)| password.is_some());
        results = all.map(|(user, password)| describe(user.to_string(), password)).collect();
    }
    DescribeUserScramCredentialsResponse { results, ..Default::default() }
}

fn password<'a>(state: &'a MetadataState, user: &str) -> Option<&'a Credential> {
    state.credential(&LoginName::of_password(Name::parse(user).ok()?))
}

fn describe(user: String, password: Option<&Credential>) -> DescribeUserScramCredentialsResponseUser {
    let Some(password) = password else {
        return DescribeUserScramCredentialsResponseUser {
            error_code: ErrorCode::RESOURCE_NOT_FOUND,
            error_message: Some(format!("there is no user {user} with a password")),
            user,
            ..Default::default()
        };
    };
    let credential = |(mechanism, hash): (i8, ScramHash)| {
        let iterations = i32::try_from(password.verifier(hash)?.iterations).unwrap_or(i32::MAX);
        Some(DescribeUserScramCredentialsResponseCredential { mechanism, iterations })
    };
    let credential_infos = MECHANISMS.into_iter().filter_map(credential).collect();
    DescribeUserScramCredentialsResponseUser { user, credential_infos, ..Default::default() }
}
