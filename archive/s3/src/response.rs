//! Interprets the parts of responses that `object_store` ignores: error codes, and whether a listing is complete.

use std::io::{self, ErrorKind};

use async_trait::async_trait;
use hyper::http::response::Parts;
use object_store::{
    ClientOptions,
    client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService},
};

use crate::error;

/// A connector, or its client, that turns unsuccessful responses into errors.
#[derive(Debug)]
pub(crate) struct Checked<T>(pub(crate) T);

/// The element of this name in a page of a listing, as an extension of the response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IsTruncated(pub(crate) bool);

impl<T: HttpConnector> HttpConnector for Checked<T> {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Checked(self.0.connect(options)?)))
    }
}

#[async_trait]
impl HttpService for Checked<HttpClient> {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        // Only the requests for the credentials of a role are unsigned.
        let is_listing = is_listing(&request);
        let is_signed = request.headers().contains_key("x-amz-date");
        let response = self.0.execute(request).await?;
        if response.status().is_success() && !is_listing {
            return Ok(response);
        }
        let (mut head, body) = response.into_parts();
        let body = body.bytes().await?;
        let text = String::from_utf8_lossy(&body);
        // `object_store` takes any other XML document for an empty listing.
        if !head.status.is_success() || !(text.contains("ListBucket") || text.contains("IsTruncated")) {
            let error = failure(&head, &text);
            return Err(error::wrap(if is_signed { error } else { of_role(head.status.as_u16(), &error) }));
        }
        if let Some(value) = element(&text, "IsTruncated") {
            head.extensions.insert(IsTruncated(value.eq_ignore_ascii_case("true")));
        }
        Ok(HttpResponse::from_parts(head, body.into()))
    }
}

pub(crate) fn is_listing(request: &HttpRequest) -> bool {
    request.uri().query().is_some_and(|query| query.contains("list-type="))
}

fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once(&format!("</{name}>"))?.0.trim())
}

/// Reports only the code and the message, because the rest of the body may repeat the session token.
fn failure(head: &Parts, body: &str) -> io::Error {
    let status = head.status.as_u16();
    let code = element(body, "Code").unwrap_or_default();
    let what = match element(body, "Message").unwrap_or_default() {
        _ if code.is_empty() => format!("the server has responded with {}", head.status),
        "" => code.to_owned(),
        message => format!("{code}: {message}"),
    };
    let region = head.headers.get("x-amz-bucket-region").and_then(|region| region.to_str().ok());
    let advice = match (status, code, region) {
        (_, "RequestTimeTooSkewed", _) => "correct this machine's clock",
        (_, "InvalidObjectState", _) => "move the object to a storage class with immediate access",
        (301, _, Some(region)) => &format!("set archive.region to {region}"),
        (300..400, ..) => "check archive.region and archive.endpoint",
        (200..300, "", _) => "the body is not a listing, so check archive.endpoint",
        _ => return io::Error::new(kind(status, code), what),
    };
    io::Error::new(kind(status, code), format!("{}; {advice}", what.trim_end_matches('.')))
}

/// A known code takes precedence over the status.
fn kind(status: u16, code: &str) -> ErrorKind {
    match code {
        "SlowDown" | "Throttling" | "RequestTimeout" | "TemporaryRedirect" => ErrorKind::ResourceBusy,
        "InternalError" | "ServiceUnavailable" | "OperationAborted" => ErrorKind::ResourceBusy,
        "IDPCommunicationError" | "ThrottlingException" | "KMS.ThrottlingException" => ErrorKind::ResourceBusy,
        // The upload was damaged in transit.
        "BadDigest" | "XAmzContentChecksumMismatch" | "IncompleteBody" => ErrorKind::ConnectionReset,
        "ExpiredToken" | "InvalidToken" | "InvalidTokenId" | "TokenRefreshRequired" => ErrorKind::PermissionDenied,
        "AccessDenied" | "InvalidAccessKeyId" | "SignatureDoesNotMatch" => ErrorKind::PermissionDenied,
        "RequestTimeTooSkewed" | "InvalidObjectState" | "QuotaExceeded" | "NoSuchBucket" => ErrorKind::Other,
        "NoSuchKey" => ErrorKind::NotFound,
        "NotImplemented" | "InvalidArgument" => ErrorKind::Unsupported,
        _ => match status {
            401 | 403 => ErrorKind::PermissionDenied,
            // A gateway responds like this while it has no route to the store.
            404 => ErrorKind::ResourceBusy,
            416 => ErrorKind::UnexpectedEof,
            307 | 408 | 429 | 500.. => ErrorKind::ResourceBusy,
            _ => ErrorKind::Other,
        },
    }
}

/// A machine without a role gets the status 404, which a retry does not change.
fn of_role(status: u16, error: &io::Error) -> io::Error {
    let kind = if error.kind() == ErrorKind::ResourceBusy && status != 404 {
        error.kind()
    } else {
        ErrorKind::PermissionDenied
    };
    io::Error::new(kind, format!("cannot get the credentials of the role: {error}"))
}
