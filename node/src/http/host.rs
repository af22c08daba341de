//! The node's implementation of [`Host`]: authenticates users for `quorate-http`, and creates SDK clients on their
//! behalf.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate::{Client, LoginName, PASSWORD};
use quorate_http::{BoxFuture, Host, LoginRefused, Machine, Sight, Visitor};
use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker,
    auth::{login_mark, session_key},
};
use quorate_node_cluster::{Descriptions, JoinedNode};
use quorate_protocol::TopicInfo;
use quorate_protocol::scram::ScramError;
use tokio::{runtime::Handle, sync::watch};

use super::{dialer::Dialer, web::stopped};
use crate::listener::forwarded::ForwardedClient;

#[derive(Debug)]
pub(super) struct NodeHost {
    pub(super) broker: Arc<Broker>,
    /// The node's main runtime.
    pub(super) main: Handle,
    pub(super) stopping: watch::Receiver<bool>,
    pub(super) descriptions: Mutex<Descriptions>,
}

impl NodeHost {
    async fn sight(&self, topics: impl FnOnce(&JoinedNode) -> Arc<Vec<TopicInfo>>) -> Result<Sight, String> {
        let joined = self.broker.cluster.joined().ok_or("the node is not part of a cluster yet")?;
        let tasks = joined.tasks(0, |_, _| true).await.map_err(|error| error.message)?;
        let machines = self.broker.cluster.machines(joined).into_iter().map(|(node, machine)| {
            (node, Machine { version: machine.version, disk_available_bytes: machine.disk_available_bytes })
        });
        Ok(Sight {
            info: joined.cluster_info(|_, _| true),
            topics: topics(joined),
            conditions: joined.conditions(),
            moves: tasks.moves,
            machines: machines.collect(),
        })
    }
}

impl Host for NodeHost {
    fn extended(&self, timeout: Duration) -> Duration {
        self.broker.cluster.joined().map_or(timeout, |joined| joined.delays.extended(timeout))
    }

    fn has_arrival_times(&self) -> bool {
        self.broker.cluster.joined().is_some_and(|joined| joined.metadata.state().has_arrival_times())
    }

    fn log_in<'a>(
        &'a self,
        visitor: &'a Visitor,
        name: &'a str,
        secret: &'a str,
    ) -> BoxFuture<'a, Result<LoginName, LoginRefused>> {
        Box::pin(async move {
            let joined = self.broker.cluster.joined().filter(|joined| joined.knows_users());
            let joined = joined.ok_or_else(|| {
                LoginRefused::NotReady("the node is starting and cannot check a login yet".to_owned())
            })?;
            // Encode as a SASL PLAIN message, which is verified off the async threads.
            let message = format!("\0{name}\0{secret}");
            let checked = self.broker.logins.check_plain(joined, visitor.from.ip(), message.as_bytes()).await;
            checked.map(|user| user.login).map_err(|error| match error {
                ScramError::TooManyTries(seconds) => LoginRefused::TooManyTries(seconds),
                error => LoginRefused::Wrong(error.to_string()),
            })
        })
    }

    fn client(&self, login: Option<&LoginName>, visitor: &Visitor) -> Client {
        let client = ForwardedClient {
            who: match login {
                None => Identity::Anonymous,
                // Unlike a pinned certificate, a certificate that names a user has no credential name.
                Some(login) if login.credential.as_str() == PASSWORD && visitor.certified.as_ref() == Some(login) => {
                    Identity::Certified(login.user.clone())
                }
                Some(login) => Identity::User(login.clone()),
            },
            key: login.and_then(|login| self.login_mark(login)),
            from: visitor.from,
            is_encrypted: visitor.is_encrypted,
            metadata_index: 0,
        };
        let dialer = Dialer { broker: self.broker.clone(), main: self.main.clone(), client };
        // The client discovers the other nodes through this one.
        Client::dialed(vec![self.broker.cluster.config().advertised().clone()], Arc::new(dialer))
    }

    fn session_key(&self, login: &LoginName) -> Option<[u8; 32]> {
        session_key(self.broker.cluster.joined()?, login)
    }

    fn login_mark(&self, login: &LoginName) -> Option<[u8; 32]> {
        login_mark(self.broker.cluster.joined()?, login)
    }

    fn look(&self) -> BoxFuture<'_, Result<Sight, String>> {
        Box::pin(self.sight(|joined| self.descriptions.lock().current(joined)))
    }

    fn look_at_changes(&self) -> BoxFuture<'_, Result<Sight, String>> {
        Box::pin(self.sight(|joined| joined.look_at_changes().into()))
    }

    fn wait_for_metadata(&self, index: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(joined) = self.broker.cluster.joined() {
                // A node that stays behind still shows what it knows.
                _ = joined.wait_for_metadata(index).await;
            }
        })
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(stopped(self.stopping.clone()))
    }
}
