//! The files that every page loads.

use axum::Router;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::routing::get;
use std::sync::LazyLock;

/// The path, type and content of each file.
const FILES: [(&str, &str, &str); 3] = [
    ("/style.css", "text/css; charset=utf-8", include_str!("style.css")),
    ("/console.js", "text/javascript; charset=utf-8", include_str!("console.js")),
    ("/icon.svg", "image/svg+xml", include_str!("icon.svg")),
];

pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    FILES.into_iter().fold(Router::new(), |router, (path, kind, content)| {
        router.route(path, get(async move || ([(CONTENT_TYPE, kind), (CACHE_CONTROL, "max-age=86400")], content)))
    })
}

/// The address of a file. It changes with the content, so that browsers do not use cached files after an upgrade.
pub(super) fn address(name: &str) -> String {
    static VERSION: LazyLock<u32> =
        LazyLock::new(|| FILES.iter().fold(0, |crc, (.., content)| crc32c::crc32c_append(crc, content.as_bytes())));
    format!("{name}?v={:08x}", *VERSION)
}
