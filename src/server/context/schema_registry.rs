//! How the handlers reach the schema registry, which runs above them.

use crate::security::Principal;
use crate::wire::extensions::schemas::RestRequest;
use futures_util::future::BoxFuture;
use std::net::SocketAddr;
use std::sync::Arc;

/// The registry of this broker.
pub trait SchemaRegistry: Send + Sync {
    /// The status and the body of the response to a client with this principal.
    fn answer_client(
        self: Arc<Self>,
        request: RestRequest,
        principal: Principal,
        peer: SocketAddr,
    ) -> BoxFuture<'static, (u16, String)>;

    /// Deletes all subjects and settings. The ids still decode records.
    fn reset(&self) -> BoxFuture<'_, Result<(), String>>;
}
