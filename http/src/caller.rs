//! Authentication of HTTP requests.

use std::sync::Arc;

use axum::{
    extract::FromRequestParts,
    http::{Method, header::AUTHORIZATION, request::Parts},
};
use quorate::{Client, LoginName};

use crate::{
    Shared,
    budget::{AppendBudget, ByteBudget, ReadersBudget},
    credentials::credentials,
    host::{Host, LoginRefused, Visitor},
    problem::Problem,
    session,
};

/// The user of a request, with a client that acts as that user. Handlers take it as an extractor.
///
/// The `Authorization` header takes precedence over a session cookie, which takes precedence over a certificate.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    /// The user, with the password or token that was presented. `None` if unauthenticated.
    pub(crate) login: Option<LoginName>,
    /// Executes requests with the permissions of this user.
    pub(crate) client: Client,
    /// The memory for this user's request bodies.
    pub(crate) bytes: ByteBudget,
    /// The memory for this user's responses with records.
    pub(crate) read_bytes: ReadersBudget,
    /// The limit on this user's appends to several partitions.
    pub(crate) appends: AppendBudget,
    /// The node.
    pub(crate) host: Arc<dyn Host>,
    /// The connection.
    pub(crate) visitor: Visitor,
    /// The requested page, to return to after a login. `None` for requests that change something.
    pub(crate) page: Option<String>,
}

impl FromRequestParts<Shared> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, shared: &Shared) -> Result<Self, Problem> {
        let visitor = visitor(parts)?.clone();
        let login = match parts.headers.get(AUTHORIZATION) {
            Some(header) => Some(log_in(shared, &visitor, header).await?),
            // Sessions are not accepted over unencrypted remote connections either.
            None => session::user(shared.host.as_ref(), &parts.headers)
                .filter(|_| visitor.may_log_in())
                .or_else(|| visitor.certified.clone()),
        };
        let client = shared.clients.of(login.as_ref(), &visitor);
        let page = (parts.method == Method::GET).then(|| parts.uri.to_string());
        let bytes = shared.memory.for_bodies(login.as_ref(), &visitor);
        parts.extensions.insert(bytes.clone());
        let read_bytes = shared.memory.for_readers(login.as_ref(), &visitor);
        let appends = shared.memory.for_appends(login.as_ref(), &visitor);
        Ok(Self { login, client, bytes, read_bytes, appends, host: shared.host.clone(), visitor, page })
    }
}

/// Returns the memory for the body of a request: that of its [`Caller`], or that of its address if it has none.
pub(crate) fn body_budget(parts: &Parts, shared: &Shared) -> Result<ByteBudget, Problem> {
    match parts.extensions.get::<ByteBudget>() {
        Some(budget) => Ok(budget.clone()),
        None => Ok(shared.memory.for_bodies(None, visitor(parts)?)),
    }
}

fn visitor(parts: &Parts) -> Result<&Visitor, Problem> {
    parts.extensions.get().ok_or_else(|| Problem::internal("the connection of the request is unknown"))
}

async fn log_in(shared: &Shared, visitor: &Visitor, header: &axum::http::HeaderValue) -> Result<LoginName, Problem> {
    if !visitor.may_log_in() {
        return Err(Problem::forbidden(
            "authentication requires https://, because credentials would otherwise be sent unencrypted",
        ));
    }
    let (name, secret) = credentials(header).ok_or_else(|| {
        Problem::not_logged_in(
            "the Authorization header has no valid credentials: send Basic, as curl --user NAME:SECRET does, or Bearer \
             NAME:SECRET",
        )
    })?;
    shared.host.log_in(visitor, &name, &secret).await.map_err(|refused| match refused {
        LoginRefused::TooManyTries(seconds) => Problem::overloaded(refused.to_string()).later(seconds),
        LoginRefused::Wrong(_) => Problem::not_logged_in(refused.to_string()),
        LoginRefused::NotReady(_) => Problem::not_ready(refused.to_string()),
    })
}
