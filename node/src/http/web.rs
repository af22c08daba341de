//! Serves the HTTP interface, on threads of its own: encoding and decoding of records must not hold up the node.

use std::{convert::Infallible, io, pin::pin, sync::Arc, time::Duration};

use axum::{Router, body::Body};
use hyper::{Request, Response, StatusCode, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use quorate_cluster_config::LoginName;
use quorate_http::{Settings, Visitor, Watch};
use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker,
    auth::login_mark,
    caller::{Caller, Channel},
};
use quorate_node_cluster::{
    budget::{Budget, Claim},
    certificates::names,
    log_limit,
    net::Stream,
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::{OnceCell, watch},
    time::{sleep, timeout},
};
use tower::ServiceExt;

use super::{host::NodeHost, metrics_auth, probes, request_body::Arriving, write_timeout::Paced};
use crate::metrics::requests::answered_http;

const THREADS: usize = 2;
/// How long a connection may be idle, and how long the header of a request may take.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// The longest header of a request. No budget counts it, and each of thousands of connections may have one.
const BUFFER_BYTES: usize = 64 << 10;
/// How long a connection waits for its place.
const PLACE_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long followers may take to go when the node stops, and how often it is looked for them.
const FAREWELL_MAX: Duration = Duration::from_millis(500);
const FAREWELL_POLL: Duration = Duration::from_millis(5);

/// The interface of this node. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct WebGuard(pub(crate) Arc<Web>);

#[derive(Debug)]
pub(crate) struct Web {
    broker: Arc<Broker>,
    /// The threads of the node.
    main: Handle,
    /// What the console wants to know of the time before somebody opens it.
    watch: Arc<Watch>,
    /// It takes some megabytes, so it is there only from the first request on.
    server: OnceCell<Server>,
    places: Arc<Budget>,
    places_count: usize,
    stopping: watch::Sender<bool>,
}

#[derive(Debug)]
struct Server {
    router: Router,
    handle: Handle,
    threads: Threads,
}

/// The threads of the interface, until they end.
#[derive(Debug)]
struct Threads(Mutex<Option<Runtime>>);

impl Threads {
    /// Asynchronous code calls this, and must not wait for the threads.
    fn end(&self) {
        if let Some(runtime) = self.0.lock().take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.end();
    }
}

impl Drop for WebGuard {
    fn drop(&mut self) {
        // What runs there knows the interface, which would never be dropped.
        if let Some(server) = self.0.server.get() {
            server.threads.end();
        }
    }
}

impl Web {
    /// Called on the threads of the node.
    pub(crate) fn prepare(broker: &Arc<Broker>) -> WebGuard {
        let (main, (stopping, is_stopping)) = (Handle::current(), watch::channel(false));
        let host = NodeHost { broker: broker.clone(), main: main.clone(), stopping: is_stopping };
        let places = broker.cluster.config().limits.http_connections;
        WebGuard(Arc::new(Self {
            broker: broker.clone(),
            main,
            watch: Watch::new(Arc::new(host)),
            server: OnceCell::new(),
            places: Budget::new(places.into()),
            places_count: places as usize,
            stopping,
        }))
    }

    async fn start(&self) -> io::Result<Server> {
        let runtime =
            Builder::new_multi_thread().worker_threads(THREADS).thread_name("quorate-http").enable_all().build()?;
        let config = self.broker.cluster.config();
        let settings = Settings {
            hosts: names(config),
            cors_origins: config.http.cors_origins.iter().map(ToString::to_string).collect(),
            bytes_in_flight: usize::try_from(config.limits.http_bytes_in_flight).unwrap_or(usize::MAX),
        };
        let (watch, handle) = (self.watch.clone(), runtime.handle().clone());
        let threads = Threads(Mutex::new(Some(runtime)));
        // What the interface does by itself belongs to its threads.
        let router = handle.spawn(async move { quorate_http::router_with(watch, settings) }).await?;
        Ok(Server { router, handle, threads })
    }

    /// Tells those who are connected that the node stops. What they have asked for is still answered.
    pub(crate) fn say_farewell(&self) {
        self.stopping.send_replace(true);
    }

    /// Waits until they have gone, but not for long.
    pub(crate) async fn until_empty(&self) {
        let emptied = async {
            while self.places.free() < self.places_count {
                sleep(FAREWELL_POLL).await;
            }
        };
        drop(timeout(FAREWELL_MAX, emptied).await);
    }

    /// Serves a connection. It gives up its place at the `entrance` once it has one here.
    pub(super) async fn receive(self: Arc<Self>, stream: Stream, caller: Caller, entrance: Claim) {
        let threads = match self.server.get_or_try_init(|| self.start()).await {
            Ok(server) => server.handle.clone(),
            Err(error) => return log_limit::CANNOT_ACCEPT.count(format_args!("no threads for HTTP: {error}")),
        };
        match timeout(PLACE_WAIT_MAX, self.places.of(caller.from.into()).claim(1)).await {
            Ok(place) => drop(threads.spawn(self.serve(stream, caller, place, false))),
            Err(_) => drop(threads.spawn(self.serve(stream, caller, entrance, true))),
        }
    }

    /// Answers all requests of a connection; only the first one, with a refusal, if the node `is_full`.
    async fn serve(self: Arc<Self>, stream: Stream, caller: Caller, place: Claim, is_full: bool) {
        let (web, stopping) = (self.clone(), stopped(self.stopping.subscribe()));
        let shown = self.mark(&caller.who);
        let service = service_fn(move |request| {
            let (web, mut caller) = (web.clone(), caller.clone());
            async move {
                if is_full {
                    return Ok::<_, Infallible>(web.refuse());
                }
                // The certificate may be revoked by now, and another one may have its name.
                if web.mark(&caller.who) != shown {
                    caller.who = Identity::Anonymous;
                }
                Ok(web.answer(caller, request).await)
            }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE_MAX)
            .max_buf_size(BUFFER_BYTES)
            .keep_alive(!is_full)
            .serve_connection(TokioIo::new(Paced::new(stream, place)), service)
            .with_upgrades();
        let mut connection = pin!(connection);
        // The client may disconnect at any time.
        tokio::select! {
            ended = connection.as_mut() => drop(ended),
            () = stopping => {
                connection.as_mut().graceful_shutdown();
                drop(connection.await);
            }
        }
    }

    /// Tells whom a certificate stands for from a later login of the same name.
    fn mark(&self, who: &Identity) -> Option<[u8; 32]> {
        match who {
            Identity::User(login) => login_mark(self.broker.cluster.member()?, login),
            Identity::Certified(_) | Identity::Anonymous | Identity::Owner => None,
        }
    }

    async fn answer(&self, caller: Caller, request: Request<Incoming>) -> Response<Body> {
        if probes::has(request.uri().path()) {
            // A browser asks for everything by the same connection.
            let (broker, (head, _)) = (self.broker.clone(), request.into_parts());
            let answered = self.main.spawn(async move { metrics_auth::answer(broker, &caller, &head).await });
            return answered
                .await
                .map_or_else(|_| status(StatusCode::SERVICE_UNAVAILABLE), |answer| answer.map(Body::new));
        }
        let mut request = request.map(|body| Body::new(Arriving::new(body)));
        let is_encrypted = caller.channel != Channel::Plain;
        let certified = match caller.who {
            Identity::User(login) => Some(login),
            Identity::Certified(user) => Some(LoginName::of_password(user)),
            Identity::Anonymous | Identity::Owner => None,
        };
        request.extensions_mut().insert(Visitor { from: caller.from, is_encrypted, certified });
        let Some(server) = self.server.get() else { return status(StatusCode::SERVICE_UNAVAILABLE) };
        let response = server.router.clone().oneshot(request).await.unwrap_or_else(|never| match never {});
        answered_http(response.status().as_u16());
        response
    }

    fn refuse(&self) -> Response<Body> {
        quorate_http::overloaded(&format!(
            "all {} connections that the node takes by HTTP are in use, or one address has three quarters of them: close some or \
             raise limits.http_connections",
            self.places_count
        ))
    }
}

/// Returns once the node begins to stop.
pub(super) async fn stopped(mut stopping: watch::Receiver<bool>) {
    drop(stopping.wait_for(|stops| *stops).await);
}

fn status(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}
