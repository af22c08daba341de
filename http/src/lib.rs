//! HTTP for people and programs: records, topics, groups and nodes under `/v1`, and the console.
//!
//! Everything is done by the client library, as the user who asks. So routing, retries and rights are those of all clients, and any node
//! answers everything. The node that runs this gives a [`Host`]: who its users are, and clients in their names.
//!
//! Not here: sockets, TLS, `/livez`, `/readyz` and `/metrics`, which the node has itself.

mod admin;
mod asker;
mod budget;
mod clients;
mod compression;
mod console;
mod credentials;
mod guard;
mod host;
mod openapi;
mod problem;
mod query;
mod records;
mod session;

use std::sync::Arc;

use axum::{Router, middleware};
use tower_http::decompression::RequestDecompressionLayer;

pub use console::Watch;
pub use credentials::credentials;
pub use guard::check_host;
pub use host::{BoxFuture, Host, LoginRefused, Machine, Sight, Visitor};
pub use openapi::document;
pub use problem::overloaded;

use budget::{ByteBudget, ReadersBudget};
use clients::Clients;
use console::{Lags, Pace};

/// What all requests share.
#[derive(Clone, Debug)]
pub(crate) struct Shared {
    /// The node.
    pub(crate) host: Arc<dyn Host>,
    /// Clients in the names of those who ask.
    pub(crate) clients: Arc<Clients>,
    /// The bytes of bodies and answers that may be in memory at once.
    pub(crate) bytes: ByteBudget,
    /// The part of them for answers with records.
    pub(crate) read_bytes: ReadersBudget,
    /// New records, read once for all who follow a topic.
    pub(crate) tails: Arc<records::Tails>,
    /// What the console knows of the last minutes.
    pub(crate) watch: Arc<Watch>,
    /// How fast the searches of the console read.
    pub(crate) searches: Arc<Pace>,
    /// How far the consumer groups are behind.
    pub(crate) lags: Arc<Lags>,
}

/// What may be set.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Names by which browsers reach this node, besides its addresses and `localhost`.
    pub hosts: Vec<String>,
    /// Origins whose pages may use the interface, as in `https://shop.example`.
    pub cors_origins: Vec<String>,
    /// The bytes of bodies and answers that may be in memory at once.
    pub bytes_in_flight: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self { hosts: Vec::new(), cors_origins: Vec::new(), bytes_in_flight: 32 << 20 }
    }
}

/// Answers all requests. Each needs a [`Visitor`] among its extensions.
pub fn router(host: Arc<dyn Host>, settings: Settings) -> Router {
    router_with(Watch::new(host), settings)
}

/// The same for a node that has looked at the cluster before.
pub fn router_with(watch: Arc<Watch>, settings: Settings) -> Router {
    let Settings { hosts, cors_origins, bytes_in_flight } = settings;
    let host = watch.host().clone();
    let clients = Arc::new(Clients::new(host.clone()));
    let bytes = ByteBudget::new(bytes_in_flight);
    let read_bytes = ReadersBudget::half_of(&bytes);
    let (tails, searches, lags) = (Arc::default(), Arc::default(), Arc::default());
    let shared = Shared { host, clients, bytes, read_bytes, tails, watch, searches, lags };
    let guard = Arc::new(guard::Guard::new(hosts, cors_origins));
    let (routes, document) = openapi::routes();
    routes
        .merge(openapi::serve(document))
        .merge(console::routes())
        .fallback(problem::no_such_path)
        .method_not_allowed_fallback(problem::wrong_method)
        .layer(RequestDecompressionLayer::new().gzip(true).zstd(true))
        .layer(middleware::map_request(compression::check))
        .layer(compression::layer())
        .layer(middleware::from_fn_with_state(guard, guard::check))
        .with_state(shared)
}
