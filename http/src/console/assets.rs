//! Static assets, embedded in the binary. Their URLs contain a content hash, so browsers can cache them indefinitely.

use std::sync::LazyLock;

use axum::{
    Router,
    http::header::{CACHE_CONTROL, CONTENT_TYPE},
    routing::get,
};
use ring::digest;

use crate::Shared;

/// A file that pages refer to.
#[derive(Debug)]
pub(super) struct Asset {
    /// The URL path.
    pub(super) path: String,
    kind: &'static str,
    content: &'static str,
}

impl Asset {
    fn new(name: &str, kind: &'static str, content: &'static str) -> Self {
        let hash: String = digest::digest(&digest::SHA256, content.as_bytes()).as_ref()[..6]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        Self { path: format!("/console/assets/{hash}/{name}"), kind, content }
    }
}

const CSS: &str = "text/css; charset=utf-8";
const JAVASCRIPT: &str = "text/javascript; charset=utf-8";

/// The style of all pages.
pub(super) static STYLE: LazyLock<Asset> = LazyLock::new(|| Asset::new("style.css", CSS, include_str!("style.css")));

/// Keeps pages up to date.
pub(super) static LIVE: LazyLock<Asset> = LazyLock::new(|| Asset::new("live.js", JAVASCRIPT, include_str!("live.js")));

/// Confirmations in dialogs, and buttons that copy.
pub(super) static FORM: LazyLock<Asset> = LazyLock::new(|| Asset::new("form.js", JAVASCRIPT, include_str!("form.js")));

/// Live tailing and incremental search of records.
pub(super) static FOLLOW: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("follow.js", JAVASCRIPT, include_str!("follow.js")));

/// The CSV download of a search.
pub(super) static EXPORT: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("export.js", JAVASCRIPT, include_str!("export.js")));
/// The favicon.
pub(super) static ICON: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("icon.svg", "image/svg+xml", include_str!("icon.svg")));

pub(super) fn routes() -> Router<Shared> {
    [&*STYLE, &*LIVE, &*FORM, &*FOLLOW, &*EXPORT, &*ICON].into_iter().fold(Router::new(), |routes, asset| {
        let headers = [(CONTENT_TYPE, asset.kind), (CACHE_CONTROL, "public, max-age=31536000, immutable")];
        routes.route(&asset.path, get(move || async move { (headers, asset.content) }))
    })
}
