//! Compression of responses for clients that accept it, and validation of compressed requests before decompression.

use axum::{
    body::{Body, HttpBody},
    extract::Request,
    http::{HeaderMap, HeaderValue, Response, StatusCode, header},
    response::IntoResponse,
};
use futures::{TryStreamExt, stream};
use tower_http::{
    CompressionLevel,
    compression::{CompressionLayer, Predicate},
};

use crate::problem::Problem;

/// Smaller responses are not worth compressing.
const SIZE_MIN: u64 = 1 << 10;

/// Normalizes `Content-Encoding` for the decoder, which knows only one spelling of each name, and rejects an
/// unsupported encoding with a regular problem document.
#[allow(clippy::result_large_err, reason = "the request is larger than the error")]
pub(crate) async fn check(mut request: Request) -> Result<Request, impl IntoResponse> {
    let encoding = match encoding(request.headers()) {
        Ok(encoding) => encoding,
        Err(problem) => return Err(([(header::ACCEPT_ENCODING, "gzip, zstd")], problem)),
    };
    let Some(encoding) = encoding else {
        request.headers_mut().remove(header::CONTENT_ENCODING);
        return Ok(request);
    };
    request.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static(encoding));
    Ok(if encoding == "gzip" { request.map(last_bytes_apart) } else { request })
}

/// Returns the encoding of a body. The header is a case-insensitive list (RFC 9110, section 8.4).
fn encoding(headers: &HeaderMap) -> Result<Option<&'static str>, Problem> {
    let values = headers.get_all(header::CONTENT_ENCODING).iter();
    let names = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let names = names.map(|name| name.trim_ascii().to_ascii_lowercase());
    let mut names = names.filter(|name| !name.is_empty() && name != b"identity");
    match (names.next().as_deref(), names.next()) {
        (None, _) => Ok(None),
        (Some(b"gzip" | b"x-gzip"), None) => Ok(Some("gzip")),
        (Some(b"zstd"), None) => Ok(Some("zstd")),
        _ => Err(Problem::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "unknown-encoding",
            "unsupported Content-Encoding: compress the body once with gzip or zstd, or send it uncompressed without \
             this header",
        )),
    }
}

/// The decoder ends after the first gzip member. It drops the rest of that chunk silently, and fails only if another
/// chunk follows. With the last byte as a chunk of its own, `cat a.gz b.gz` is refused instead of losing the records of
/// `b.gz`.
fn last_bytes_apart(body: Body) -> Body {
    let chunks = body.into_data_stream().map_ok(|mut chunk| {
        let last = chunk.split_off(chunk.len().saturating_sub(1));
        stream::iter([chunk, last].into_iter().filter(|part| !part.is_empty()).map(Ok::<_, axum::Error>))
    });
    Body::from_stream(chunks.try_flatten())
}

pub(crate) fn layer() -> CompressionLayer<Compressible> {
    // Favor low CPU time over compression ratio.
    CompressionLayer::new().quality(CompressionLevel::Fastest).compress_when(Compressible)
}

/// The compression predicate. Streaming responses, which have no known size, are never compressed, because buffering
/// would delay records. Raw record values are skipped too, because they may already be compressed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Compressible;

impl Predicate for Compressible {
    fn should_compress<B: HttpBody>(&self, response: &Response<B>) -> bool {
        let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        let announced = || header(header::CONTENT_LENGTH)?.parse().ok();
        let size = response.body().size_hint().exact().or_else(announced);
        size.is_some_and(|size| size >= SIZE_MIN) && header(header::CONTENT_TYPE) != Some("application/octet-stream")
    }
}
