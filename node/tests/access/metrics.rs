//! Access control for a node's metrics.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use base64::{Engine, prelude::BASE64_STANDARD};
use quorate::{Address, Client, ClientBuilder, Fingerprint, Secret, Tls};
use quorate_cluster_config::{HostName, NodeConfig};
use quorate_node::{BoxFuture, Build, ByteStream, Levels, Listener, Net, Stream, TcpNet};
use quorate_protocol::tls::TlsClient;
use quorate_testing::require_login;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::{
    secured_cluster::{PATIENCE, grants, name},
    support::{NodeBuilder, TestNode, free_addresses, until},
};

/// The address of another machine (RFC 5737).
const ELSEWHERE: [u8; 4] = [192, 0, 2, 7];
const LOCALHOST: &str = "Host: localhost\r\n";

/// A network that can make HTTP clients appear to come from another machine.
#[derive(Debug)]
struct Wide {
    http: Address,
    is_far: Arc<AtomicBool>,
}

struct Distant {
    listener: Box<dyn Listener>,
    is_far: Arc<AtomicBool>,
}

impl Listener for Distant {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.listener.accept().await?;
            Ok((stream, if self.is_far.load(Relaxed) { (ELSEWHERE, from.port()).into() } else { from }))
        })
    }
}

impl Net for Wide {
    fn listen<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = TcpNet.listen(address).await?;
            if *address != self.http {
                return Ok(listener);
            }
            Ok(Box::new(Distant { listener, is_far: self.is_far.clone() }) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
        TcpNet.connect(address)
    }
}

pub(crate) struct Monitored {
    pub(crate) client: Address,
    http: Address,
    is_far: Arc<AtomicBool>,
    _node: TestNode,
}

impl Monitored {
    async fn start() -> Self {
        Self::built(Build::default(), |_| {}).await
    }

    pub(crate) async fn built(build: Build, configure: impl FnOnce(&mut NodeConfig)) -> Self {
        let [http] = free_addresses();
        let is_far = Arc::new(AtomicBool::new(true));
        let net = Arc::new(Wide { http: http.clone(), is_far: is_far.clone() });
        let builder = NodeBuilder::new().configure(|config| config.http_listen = Some(http.clone()));
        let node = builder.with_net(net).with_build(build).configure(configure).start().await;
        Self { client: node.config.listen.clone(), http, is_far, _node: node }
    }

    /// Returns the whole response. Uses TLS if a CA is given.
    async fn get(&self, path: &str, authority: Option<Fingerprint>, authorization: &str) -> String {
        self.get_by("Host: unknown.example\r\n", path, authority, authorization).await
    }

    /// The same, with this `Host` header line, which is either empty or ends in `\r\n`.
    async fn get_by(&self, host: &str, path: &str, authority: Option<Fingerprint>, authorization: &str) -> String {
        let tcp = TcpStream::connect((self.http.host(), self.http.port())).await.unwrap();
        let mut stream: Box<dyn ByteStream> = match authority {
            None => Box::new(tcp),
            Some(authority) => {
                Box::new(TlsClient::new(Tls::pinned(authority)).connect(&self.http, tcp).await.unwrap().0)
            }
        };
        let header =
            if authorization.is_empty() { String::new() } else { format!("Authorization: {authorization}\r\n") };
        let request = format!("GET {path} HTTP/1.1\r\n{host}Connection: close\r\n{header}\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        let mut answer = Vec::new();
        timeout(PATIENCE, stream.read_to_end(&mut answer)).await.unwrap().unwrap();
        String::from_utf8(answer).unwrap()
    }
}

fn shows(answer: &str) -> bool {
    answer.starts_with("HTTP/1.1 200") && answer.contains("\nquorate_")
}

fn basic(name: &str, secret: &str) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(format!("{name}:{secret}")))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_cluster_shows_its_metrics_to_its_own_machine_and_to_those_who_may_monitor_it() {
    let node = Monitored::start().await;
    // The node accepts requests once it is registered.
    Client::connect(&node.client.to_string()).await.unwrap();
    assert!(shows(&node.get("/metrics", None, "").await), "in an open cluster everybody sees them");

    let credentials = require_login(&node.client.to_string()).await.unwrap();
    let authority = Some(credentials.authority);
    let admin =
        credentials.servers(&node.client.to_string()).parse::<ClientBuilder>().unwrap().connect().await.unwrap();
    let plain = node.get("/metrics", None, &basic("admin", credentials.secret.expose())).await;
    assert!(plain.starts_with("HTTP/1.1 403") && plain.contains("https://"), "{plain}");
    for path in ["/livez", "/readyz"] {
        // Creating the first user creates the audit topic, whose replica may still be opening.
        let free = until("all replicas are open", async || {
            Some(node.get(path, None, "").await).filter(|response| !response.contains("being opened"))
        })
        .await;
        assert!(free.starts_with("HTTP/1.1 200"), "{free}");
    }
    let stranger = node.get("/metrics", authority, "").await;
    assert!(stranger.starts_with("HTTP/1.1 401") && stranger.contains("www-authenticate: Basic realm="), "{stranger}");
    assert!(shows(&node.get("/metrics", authority, &basic("admin", credentials.secret.expose())).await));

    let secret = admin.create_user(&name("prometheus"), &grants(&["monitor"]), None).await.unwrap();
    let bearer = format!("Bearer prometheus:{}", secret.expose());
    assert!(shows(&node.get("/metrics", authority, &bearer).await));
    let secret = admin.create_user(&name("bob"), &grants(&["manage */*"]), None).await.unwrap();
    let refused = node.get("/metrics", authority, &basic("bob", secret.expose())).await;
    assert!(refused.starts_with("HTTP/1.1 403") && refused.contains("`quorate grant bob monitor`"), "{refused}");
    admin.delete_user(&name("prometheus")).await.unwrap();
    let gone = node.get("/metrics", authority, &bearer).await;
    assert!(gone.starts_with("HTTP/1.1 401"), "{gone}");

    // Failed logins are throttled, and the delay also applies to the correct secret.
    let mut guesses = 0;
    let slowed = loop {
        let guessed = node.get("/metrics", authority, &basic("bob", "guess")).await;
        if !guessed.starts_with("HTTP/1.1 401") {
            break guessed;
        }
        guesses += 1;
        assert!(guesses < 20, "nobody slows a guesser down");
    };
    assert!(slowed.starts_with("HTTP/1.1 429") && slowed.contains("\nretry-after: "), "{slowed}");
    let right = node.get("/metrics", authority, &basic("bob", secret.expose())).await;
    assert!(right.starts_with("HTTP/1.1 429"), "{right}");

    node.is_far.store(false, Relaxed);
    assert!(shows(&node.get_by(LOCALHOST, "/metrics", None, "").await), "on the same machine nobody has to log in");
    node.is_far.store(true, Relaxed);
    admin.grant(&name("anonymous"), &grants(&["monitor"])).await.unwrap();
    assert!(shows(&node.get("/metrics", None, "").await), "an administrator may give them to everybody");
}

#[tokio::test(flavor = "multi_thread")]
async fn other_machines_get_no_metrics_until_the_node_knows_its_users() {
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(secret.path(), Secret::generate().expose().repeat(2)).unwrap();
    // Below the metadata level that supports users, a cluster formed with a secret remains in its initial state.
    let build = Build { levels: Levels { min: 1, max: 3 }, ..Build::default() };
    let node = Monitored::built(build, |config| {
        config.seeds = vec![config.peer_listen.clone()];
        config.cluster_secret_file = Some(secret.path().to_owned());
    })
    .await;
    node.is_far.store(false, Relaxed);
    until("the node has registered", async || {
        node.get_by(LOCALHOST, "/metrics", None, "").await.contains("\nquorate_nodes 1")
    })
    .await;

    node.is_far.store(true, Relaxed);
    let early = node.get("/metrics", None, "").await;
    assert!(early.starts_with("HTTP/1.1 503") && !early.contains("quorate_"), "{early}");
    let alive = node.get("/livez", None, "").await;
    assert!(alive.starts_with("HTTP/1.1 200"), "{alive}");
}

#[tokio::test(flavor = "multi_thread")]
async fn on_the_same_machine_a_name_that_the_node_does_not_know_needs_a_login() {
    let node = Monitored::built(Build::default(), |config| {
        config.http.hosts = vec![HostName::parse("log.shop.example").unwrap()];
    })
    .await;
    node.is_far.store(false, Relaxed);
    let credentials = require_login(&node.client.to_string()).await.unwrap();
    for host in [LOCALHOST, "Host: 127.0.0.1:7301\r\n", "Host: log.shop.example:7301\r\n", ""] {
        assert!(shows(&node.get_by(host, "/metrics", None, "").await), "{host}");
    }
    for made_up in [String::new(), basic("admin", "guess")] {
        let refused = node.get("/metrics", None, &made_up).await;
        assert!(refused.starts_with("HTTP/1.1 403") && refused.contains("http.hosts"), "{refused}");
    }
    // A browser sends all requests over one connection, which the HTTP runtime serves.
    let first = "/v1/nodes HTTP/1.1\r\nHost: unknown.example\r\n\r\nGET /metrics";
    let second = node.get(first, None, "").await;
    assert_eq!(second.matches("HTTP/1.1 403").count(), 2, "{second}");
    assert!(shows(&node.get("/metrics", None, &basic("admin", credentials.secret.expose())).await));
    for path in ["/livez", "/readyz"] {
        // The audit topic's replica may still be opening.
        let free = node.get(path, None, "").await;
        assert!(free.starts_with("HTTP/1.1 200") || free.contains("being opened"), "{free}");
    }
}
