//! Sends each request as a user with insufficient permissions, and as a user with exactly the required ones.

use quorate::{Address, Secret, TopicConfig, TopicName, limits::CLIENT_FRAME_BYTES_MAX};
use quorate_protocol::{MessageTransport, QuorateApiRequest, QuorateApiResponse, connect_client_as, connect_tcp};
use tarpc::client::{Channel, Config};

use crate::{
    calls::{Sample, Targets, samples},
    secured_cluster::{Closed, PATIENCE},
    transactions::transactions_topic,
};

const REFUSALS: [&str; 3] = ["NotAuthorized", "NotAuthenticated", "UnknownTopic"];

/// Opens a connection that can send any request.
pub(crate) async fn connect(
    address: &Address,
    user: &str,
    secret: &Secret,
) -> Channel<QuorateApiRequest, QuorateApiResponse> {
    let mut stream = connect_tcp(address, PATIENCE).await.unwrap();
    connect_client_as(&mut stream, (user, secret), None, PATIENCE).await.unwrap();
    tarpc::client::new(Config::default(), MessageTransport::new(stream, CLIENT_FRAME_BYTES_MAX)).spawn()
}

/// Sends a request as a new user with these permissions. Returns the error code if the node denied the request to this
/// user.
async fn refusal(closed: &Closed, user: String, rights: &[&str], sample: Sample) -> Option<&'static str> {
    let secret = closed.user(&user, rights).await;
    let api = connect(&closed.addresses[0], &user, &secret).await;
    let kind = sample.kind();
    let mut context = tarpc::context::current();
    context.deadline = std::time::Instant::now() + PATIENCE;
    let answer = format!("{:?}", api.call(context, sample.call).await.unwrap());
    assert!(answer.starts_with(&kind), "{kind}: {answer}");
    REFUSALS.into_iter().find(|code| answer.starts_with(&format!("{kind}(Err(ApiError {{ code: {code},")))
}

#[tokio::test(flavor = "multi_thread")]
async fn each_call_is_answered_to_those_who_may_make_it_and_to_nobody_else() {
    let closed = Closed::start(1).await;
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    let topic = closed.admin.create_topic(&TopicName::parse("shop/orders").unwrap(), config).await.unwrap().id;
    closed.admin.groups().await.unwrap();
    let groups = closed.admin.topic(&TopicName::consumer_groups()).await.unwrap().id;
    let peer = closed.admin.cluster_info().await.unwrap().nodes.remove(0).peer_address;
    let transactions = transactions_topic(&closed.admin, &closed.api("founder", &["admin"]).await).await;
    let place = Targets { topic, groups, transactions, peer };
    for (number, sample) in samples(&place).into_iter().enumerate().filter(|(_, sample)| !sample.needed.is_empty()) {
        let kind = sample.kind();
        let rights = sample.too_few;
        let refused = refusal(&closed, format!("few-{number}"), rights, sample).await;
        assert!(refused.is_some(), "{kind} was answered to one with {rights:?}");
    }
    for (number, sample) in samples(&place).into_iter().enumerate() {
        let kind = sample.kind();
        let rights = sample.needed;
        let refused = refusal(&closed, format!("enough-{number}"), rights, sample).await;
        assert_eq!(refused, None, "{kind} by one with {rights:?}");
    }
}
