//! The description of the interface, made from the code: each route is registered and documented in one place.
//!
//! Routes document their answers and the problems of their own. The problems that any request may meet are added here.

use axum::{Router, http::header::CONTENT_TYPE, routing::get};
use utoipa::{
    OpenApi,
    openapi::{
        Components, Content, OpenApi as Document, Ref, RefOr, Response,
        path::{Operation, PathItem},
        security::{ApiKey, ApiKeyValue, Http, HttpAuthScheme, SecurityRequirement, SecurityScheme},
    },
};
use utoipa_axum::router::OpenApiRouter;

use crate::{Shared, admin, problem::Problem, records};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Quorate",
        version = "1",
        description = "Records, topics, groups and nodes of a Quorate cluster. Every node answers everything. Later builds only add fields, so ignore those that you do not know.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(Problem))
)]
struct Frame;

/// Problems that any request may meet, by status: a name and when.
const PROBLEMS: [(&str, &str, &str); 9] = [
    ("400", "Malformed", "The request is not understood; `detail` says what is wrong"),
    ("401", "NotAuthenticated", "The request needs a login, or the login is wrong"),
    ("403", "NotAuthorized", "The user lacks the right, or a page of another origin asks"),
    ("429", "Overloaded", "Too much at once: try again after `Retry-After`"),
    ("500", "Internal", "A bug of this build"),
    ("502", "Corrupt", "Damaged data arrived from another node: try again"),
    (
        "503",
        "Unavailable",
        "The cluster cannot do it now, since too few of its nodes are up: try again after `Retry-After`",
    ),
    ("504", "TimedOut", "It took too long; `outcome` says whether it may have been done all the same"),
    ("507", "DiskFull", "A disk is full"),
];

/// Problems of requests with a body.
const PROBLEMS_OF_BODIES: [(&str, &str, &str); 3] = [
    ("408", "TooSlow", "The body came too slowly"),
    ("413", "TooLarge", "The body is too large"),
    ("415", "UnknownEncoding", "The body has another encoding than gzip and zstd"),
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
    // A cluster without logins answers everybody.
    let schemes = ["basic", "bearer", "session"].map(|scheme| SecurityRequirement::new(scheme, [""; 0]));
    document.security = Some(schemes.into_iter().chain([SecurityRequirement::default()]).collect());
}

/// Says that the answer is a problem.
fn describe(answer: &mut Response) {
    let problem = Content::new(Some(Ref::from_schema_name("Problem")));
    answer.content.insert("application/problem+json".to_owned(), RefOr::T(problem));
}

fn add_logins(components: &mut Components) {
    let bearer = Http::builder()
        .scheme(HttpAuthScheme::Bearer)
        .description(Some("`NAME:SECRET`, as in `anna/ci:…` with a token"))
        .build();
    let session = ApiKeyValue::with_description("quorate", "What `POST /v1/session` sets");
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

/// The description as JSON, as `/v1/openapi.json` answers it and `docs/openapi.json` holds it.
///
/// # Errors
/// Those of the encoder.
pub fn document() -> Result<String, serde_json::Error> {
    text(&routes().1)
}

fn text(document: &Document) -> Result<String, serde_json::Error> {
    let mut text = serde_json::to_string_pretty(document)?;
    text.push('\n');
    Ok(text)
}

/// Answers the description.
pub(crate) fn serve(document: Document) -> Router<Shared> {
    let answer = move || {
        let text = text(&document).map_err(|error| Problem::internal(error.to_string()));
        async move { text.map(|text| ([(CONTENT_TYPE, "application/json")], text)) }
    };
    Router::new().route("/v1/openapi.json", get(answer))
}
