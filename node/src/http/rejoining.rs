//! The probes of a node that waits to rejoin. It is live, because a restart would not end the wait, but not ready.

use std::convert::Infallible;

use hyper::{Request, StatusCode, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use quorate_node_cluster::net::Listener;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    ACCEPT_PAUSE, BUFFER_BYTES, HEADER_TIMEOUT, PROBES_MAX,
    probes::{TEXT, response},
};

const WAITING: &str =
    "the data of this node is corrupt, and it waits to rejoin its cluster; see `quorate cluster health`\n";

/// Serves connections until it is dropped.
pub(crate) async fn serve(mut listener: Box<dyn Listener>) {
    let mut connections = JoinSet::new();
    loop {
        if connections.len() as u64 >= PROBES_MAX {
            connections.join_next().await;
        }
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let service = service_fn(|request: Request<Incoming>| {
            let is_liveness = request.uri().path() == "/livez";
            let (status, text) =
                if is_liveness { (StatusCode::OK, "ok\n") } else { (StatusCode::SERVICE_UNAVAILABLE, WAITING) };
            std::future::ready(Ok::<_, Infallible>(response(status, TEXT, text.to_owned())))
        });
        let connection = http1::Builder::new()
            .max_buf_size(BUFFER_BYTES)
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service);
        connections.spawn(timeout(HEADER_TIMEOUT, connection));
    }
}
