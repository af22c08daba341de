//! Error responses in the format of RFC 9457: the cause, the remedy, and whether a retry may succeed.
//!
//! `curl --retry` retries 408, 429, 500, 502, 503 and 504, so exactly these statuses are used for retryable errors.

use axum::{
    extract::rejection::{PathRejection, QueryRejection},
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use quorate::{Error, ErrorCode};
use quorate_views::readable_json;
use serde::Serialize;

/// The default `Retry-After` in seconds.
const LATER_SECONDS: u16 = 1;
/// Replaces the SDK's message, which is addressed to SDK users.
const LOGIN_NEEDED: &str = "authentication required, or the login has expired: send credentials, as in \
                            curl --user NAME:SECRET, or log in to the console";

/// The effect of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Effect {
    /// Nothing was changed.
    None,
    /// The request may have taken effect.
    Unknown,
}

/// The outcome of an append for each partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub(crate) struct Partitions {
    /// The partitions whose records were appended.
    pub(crate) appended: Vec<u32>,
    /// The partitions whose records may have been appended.
    pub(crate) unknown: Vec<u32>,
    /// The partitions whose records were not appended.
    pub(crate) refused: Vec<u32>,
}

/// Records that cannot be decoded, and the way past them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub(crate) struct UnreadableRecords {
    /// The partition.
    pub(crate) partition: u32,
    /// The offset of the first record that cannot be decoded.
    pub(crate) from: u64,
    /// The offset at which reading can resume.
    pub(crate) to: u64,
    /// The cursor that skips these records and no others, as in the `Quorate-Next` header. Absent for a single record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) next: Option<String>,
    /// The URL that continues after these records, as in the `Link` header. It is relative to the request's URL.
    pub(crate) link: String,
}

/// An error response (RFC 9457).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub(crate) struct Problem {
    /// The error type, such as `urn:quorate:problem:unknown-topic`.
    #[serde(rename = "type")]
    #[schema(value_type = String)]
    pub(crate) kind: Box<str>,
    /// A short, human-readable name of the error type.
    #[schema(value_type = String)]
    pub(crate) title: Box<str>,
    /// The HTTP status code.
    pub(crate) status: u16,
    /// The cause of the error and the next step.
    pub(crate) detail: String,
    /// The code that `quorate --output json` shows for the same error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<String>,
    /// True if the same request may succeed later.
    pub(crate) retryable: bool,
    /// The effect of the failed request.
    pub(crate) outcome: Effect,
    /// Present only if an append succeeded on some of its partitions but not on all.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Partitions>)]
    pub(crate) partitions: Option<Box<Partitions>>,
    /// Present only if records cannot be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<UnreadableRecords>)]
    pub(crate) unreadable: Option<Box<UnreadableRecords>>,
    /// For the header `Retry-After`, seconds.
    #[serde(skip)]
    after: Option<u16>,
    /// For the header `ETag`: the end of a partition, or the last offset of a key.
    #[serde(skip)]
    pub(crate) end_offset: Option<u64>,
}

impl Problem {
    /// `kind` is in lower case, with hyphens.
    pub(crate) fn new(status: StatusCode, kind: &str, detail: impl Into<String>) -> Self {
        let retryable = matches!(status.as_u16(), 408 | 429 | 500 | 502 | 503 | 504);
        let mut title = kind.replace('-', " ");
        if let Some(first) = title.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        Self {
            kind: format!("urn:quorate:problem:{kind}").into(),
            title: title.into(),
            status: status.as_u16(),
            detail: detail.into(),
            code: None,
            retryable,
            outcome: Effect::None,
            partitions: None,
            unreadable: None,
            after: (status == StatusCode::TOO_MANY_REQUESTS || status == StatusCode::SERVICE_UNAVAILABLE)
                .then_some(LATER_SECONDS),
            end_offset: None,
        }
    }

    /// The request is malformed or out of range.
    pub(crate) fn malformed(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "invalid-request", detail)
    }

    pub(crate) fn too_large(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "too-large", detail)
    }

    pub(crate) fn overloaded(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, "overloaded", detail)
    }

    pub(crate) fn not_ready(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", detail)
    }

    pub(crate) fn not_logged_in(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "not-authenticated", detail)
    }

    pub(crate) fn forbidden(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "not-authorized", detail)
    }

    pub(crate) fn internal(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", detail)
    }

    /// Sets `Retry-After` in seconds.
    pub(crate) fn later(mut self, seconds: u64) -> Self {
        self.after = Some(u16::try_from(seconds).unwrap_or(u16::MAX));
        self
    }

    pub(crate) fn with_detail(self, detail: String) -> Self {
        Self { detail, ..self }
    }

    /// The end of the partition, for the header `ETag`.
    pub(crate) fn with_end(mut self, end_offset: u64) -> Self {
        self.end_offset = Some(end_offset);
        self
    }

    /// Returns the response body, which ends with a newline for terminals.
    pub(crate) fn json(&self) -> String {
        serde_json::to_string(self).map(|text| format!("{}\n", readable_json(&text))).unwrap_or_default()
    }
}

/// The problem types that have no [`ErrorCode`], each with its status and description.
pub const HTTP_ONLY_PROBLEMS: [(StatusCode, &str, &str); 15] = [
    (StatusCode::NOT_FOUND, "unknown-path", "No endpoint has that path."),
    (StatusCode::NOT_FOUND, "unknown-record", "The partition has no record at that offset, or the key has no value."),
    (
        StatusCode::NOT_FOUND,
        "removed-record",
        "Compaction has removed the record at that offset, it was aborted, or a transaction ends there.",
    ),
    (StatusCode::METHOD_NOT_ALLOWED, "wrong-method", "The endpoint does not support that method."),
    (StatusCode::REQUEST_TIMEOUT, "too-slow", "The request body arrived too slowly."),
    (StatusCode::CONFLICT, "no-replica", "The partition has no replica from which it can be recovered."),
    (StatusCode::CONFLICT, "history-changed", "A restore or a recovery has lost records that the cursor had read."),
    (StatusCode::CONFLICT, "partly-appended", "The append succeeded on some of its partitions only."),
    (StatusCode::PRECONDITION_FAILED, "precondition-failed", "A conditional header is false or not supported."),
    (
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "unknown-encoding",
        "The `Content-Encoding` is not supported, or the body is a multipart form.",
    ),
    (
        StatusCode::UNPROCESSABLE_ENTITY,
        "unreadable-records",
        "Stored records are malformed or exceed the limits of readers. The `Link` header leads past them.",
    ),
    (StatusCode::UNPROCESSABLE_ENTITY, "table-too-large", "The table does not fit into the HTTP memory budget."),
    (StatusCode::INTERNAL_SERVER_ERROR, "internal", "An unexpected error occurred in the node."),
    (
        StatusCode::SERVICE_UNAVAILABLE,
        "transaction-aborted",
        "The transaction was aborted, and may succeed if it is retried.",
    ),
    (StatusCode::GATEWAY_TIMEOUT, "unknown-outcome", "The request timed out and may have taken effect."),
];

/// Maps a cluster error code to an HTTP status and a problem type.
#[must_use]
pub fn problem_type(code: ErrorCode) -> (StatusCode, &'static str) {
    match code {
        ErrorCode::UnknownTopic => (StatusCode::NOT_FOUND, "unknown-topic"),
        ErrorCode::TopicDeleted => (StatusCode::NOT_FOUND, "topic-deleted"),
        ErrorCode::TopicExists => (StatusCode::CONFLICT, "topic-exists"),
        ErrorCode::UnknownPartition => (StatusCode::NOT_FOUND, "unknown-partition"),
        ErrorCode::NotLeader | ErrorCode::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        ErrorCode::Overloaded => (StatusCode::TOO_MANY_REQUESTS, "overloaded"),
        ErrorCode::DiskFull => (StatusCode::INSUFFICIENT_STORAGE, "disk-full"),
        ErrorCode::Timeout => (StatusCode::GATEWAY_TIMEOUT, "timeout"),
        ErrorCode::InvalidRequest => (StatusCode::BAD_REQUEST, "invalid-request"),
        ErrorCode::CorruptBatch => (StatusCode::BAD_GATEWAY, "corrupt-batch"),
        ErrorCode::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, "too-large"),
        ErrorCode::UnknownNode => (StatusCode::NOT_FOUND, "unknown-node"),
        ErrorCode::NodeRemoved => (StatusCode::CONFLICT, "node-removed"),
        ErrorCode::NodeUnreachable => (StatusCode::CONFLICT, "node-unreachable"),
        ErrorCode::NotEnoughNodes => (StatusCode::CONFLICT, "not-enough-nodes"),
        ErrorCode::OutOfOrderSequence => (StatusCode::CONFLICT, "out-of-order-sequence"),
        ErrorCode::ProducerFenced => (StatusCode::CONFLICT, "producer-fenced"),
        ErrorCode::UnknownProducer => (StatusCode::CONFLICT, "unknown-producer"),
        ErrorCode::TooManyProducers => (StatusCode::TOO_MANY_REQUESTS, "too-many-producers"),
        ErrorCode::EndOffsetMismatch => (StatusCode::PRECONDITION_FAILED, "end-offset-mismatch"),
        ErrorCode::OffsetOutOfRange => (StatusCode::GONE, "offset-out-of-range"),
        ErrorCode::Storage => (StatusCode::SERVICE_UNAVAILABLE, "storage"),
        ErrorCode::NotReady => (StatusCode::SERVICE_UNAVAILABLE, "not-ready"),
        ErrorCode::UnknownGroup => (StatusCode::NOT_FOUND, "unknown-group"),
        ErrorCode::UnknownMember => (StatusCode::CONFLICT, "unknown-member"),
        ErrorCode::MemberFenced => (StatusCode::CONFLICT, "member-fenced"),
        ErrorCode::GroupNotEmpty => (StatusCode::CONFLICT, "group-not-empty"),
        ErrorCode::LimitReached => (StatusCode::CONFLICT, "limit-reached"),
        ErrorCode::NotAuthenticated => (StatusCode::UNAUTHORIZED, "not-authenticated"),
        ErrorCode::NotAuthorized => (StatusCode::FORBIDDEN, "not-authorized"),
        ErrorCode::KeyReused => (StatusCode::UNPROCESSABLE_ENTITY, "key-reused"),
        ErrorCode::NotUpgraded => (StatusCode::NOT_IMPLEMENTED, "not-upgraded"),
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        let (status, kind) = match (&error, error.code()) {
            // A request without effect can be retried. After an unknown outcome, only an idempotent one can.
            (Error::TimedOut { outcome_unknown: true, .. }, _) => (StatusCode::GATEWAY_TIMEOUT, "unknown-outcome"),
            (Error::InvalidArgument(_), _) => (StatusCode::BAD_REQUEST, "invalid-request"),
            (Error::Corrupt { .. }, _) => (StatusCode::BAD_GATEWAY, "corrupt-batch"),
            (Error::OffsetsNotDense { .. }, _) => (StatusCode::INTERNAL_SERVER_ERROR, "internal"),
            (_, Some(code)) => problem_type(code),
            (_, None) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        };
        let detail = if status == StatusCode::UNAUTHORIZED { LOGIN_NEEDED.to_owned() } else { error.to_string() };
        let mut problem = Self::new(status, kind, detail);
        problem.code = error.code().map(|code| format!("{code:?}"));
        problem.retryable = error.is_retryable();
        if !error.has_no_side_effects() {
            problem.outcome = Effect::Unknown;
        }
        problem
    }
}

impl From<QueryRejection> for Problem {
    fn from(rejected: QueryRejection) -> Self {
        Self::malformed(rejected.body_text())
    }
}

impl From<PathRejection> for Problem {
    fn from(rejected: PathRejection) -> Self {
        Self::malformed(rejected.body_text())
    }
}

/// Returns HTTP-specific advice to append to an error from the cluster.
fn advice(kind: &str) -> Option<&'static str> {
    match kind.rsplit(':').next()? {
        "unknown-topic" => Some("GET /v1/topics lists the topics, and PUT /v1/topics/NAME creates one"),
        "unknown-group" => Some("GET /v1/groups lists the groups"),
        "unknown-node" => Some("GET /v1/nodes lists the nodes"),
        "end-offset-mismatch" => Some("read the records appended since, then send the new end offset in If-Match"),
        "unavailable" => Some("retry later; GET /v1/health shows the cause"),
        "unknown-outcome" => {
            Some("a retry may apply the request twice, unless it is an append with the same Idempotency-Key")
        }
        _ => None,
    }
}

impl IntoResponse for Problem {
    fn into_response(mut self) -> Response {
        if let Some(advice) = advice(&self.kind) {
            self.detail = format!("{}; {advice}", self.detail);
        }
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let after = self.after;
        let end_offset = self.end_offset;
        let unreadable = self.unreadable.clone();
        let mut response = (status, self.json()).into_response();
        // For the layers that adapt errors to a proxy or an `EventSource`.
        response.extensions_mut().insert(self);
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if let Some(seconds) = after {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if let Some(Ok(tag)) = end_offset.map(|end| HeaderValue::from_str(&format!("\"{end}\""))) {
            headers.insert(header::ETAG, tag);
        }
        if let Some(unreadable) = unreadable {
            insert_next(headers, unreadable.next.as_deref(), &unreadable.link);
        }
        response
    }
}

/// Sets the headers with the cursor and the URL at which reading continues.
pub(crate) fn insert_next(headers: &mut HeaderMap, cursor: Option<&str>, url: &str) {
    // A client may have sent characters of the URL without encoding them.
    let link = format!("<{}>; rel=\"next\"", utf8_percent_encode(url, CONTROLS));
    for (name, value) in [(HeaderName::from_static("quorate-next"), cursor), (header::LINK, Some(&link))] {
        // Both are ASCII.
        if let Some(Ok(value)) = value.map(HeaderValue::from_str) {
            headers.insert(name, value);
        }
    }
}

/// Returns the 429 response of a node that has no capacity for a request.
#[must_use]
pub fn overloaded(detail: &str) -> Response {
    Problem::overloaded(detail).into_response()
}

pub(crate) async fn no_such_path(uri: Uri) -> Problem {
    let detail =
        format!("the path {} does not exist: /v1/openapi.json lists all endpoints, and / shows examples", uri.path());
    Problem::new(StatusCode::NOT_FOUND, "unknown-path", detail)
}

pub(crate) async fn wrong_method(uri: Uri) -> Problem {
    let detail = format!("{} does not support this method: /v1/openapi.json lists the supported ones", uri.path());
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "wrong-method", detail)
}
