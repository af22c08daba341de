//! Extraction of form fields and query parameters for console pages.

use std::sync::Arc;

use axum::{
    Form,
    body::Body,
    extract::{FromRequest, Request},
    http::{HeaderValue, Method, header::CONTENT_TYPE},
};
use quorate_budget::Claim;

use super::records::FORM_BYTES_MAX as RECORD_FORM_BYTES_MAX;
use crate::{Shared, caller::body_budget, problem::Problem, records::receive};

/// The maximum size of a form, except the form that writes a record.
const FORM_BYTES_MAX: usize = 256 << 10;
/// The maximum number of fields. A field uses far more memory than the two bytes that encode it.
const FIELDS_MAX: usize = 10_000;

/// The submitted form fields or the query parameters, so that one handler can serve both a page and its form.
#[derive(Clone, Debug, Default)]
pub(super) struct Fields {
    /// The request path, to which the page's form is submitted.
    pub(super) path: String,
    /// True for a `POST`. Query parameters never trigger a change.
    pub(super) is_posted: bool,
    fields: Vec<(String, String)>,
    /// The memory reservation for the form, released when the fields are dropped.
    _claim: Option<Arc<Claim>>,
}

impl Fields {
    /// Returns the trimmed value of a field, or an empty string if it is missing.
    pub(super) fn get(&self, name: &str) -> &str {
        self.raw(name).unwrap_or_default().trim()
    }

    /// Returns the untrimmed value of a field.
    pub(super) fn raw(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|(of, _)| of == name).map(|(_, value)| value.as_str())
    }

    /// All fields, in their order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.fields.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

impl FromRequest<Shared> for Fields {
    type Rejection = Problem;

    async fn from_request(mut request: Request, shared: &Shared) -> Result<Self, Problem> {
        let path = request.uri().path().to_owned();
        let is_posted = request.method() == Method::POST;
        let too_large = || Problem::too_large("the form is too large: no changes were made");
        let mut claim = None;
        if is_posted {
            let bytes_max = if path.ends_with("/write") { RECORD_FORM_BYTES_MAX } else { FORM_BYTES_MAX };
            let (mut parts, body) = request.into_parts();
            // `Form` recognizes its media type only in lower case.
            if let Some(kind) = parts.headers.get_mut(CONTENT_TYPE)
                && let Ok(lower) = HeaderValue::from_bytes(&kind.as_bytes().to_ascii_lowercase())
            {
                *kind = lower;
            }
            let budget = body_budget(&parts, shared)?;
            let received = receive(&budget, &parts.headers, body, bytes_max, too_large).await?;
            if received.bytes.iter().filter(|byte| **byte == b'&').count() >= FIELDS_MAX {
                return Err(too_large());
            }
            claim = received.claim.map(Arc::new);
            request = Request::from_parts(parts, Body::from(received.bytes));
        } else {
            // `Form` would look for the fields of a HEAD request in its body.
            *request.method_mut() = Method::GET;
        }
        let Form(fields) =
            Form::from_request(request, shared).await.map_err(|rejected| Problem::malformed(rejected.body_text()))?;
        Ok(Self { path, is_posted, fields, _claim: claim })
    }
}

#[cfg(test)]
impl Fields {
    /// A form as a browser sends it.
    pub(super) fn posted(fields: &[(&str, &str)]) -> Self {
        let fields = fields.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Self { path: "/console/there".to_owned(), is_posted: true, fields, _claim: None }
    }

    /// Returns the same fields as query parameters.
    pub(super) fn in_address(self) -> Self {
        Self { is_posted: false, ..self }
    }
}
