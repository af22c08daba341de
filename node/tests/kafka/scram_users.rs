//! Kafka's tools set passwords, with which users then log in.

use quorate::{Login, Name};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        AlterUserScramCredentialsRequest, AlterUserScramCredentialsRequestDeletion,
        AlterUserScramCredentialsRequestUpsertion, DescribeUserScramCredentialsRequest,
        DescribeUserScramCredentialsRequestUser,
    },
};

use crate::{
    client::Client,
    logins::{SHA_256, SHA_512, closed, is_served, log_in},
    server::Server,
};

/// The mechanisms with the hash of `PASSWORD` that `kafka-configs` sends: PBKDF2 with this salt and 8,192 rounds.
const SALT: &[u8] = b"salt of 16 bytes";
const PASSWORD: &str = "correct horse";
const HASHED: [(i8, &str); 2] = [
    (1, "d071e1738c6b300344e4bf01878819612f810deaaff70b737cb4b8f576dfe0fb"),
    (
        2,
        "c68516dfe7eb445f8b13b1db7fecdc2c9a204dc7fb5cb569f4b6f452e9fa471c\
         c1df05b8206c4402782527a99ee0bbf8273fadb999476ee1a5240be8e6bc46d0",
    ),
];

fn set((mechanism, hashed): (i8, &str)) -> AlterUserScramCredentialsRequestUpsertion {
    let byte = |at: usize| u8::from_str_radix(&hashed[at..at + 2], 16).unwrap();
    AlterUserScramCredentialsRequestUpsertion {
        name: "bob".to_owned(),
        mechanism,
        iterations: 8_192,
        salt: SALT.into(),
        salted_password: (0..hashed.len()).step_by(2).map(byte).collect::<Vec<_>>().into(),
    }
}

/// Sets and removes passwords of bob, and returns the code.
async fn alter(client: &mut Client, set_for: &[(i8, &str)], removed_for: &[i8]) -> ErrorCode {
    let deletion =
        |mechanism: &i8| AlterUserScramCredentialsRequestDeletion { name: "bob".to_owned(), mechanism: *mechanism };
    let request = AlterUserScramCredentialsRequest {
        deletions: removed_for.iter().map(deletion).collect(),
        upsertions: set_for.iter().copied().map(set).collect(),
    };
    let mut results = client.call(0, &request).await.results;
    assert_eq!((results.len(), results[0].user.as_str()), (1, "bob"));
    results.remove(0).error_code
}

/// The mechanisms and rounds of a user's password.
async fn described(client: &mut Client, user: &str) -> Result<Vec<(i8, i32)>, ErrorCode> {
    let asked = DescribeUserScramCredentialsRequestUser { name: user.to_owned() };
    let request = DescribeUserScramCredentialsRequest { users: Some(vec![asked]) };
    let found = client.call(0, &request).await.results.remove(0);
    let infos = found.credential_infos.iter().map(|info| (info.mechanism, info.iterations)).collect();
    if found.error_code == ErrorCode::NONE { Ok(infos) } else { Err(found.error_code) }
}

async fn logs_in(server: &Server, mechanism: &str, password: &str) -> bool {
    let mut client = Client::connect(&server.address).await;
    log_in(&mut client, mechanism, "bob", password).await.error_code == ErrorCode::NONE
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_logs_in_with_the_password_and_the_mechanisms_that_kafkas_tools_have_set() {
    let (server, password) = closed().await;
    let mut client = Client::connect(&server.address).await;
    log_in(&mut client, SHA_256, "anna", &password).await;
    assert_eq!(described(&mut client, "bob").await, Err(ErrorCode::RESOURCE_NOT_FOUND));

    for (set_for, mechanisms) in
        [(&HASHED[..1], [true, false]), (&HASHED[1..], [false, true]), (&HASHED[..], [true, true])]
    {
        assert_eq!(alter(&mut client, set_for, &[]).await, ErrorCode::NONE);
        let expected: Vec<_> = set_for.iter().map(|(mechanism, _)| (*mechanism, 8_192)).collect();
        assert_eq!(described(&mut client, "bob").await, Ok(expected));
        let found = [logs_in(&server, SHA_256, PASSWORD).await, logs_in(&server, SHA_512, PASSWORD).await];
        assert_eq!(found, mechanisms);
        assert!(logs_in(&server, "PLAIN", PASSWORD).await && !logs_in(&server, "PLAIN", "wrong").await);
    }
    let login = Login::password("bob", PASSWORD);
    quorate::Client::builder().servers(vec![server.address.clone()]).login(login).connect().await.unwrap();

    assert_eq!(alter(&mut client, &[], &[1]).await, ErrorCode::INVALID_REQUEST, "it is one password");
    assert_eq!(alter(&mut client, &[], &[1, 2]).await, ErrorCode::NONE);
    assert!(!logs_in(&server, SHA_256, PASSWORD).await);
    assert_eq!(alter(&mut client, &[], &[1]).await, ErrorCode::RESOURCE_NOT_FOUND);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_administrator_keeps_his_password() {
    let (server, password) = closed().await;
    let mut client = Client::connect(&server.address).await;
    log_in(&mut client, SHA_256, "anna", &password).await;
    let deletion = |mechanism| AlterUserScramCredentialsRequestDeletion { name: "anna".to_owned(), mechanism };
    let request =
        AlterUserScramCredentialsRequest { deletions: vec![deletion(1), deletion(2)], upsertions: Vec::new() };
    let refused = client.call(0, &request).await.results.remove(0);
    assert_eq!(refused.error_code, ErrorCode::INVALID_REQUEST);
    assert!(refused.error_message.unwrap().contains("would no longer be an administrator"));
    assert!(is_served(&mut client).await);

    let bob = Name::parse("bob").unwrap();
    server.owner().await.create_user(&bob, &[], None).await.unwrap();
    let all = client.call(0, &DescribeUserScramCredentialsRequest::default()).await.results;
    assert_eq!(all.iter().map(|user| user.user.as_str()).collect::<Vec<_>>(), ["anna", "bob"]);
    server.stop().await;
}
