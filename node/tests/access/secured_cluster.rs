//! A test fixture: a cluster that requires authentication.

use std::time::Duration;

use quorate::{Address, Client, Error, Grant, Login, LoginName, Name, Secret};
use quorate_protocol::QuorateApiClient;
use quorate_testing::Cluster;

use crate::support::until;

/// A timeout much longer than any operation in these tests.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);

pub(crate) struct Closed {
    pub(crate) addresses: Vec<Address>,
    /// The administrator anna.
    pub(crate) admin: Client,
    password: Secret,
    _cluster: Cluster,
}

pub(crate) fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

pub(crate) fn grants(texts: &[&str]) -> Vec<Grant> {
    texts.iter().map(|text| Grant::parse(text).unwrap()).collect()
}

impl Closed {
    pub(crate) async fn start(nodes: u16) -> Self {
        let cluster = Cluster::start(nodes).await.unwrap();
        let client = cluster.client().await.unwrap();
        let addresses: Vec<Address> =
            client.cluster_info().await.unwrap().nodes.into_iter().map(|node| node.client_address).collect();
        let secret = first_user(&client).await;
        let admin = log_in(&addresses, "anna", &secret).await.unwrap();
        admin.require_login().await.unwrap();
        Self { addresses, admin, password: secret, _cluster: cluster }
    }

    /// Waits until all nodes have the metadata of this client's node. Changes reach the other nodes slightly later.
    pub(crate) async fn until_all_know(&self, client: &Client) {
        let wanted = client.cluster_info().await.unwrap().metadata_index;
        for address in &self.addresses {
            until(&format!("{address} has the metadata"), async || {
                let there = log_in(std::slice::from_ref(address), "anna", &self.password).await.ok()?;
                (there.cluster_info().await.unwrap().metadata_index >= wanted).then_some(())
            })
            .await;
        }
    }

    /// Creates a user with these permissions.
    pub(crate) async fn user(&self, user: &str, rights: &[&str]) -> Secret {
        self.admin.create_user(&name(user), &grants(rights), None).await.unwrap()
    }

    /// Creates a user with these permissions, and logs in.
    pub(crate) async fn client(&self, user: &str, rights: &[&str]) -> Client {
        let secret = self.user(user, rights).await;
        log_in(&self.addresses, user, &secret).await.unwrap()
    }

    /// Creates a user with these permissions, and opens a connection to the first node that can send any request.
    pub(crate) async fn api(&self, user: &str, rights: &[&str]) -> QuorateApiClient {
        let secret = self.user(user, rights).await;
        crate::authorization::connect(&self.addresses[0], user, &secret).await.into()
    }

    /// Creates a token, and returns it with its secret.
    pub(crate) async fn token(&self, token: &str, lifetime: Option<Duration>) -> (LoginName, Secret) {
        let token = LoginName::parse(token).unwrap();
        let secret = self.admin.create_token(&token, lifetime, None).await.unwrap();
        (token, secret)
    }
}

/// Creates the administrator anna in a cluster without authentication.
pub(crate) async fn first_user(client: &Client) -> Secret {
    // A new cluster starts at a metadata level without users, and raises the level shortly afterwards.
    until("the metadata level supports users", async || {
        match client.create_user(&name("anna"), &grants(&["admin"]), None).await {
            Err(Error::Refused { message, .. }) if message.contains("need metadata level") => Err(message),
            created => Ok(created.unwrap()),
        }
    })
    .await
}

pub(crate) async fn log_in(addresses: &[Address], login: &str, secret: &Secret) -> Result<Client, Error> {
    let login = Login::token(login, secret.expose());
    Client::builder().servers(addresses.to_vec()).login(login).timeout(PATIENCE).connect().await
}
