//! Serves the HTTP API and console on a dedicated runtime, so that encoding and decoding records cannot stall the node.

use std::{convert::Infallible, io, pin::pin, sync::Arc, time::Duration};

use axum::{Router, body::Body};
use hyper::{
    Request, Response, StatusCode, Version,
    body::Incoming,
    header::{CONNECTION, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use quorate_cluster_config::LoginName;
use quorate_http::{Overloaded, Settings, Visitor, Watch};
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

use super::{
    HEADER_TIMEOUT, host::NodeHost, metrics_auth, probes, request_body::TimedBody, write_timeout::WriteTimeout,
};
use crate::metrics::requests::count_http_response;

/// The HTTP runtime has one thread for each this many of the main runtime, within these bounds.
const WORKERS_PER_THREAD: usize = 4;
const THREADS_MIN: usize = 2;
const THREADS_MAX: usize = 16;
/// The maximum size of a request header. No memory budget covers it, and thousands of connections may each have one.
const BUFFER_BYTES: usize = 64 << 10;
/// The time that a connection waits for a free slot.
const SLOT_TIMEOUT: Duration = Duration::from_secs(1);
/// The time that subscribers get to disconnect during shutdown, and the interval at which that is checked.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
const DRAIN_POLL: Duration = Duration::from_millis(5);

/// A guard that stops the HTTP server when it is dropped.
#[derive(Debug)]
pub(crate) struct WebGuard(pub(crate) Arc<Web>);

#[derive(Debug)]
pub(crate) struct Web {
    broker: Arc<Broker>,
    /// The node's main runtime.
    main: Handle,
    /// The history that the console shows, collected even before a user opens it.
    watch: Arc<Watch>,
    /// Created on the first request, because it uses several megabytes.
    server: OnceCell<Server>,
    slots: Arc<Budget>,
    slot_count: usize,
    stopping: watch::Sender<bool>,
}

#[derive(Debug)]
struct Server {
    router: Router,
    handle: Handle,
    threads: Threads,
}

/// The HTTP runtime, until it is shut down.
#[derive(Debug)]
struct Threads(Mutex<Option<Runtime>>);

impl Threads {
    /// Shuts down without joining the threads, because async code calls this.
    fn shut_down(&self) {
        if let Some(runtime) = self.0.lock().take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.shut_down();
    }
}

impl Drop for WebGuard {
    fn drop(&mut self) {
        // The runtime's tasks hold references to `Web`, which would otherwise never be dropped.
        if let Some(server) = self.0.server.get() {
            server.threads.shut_down();
        }
    }
}

impl Web {
    /// Creates the server state. Must be called on the node's main runtime.
    pub(crate) fn prepare(broker: &Arc<Broker>) -> WebGuard {
        let main = Handle::current();
        let (stopping, is_stopping) = watch::channel(false);
        let host = NodeHost {
            broker: broker.clone(),
            main: main.clone(),
            stopping: is_stopping,
            descriptions: parking_lot::Mutex::default(),
        };
        let slots = broker.cluster.config().limits.http_connections;
        WebGuard(Arc::new(Self {
            broker: broker.clone(),
            main,
            watch: Watch::new(Arc::new(host)),
            server: OnceCell::new(),
            slots: Budget::new(slots.into()),
            slot_count: slots as usize,
            stopping,
        }))
    }

    async fn start(&self) -> io::Result<Server> {
        let threads = (self.main.metrics().num_workers() / WORKERS_PER_THREAD).clamp(THREADS_MIN, THREADS_MAX);
        let runtime =
            Builder::new_multi_thread().worker_threads(threads).thread_name("quorate-http").enable_all().build()?;
        let config = self.broker.cluster.config();
        let settings = Settings {
            hosts: names(config),
            cors_origins: config.http.cors_origins.iter().map(ToString::to_string).collect(),
            bytes_in_flight: usize::try_from(config.limits.http_bytes_in_flight).unwrap_or(usize::MAX),
        };
        let watch = self.watch.clone();
        let handle = runtime.handle().clone();
        let threads = Threads(Mutex::new(Some(runtime)));
        // Build the router on the HTTP runtime, so that its background tasks run there.
        let router = handle.spawn(async move { quorate_http::router_with(watch, settings) }).await?;
        Ok(Server { router, handle, threads })
    }

    /// Notifies connected clients that the node is stopping. Requests in progress are still completed.
    pub(crate) fn begin_shutdown(&self) {
        self.stopping.send_replace(true);
    }

    /// Waits for all connections to close, for at most [`DRAIN_TIMEOUT`].
    pub(crate) async fn until_drained(&self) {
        let drained = async {
            while self.slots.free() < self.slot_count {
                sleep(DRAIN_POLL).await;
            }
        };
        drop(timeout(DRAIN_TIMEOUT, drained).await);
    }

    /// Serves a connection. The `pending` slot is released once the connection has a regular slot.
    pub(super) async fn receive(self: Arc<Self>, stream: Stream, caller: Caller, pending: Claim) {
        let threads = match self.server.get_or_try_init(|| self.start()).await {
            Ok(server) => server.handle.clone(),
            Err(error) => {
                return log_limit::CANNOT_ACCEPT.count(format_args!("cannot start the HTTP threads: {error}"));
            }
        };
        match timeout(SLOT_TIMEOUT, self.slots.of(caller.from.into()).claim(1)).await {
            Ok(slot) => drop(threads.spawn(self.serve(stream, caller, slot, false))),
            Err(_) => drop(threads.spawn(self.serve(stream, caller, pending, true))),
        }
    }

    /// Serves all requests on a connection. If the node `is_full`, rejects the first request and closes the connection.
    async fn serve(self: Arc<Self>, stream: Stream, caller: Caller, slot: Claim, is_full: bool) {
        let web = self.clone();
        let stopping = stopped(self.stopping.subscribe());
        let initial_mark = self.mark(&caller.who);
        let idle_timeout = if is_full { HEADER_TIMEOUT } else { self.broker.cluster.config().http_idle_timeout };
        let service = service_fn(move |mut request: Request<Incoming>| {
            let web = web.clone();
            let mut caller = caller.clone();
            async move {
                if is_full {
                    request.extensions_mut().insert(web.overloaded());
                }
                // The certificate may have been revoked since, and another one may have taken its name.
                if web.mark(&caller.who) != initial_mark {
                    caller.who = Identity::Anonymous;
                }
                let stays_open = !is_full && is_persistent(&request);
                let mut response = web.respond(caller, request).await;
                if stays_open && response.status() != StatusCode::SWITCHING_PROTOCOLS {
                    announce(idle_timeout, &mut response);
                }
                Ok::<_, Infallible>(response)
            }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(idle_timeout)
            .max_buf_size(BUFFER_BYTES)
            .keep_alive(!is_full)
            .serve_connection(TokioIo::new(WriteTimeout::new(stream, slot)), service)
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

    /// Returns a fingerprint that distinguishes a certificate's login from a later login with the same name.
    fn mark(&self, who: &Identity) -> Option<[u8; 32]> {
        match who {
            Identity::User(login) => login_mark(self.broker.cluster.joined()?, login),
            Identity::Certified(_) | Identity::Anonymous | Identity::Owner => None,
        }
    }

    async fn respond(&self, caller: Caller, request: Request<Incoming>) -> Response<Body> {
        if probes::has(request.uri().path()) {
            // A browser sends all its requests over the same connection.
            let broker = self.broker.clone();
            let (head, _) = request.into_parts();
            let handled = self.main.spawn(async move { metrics_auth::respond(broker, &caller, &head).await });
            return handled
                .await
                .map_or_else(|_| status(StatusCode::SERVICE_UNAVAILABLE), |response| response.map(Body::new));
        }
        let mut request = request.map(|body| Body::new(TimedBody::new(body)));
        let is_encrypted = caller.channel != Channel::Plain;
        let certified = match caller.who {
            Identity::User(login) => Some(login),
            Identity::Certified(user) => Some(LoginName::of_password(user)),
            Identity::Anonymous | Identity::Owner => None,
        };
        request.extensions_mut().insert(Visitor { from: caller.from, is_encrypted, certified });
        let Some(server) = self.server.get() else { return status(StatusCode::SERVICE_UNAVAILABLE) };
        let response = server.router.clone().oneshot(request).await.unwrap_or_else(|never| match never {});
        count_http_response(response.status().as_u16());
        response
    }

    fn overloaded(&self) -> Overloaded {
        Overloaded(format!(
            "all {} HTTP connections of the node are in use, or one address is using three quarters of them: close \
             some or raise limits.http_connections",
            self.slot_count
        ))
    }
}

/// Waits until the node begins to stop.
pub(super) async fn stopped(mut stopping: watch::Receiver<bool>) {
    drop(stopping.wait_for(|stops| *stops).await);
}

/// Returns true if the client intends to reuse the connection.
fn is_persistent(request: &Request<Incoming>) -> bool {
    let mut options =
        request.headers().get_all(CONNECTION).iter().flat_map(|list| list.as_bytes().split(|byte| *byte == b','));
    request.version() == Version::HTTP_11 && !options.any(|option| option.trim_ascii().eq_ignore_ascii_case(b"close"))
}

/// Announces the idle timeout, so that clients stop reusing the connection before the node closes it.
fn announce(idle_timeout: Duration, response: &mut Response<Body>) {
    if let Ok(timeout) = HeaderValue::try_from(format!("timeout={}", idle_timeout.as_secs())) {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("keep-alive"));
        response.headers_mut().insert("keep-alive", timeout);
    }
}

fn status(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}
