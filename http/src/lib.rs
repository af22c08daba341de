//! The HTTP API (records, topics, groups and nodes under `/v1`) and the web console.
//!
//! Every request is executed through the SDK as the requesting user. Routing, retries and permissions are therefore the
//! same as for other clients, and any node can serve any request. The node provides a [`Host`], which authenticates
//! users and creates clients for them.
//!
//! Sockets, TLS, `/livez`, `/readyz` and `/metrics` are implemented in the node.

mod accept;
mod admin;
mod budget;
mod caller;
mod challenge;
mod clients;
mod compression;
mod conditions;
mod console;
mod credentials;
mod drain;
mod guard;
mod host;
mod openapi;
mod overload;
mod problem;
mod proxy;
mod query;
mod records;
mod session;

use std::sync::Arc;

use axum::{Router, middleware};
use tower_http::decompression::RequestDecompressionLayer;

pub use accept::prefers;
pub use console::Watch;
pub use credentials::credentials;
pub use guard::check_host;
pub use host::{BoxFuture, Host, LoginRefused, Machine, Sight, Visitor};
pub use openapi::document;
pub use overload::Overloaded;
pub use problem::{HTTP_ONLY_PROBLEMS, overloaded, problem_type};

use budget::Memory;
use clients::Clients;
use console::{Lags, Throttle};

/// The state shared by all requests.
#[derive(Clone, Debug)]
pub(crate) struct Shared {
    /// The node.
    pub(crate) host: Arc<dyn Host>,
    /// The cached clients of recent users.
    pub(crate) clients: Arc<Clients>,
    /// The memory budget for request and response bodies.
    pub(crate) memory: Arc<Memory>,
    /// The shared readers of new records.
    pub(crate) tails: Arc<records::Tails>,
    /// The transactional ids that no request is using.
    pub(crate) spare_ids: Arc<records::SpareIds>,
    /// The console's recent history.
    pub(crate) watch: Arc<Watch>,
    /// The limits for console searches.
    pub(crate) searches: Arc<Throttle>,
    /// The cached lag of consumer groups.
    pub(crate) lags: Arc<Lags>,
}

/// The configuration of the HTTP interface.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Names by which browsers reach this node, besides its addresses and `localhost`.
    pub hosts: Vec<String>,
    /// Origins whose pages may use the interface, as in `https://shop.example`.
    pub cors_origins: Vec<String>,
    /// The memory budget for request and response bodies, in bytes.
    pub bytes_in_flight: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self { hosts: Vec::new(), cors_origins: Vec::new(), bytes_in_flight: 32 << 20 }
    }
}

/// Creates the router. Each request needs a [`Visitor`] in its extensions.
pub fn router(host: Arc<dyn Host>, settings: Settings) -> Router {
    router_with(Watch::new(host), settings)
}

/// Creates the router with a [`Watch`] that is already running.
pub fn router_with(watch: Arc<Watch>, settings: Settings) -> Router {
    let Settings { hosts, cors_origins, bytes_in_flight } = settings;
    let host = watch.host().clone();
    let clients = Arc::new(Clients::new(host.clone()));
    let memory = Arc::new(Memory::new(bytes_in_flight));
    let tails = Arc::default();
    let searches = Arc::default();
    let lags = Arc::default();
    let shared = Shared { host, clients, memory, tails, spare_ids: Arc::default(), watch, searches, lags };
    let guard = Arc::new(guard::Guard::new(hosts, cors_origins));
    let (routes, document) = openapi::routes();
    routes
        .merge(openapi::serve(document))
        .merge(console::routes())
        .route_layer(middleware::from_fn(conditions::check))
        .fallback(problem::no_such_path)
        .method_not_allowed_fallback(problem::wrong_method)
        .layer(RequestDecompressionLayer::new().gzip(true).zstd(true))
        .layer(middleware::map_request(compression::check))
        .layer(middleware::from_fn(proxy::relocate))
        .layer(middleware::from_fn(overload::check))
        .layer(compression::layer())
        .layer(middleware::from_fn(challenge::add))
        .layer(middleware::from_fn_with_state(guard, guard::check))
        .layer(middleware::map_request(drain::on_drop))
        .with_state(shared)
}
