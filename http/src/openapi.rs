//! The OpenAPI document, generated from the code so that each route is registered and documented in one place.
//!
//! Routes document their own responses and errors. This module adds the errors that any request can return.

use axum::{
    Router,
    http::{HeaderMap, header::CONTENT_TYPE},
    routing::get,
};
use utoipa::{
    OpenApi,
    openapi::{
        Components, Content, OpenApi as Document, Ref, RefOr, Response, Server,
        path::{Operation, PathItem},
        security::{ApiKey, ApiKeyValue, Http, HttpAuthScheme, SecurityRequirement, SecurityScheme},
    },
};
use utoipa_axum::router::OpenApiRouter;

use crate::{Shared, admin, problem::Problem, proxy, records};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Quorate",
        version = "1",
        description = "The HTTP API for the records, topics, consumer groups and nodes of a Quorate cluster. Any node \
             can serve any request. Later versions only add fields, so clients should ignore unknown fields.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(Problem))
)]
struct Frame;

/// The errors that any request can return: status, name and description.
const PROBLEMS: [(&str, &str, &str); 9] = [
    ("400", "Malformed", "The request is invalid; `detail` explains why"),
    ("401", "NotAuthenticated", "Authentication is required, or the credentials are invalid"),
    ("403", "NotAuthorized", "The user lacks the permission, or the request comes from a disallowed origin"),
    ("429", "Overloaded", "Too many requests: retry after `Retry-After`"),
    ("500", "Internal", "An internal error, which indicates a bug"),
    ("502", "Corrupt", "Corrupt data was received from another node: retry"),
    ("503", "Unavailable", "The cluster is unavailable because too few nodes are up: retry after `Retry-After`"),
    ("504", "TimedOut", "The request timed out; `outcome` indicates whether it may still have taken effect"),
    ("507", "DiskFull", "A disk is full"),
];

/// Problems of requests with a body.
const PROBLEMS_OF_BODIES: [(&str, &str, &str); 3] = [
    ("408", "TooSlow", "The body arrived too slowly"),
    ("413", "TooLarge", "The body is too large"),
    ("415", "UnknownEncoding", "The body has a content encoding other than gzip or zstd"),
];

/// All documented routes, and their description.
pub(crate) fn routes() -> (Router<Shared>, Document) {
    let routes = OpenApiRouter::with_openapi(Frame::openapi()).merge(records::routes()).merge(admin::routes());
    let (routes, mut document) = routes.split_for_parts();
    complete(&mut document);
    (routes, document)
}

fn complete(document: &mut Document) {
    for operation in document.paths.paths.values_mut().flat_map(operations) {
        // The names of handlers repeat from module to module, and generators of clients need unique ids.
        if let (Some(id), Some(tag)) = (&mut operation.operation_id, operation.tags.iter().flatten().next()) {
            *id = format!("{tag}_{id}");
        }
        let of_body = operation.request_body.iter().flat_map(|_| PROBLEMS_OF_BODIES);
        let answers = &mut operation.responses.responses;
        for (status, name, _) in PROBLEMS.into_iter().chain(of_body) {
            answers.entry(status.to_owned()).or_insert_with(|| RefOr::Ref(Ref::from_response_name(name)));
        }
        for (status, answer) in answers {
            if let RefOr::T(answer) = answer
                && status.as_str() >= "400"
                && answer.content.is_empty()
            {
                describe(answer);
            }
        }
    }
    let components = document.components.get_or_insert_default();
    for (_, name, when) in PROBLEMS.into_iter().chain(PROBLEMS_OF_BODIES) {
        let mut answer = Response::new(when);
        describe(&mut answer);
        components.responses.insert(name.to_owned(), RefOr::T(answer));
    }
    add_logins(components);
    // A cluster without authentication needs no credentials.
    let schemes = ["basic", "bearer", "session"].map(|scheme| SecurityRequirement::new(scheme, [""; 0]));
    document.security = Some(schemes.into_iter().chain([SecurityRequirement::default()]).collect());
}

/// Declares the response body as a problem document.
fn describe(answer: &mut Response) {
    let problem = Content::new(Some(Ref::from_schema_name("Problem")));
    answer.content.insert("application/problem+json".to_owned(), RefOr::T(problem));
}

fn add_logins(components: &mut Components) {
    let bearer = Http::builder()
        .scheme(HttpAuthScheme::Bearer)
        .description(Some("`NAME:SECRET`, such as `anna/ci:…` for a token"))
        .build();
    let session = ApiKeyValue::with_description("quorate", "The session cookie set by `POST /v1/session`");
    for (name, scheme) in [
        ("basic", SecurityScheme::Http(Http::new(HttpAuthScheme::Basic))),
        ("bearer", SecurityScheme::Http(bearer)),
        ("session", SecurityScheme::ApiKey(ApiKey::Cookie(session))),
    ] {
        components.add_security_scheme(name, scheme);
    }
}

fn operations(path: &mut PathItem) -> impl Iterator<Item = &mut Operation> {
    let PathItem { get, put, post, delete, patch, .. } = path;
    [get, put, post, delete, patch].into_iter().flatten()
}

/// Returns the OpenAPI document as JSON, as served at `/v1/openapi.json` and stored in `docs/openapi.json`.
///
/// # Errors
/// Returns an error if serialization fails.
pub fn document() -> Result<String, serde_json::Error> {
    let (_, document) = routes();
    text(&document)
}

fn text(document: &Document) -> Result<String, serde_json::Error> {
    let mut text = serde_json::to_string_pretty(document)?;
    text.push('\n');
    Ok(text)
}

/// Returns the route that serves the document.
pub(crate) fn serve(document: Document) -> Router<Shared> {
    let answer = move |headers: HeaderMap| {
        let mut document = document.clone();
        let prefix = proxy::prefix(&headers).ok().filter(|prefix| !prefix.is_empty());
        document.servers = prefix.map(|prefix| vec![Server::new(prefix)]);
        let text = text(&document).map_err(|error| Problem::internal(error.to_string()));
        async move { text.map(|text| ([(CONTENT_TYPE, "application/json")], text)) }
    };
    Router::new().route("/v1/openapi.json", get(answer))
}
