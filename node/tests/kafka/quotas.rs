//! Describing and altering quotas with Kafka clients, and the connection slots reserved for administrators.

use std::time::Duration;

use quorate::{Grant, Name, Secret};
use quorate_kafka_protocol::{
    ErrorCode, Float64,
    messages::{
        AlterClientQuotasRequest, AlterClientQuotasRequestEntry, AlterClientQuotasRequestOp, ApiVersionsRequest,
        ClientQuotaEntity, DescribeClientQuotasRequest, DescribeClientQuotasRequestComponent, ProduceResponse,
    },
};
use quorate_protocol::{HandshakeError, connect_client_as, connect_tcp, scram::ScramError};
use quorate_record::ProducerStamp;
use tokio::{net::TcpStream, time::timeout};

use crate::{
    client::{Client, FETCH, PATIENCE, PRODUCE, batch, fetch, produce},
    server::Server,
};

const ANONYMOUS: &str = "anonymous";
const IN: &str = "producer_byte_rate";

/// Changes a quota for unauthenticated clients, and returns the response.
async fn alter(client: &mut Client, key: &str, value: f64, remove: bool) -> (ErrorCode, Option<String>) {
    let entity = ClientQuotaEntity { entity_type: "user".to_owned(), entity_name: Some(ANONYMOUS.to_owned()) };
    let op = AlterClientQuotasRequestOp { key: key.to_owned(), value: Float64::from(value), remove };
    let entry = AlterClientQuotasRequestEntry { entity: vec![entity], ops: vec![op] };
    let request = AlterClientQuotasRequest { entries: vec![entry], validate_only: false };
    let answer = client.call(1, &request).await.entries.remove(0);
    (answer.error_code, answer.error_message)
}

async fn described(client: &mut Client) -> Vec<(String, f64)> {
    let component = DescribeClientQuotasRequestComponent {
        entity_type: "user".to_owned(),
        match_type: 0,
        _match: Some(ANONYMOUS.to_owned()),
    };
    let request = DescribeClientQuotasRequest { components: vec![component], strict: true };
    let entries = client.call(1, &request).await.entries.unwrap();
    entries.into_iter().flat_map(|entry| entry.values).map(|value| (value.key, value.value.into())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn who_is_over_his_quota_is_told_so_and_each_of_his_batches_is_appended() {
    let server = Server::start().await;
    let mut client = server.with_topic("slow", 1).await;
    assert_eq!(alter(&mut client, IN, 1_048_576.0, false).await, (ErrorCode::NONE, None));
    assert_eq!(described(&mut client).await, [(IN.to_owned(), 1_048_576.0)]);
    for other in ["request_percentage", "connection_creation_rate"] {
        let (code, message) = alter(&mut client, other, 50.0, false).await;
        assert!(code == ErrorCode::INVALID_REQUEST && message.unwrap().contains(other));
    }
    let mut append = async |offset: i64| {
        let records = batch([vec![7_u8; 256 << 10]], ProducerStamp::NONE);
        let response: ProduceResponse = client.call(PRODUCE, &produce("slow", [(0, records)], -1)).await;
        let partition = &response.responses[0].partition_responses[0];
        assert_eq!((partition.error_code, partition.base_offset), (ErrorCode::NONE, offset));
        response.throttle_time_ms
    };
    let mut throttled = 0;
    for offset in 0..12 {
        throttled += usize::from(append(offset).await > 0);
    }
    assert!(throttled > 0, "three times what is there in a second");
    let mut other = Client::connect(&server.address).await;
    assert_eq!(alter(&mut other, IN, 0.0, true).await, (ErrorCode::NONE, None));
    assert_eq!(append(12).await, 0);
    assert!(described(&mut other).await.is_empty());
    server.stop().await;
}

async fn log_in(server: &Server, user: &str, secret: &Secret) -> Result<TcpStream, HandshakeError> {
    let mut stream = connect_tcp(&server.address, PATIENCE).await.unwrap();
    connect_client_as(&mut stream, (user, secret), None, PATIENCE).await.map(|_| stream)
}

#[tokio::test(flavor = "multi_thread")]
async fn sixteen_administrators_get_in_when_all_places_are_taken() {
    const LIMIT: usize = 3;
    let server = Server::configured(|config| config.limits.client_connections = LIMIT as u32).await;
    let owner = server.owner().await;
    let create = async |user: &str, grants: &[Grant]| {
        let created = async {
            loop {
                // Users can be created shortly after the cluster forms.
                match owner.create_user(&Name::parse(user).unwrap(), grants, None).await {
                    Ok(secret) => return secret,
                    Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
        };
        timeout(PATIENCE, created).await.unwrap()
    };
    let anna = create("anna", &[Grant::parse("admin").unwrap()]).await;
    let bob = create("bob", &[]).await;
    drop(server.with_topic("busy", 1).await);
    let mut clients = Vec::new();
    let filled = async {
        // Earlier connections may close slightly later.
        while clients.len() < LIMIT {
            let mut client = Client::connect(&server.address).await;
            client.send(0, &ApiVersionsRequest::default()).await;
            if client.frame().await.is_some() {
                // A connection that is waiting for records is not evicted.
                client.send(FETCH, &fetch("busy", [(0, 0)], PATIENCE)).await;
                clients.push(client);
            }
        }
    };
    timeout(PATIENCE, filled).await.unwrap();
    let is_full = |login: Result<TcpStream, HandshakeError>| match login {
        Ok(_) => false,
        Err(HandshakeError::Login(ScramError::Full)) => true,
        Err(other) => panic!("{other}"),
    };
    assert!(is_full(log_in(&server, "bob", &bob).await));
    let mut administrators = Vec::new();
    for _ in 0..16 {
        administrators.push(log_in(&server, "anna", &anna).await.unwrap());
    }
    assert!(is_full(log_in(&server, "anna", &anna).await));
    server.stop().await;
}
