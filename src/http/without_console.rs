//! What takes the place of the console in a build without the feature `console`.

use super::AdminState;
use super::error::HttpError;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::WWW_AUTHENTICATE;
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<AdminState>> {
    let sentence = "This program was built without Klamm's feature `console`. It serves /metrics and /healthz.";
    Router::new().fallback(async move || HttpError::new(StatusCode::NOT_FOUND, sentence))
}

pub(super) fn asset_routes() -> Router<Arc<AdminState>> {
    Router::new()
}

/// Middleware that renders a [`HttpError`] as text.
pub(super) async fn finish(_: State<Arc<AdminState>>, request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    if let Some(error) = response.extensions_mut().remove::<HttpError>() {
        response = (error.status, error.message + "\n").into_response();
    }
    if response.status() == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"Klamm\""));
    }
    response
}
