//! Serves the HTTP API of a remote cluster from a separate process.
//!
//! ```sh
//! cargo run --release --package quorate-http --example gateway -- --server 127.0.0.1:7101 --listen 127.0.0.1:7401
//! ```
//! Logins are checked against the cluster's users. Nodes serve the same API; this example shows what a host must
//! provide.

use std::{collections::HashMap, net::SocketAddr, sync::Arc};

use axum::{
    extract::{ConnectInfo, Request},
    middleware,
};
use clap::Parser;
use parking_lot::Mutex;
use quorate::{Client, ClientBuilder, Login, LoginName};
use quorate_http::{BoxFuture, Host, LoginRefused, Settings, Sight, Visitor};
use tokio::net::TcpListener;

#[derive(Parser)]
struct Args {
    /// Addresses of nodes, as for `quorate --server`.
    #[arg(long)]
    server: String,
    /// The address to listen on.
    #[arg(long, default_value = "127.0.0.1:7401")]
    listen: SocketAddr,
}

/// A host that remembers each user after the first login.
#[derive(Debug)]
struct Gateway {
    server: ClientBuilder,
    anonymous: Client,
    known: Mutex<HashMap<LoginName, (Client, [u8; 32])>>,
}

impl Host for Gateway {
    fn log_in<'a>(
        &'a self,
        _: &'a Visitor,
        name: &'a str,
        secret: &'a str,
    ) -> BoxFuture<'a, Result<LoginName, LoginRefused>> {
        Box::pin(async move {
            let wrong = |why: String| LoginRefused::Wrong(why);
            let login = LoginName::parse(name).map_err(|error| wrong(error.to_string()))?;
            let client = self.server.clone().login(Login::token(name, secret)).connect().await;
            let client = client.map_err(|error| wrong(error.to_string()))?;
            let mut key = [0; 32];
            key.iter_mut().zip(secret.bytes()).for_each(|(key, byte)| *key = byte);
            self.known.lock().insert(login.clone(), (client, key));
            Ok(login)
        })
    }

    fn client(&self, login: Option<&LoginName>, _: &Visitor) -> Client {
        let known = self.known.lock();
        login.and_then(|login| known.get(login)).map_or(&self.anonymous, |(client, _)| client).clone()
    }

    fn session_key(&self, login: &LoginName) -> Option<[u8; 32]> {
        self.known.lock().get(login).map(|(_, key)| *key)
    }

    fn look(&self) -> BoxFuture<'_, Result<Sight, String>> {
        Box::pin(async { Sight::of(&self.anonymous).await.map_err(|error| error.to_string()) })
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let Args { server, listen } = Args::parse();
    let server: ClientBuilder = server.parse()?;
    let anonymous = server.clone().connect().await?;
    let host = Arc::new(Gateway { server, anonymous, known: Mutex::default() });
    let router = quorate_http::router(host, Settings::default()).layer(middleware::from_fn(
        |ConnectInfo(from): ConnectInfo<SocketAddr>, mut request: Request, next: middleware::Next| {
            request.extensions_mut().insert(Visitor { from, is_encrypted: false, certified: None });
            next.run(request)
        },
    ));
    let listener = TcpListener::bind(listen).await?;
    println!("http://{}", listener.local_addr()?);
    axum::serve(listener, router.into_make_service_with_connect_info::<SocketAddr>()).await?;
    Ok(())
}
