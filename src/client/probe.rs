//! Finds out whether a process listens at an address. A bare connection needs neither TLS nor a login.

use super::open_socket;
use crate::runtime::ConnectError;
use std::io;
use std::time::Duration;
use tokio::time::timeout;

/// The result of a [`probe`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// A process listens, or a proxy does.
    Accepted,
    /// No process listens, or a firewall rejects the connection.
    Refused,
    /// A timeout or another error, which proves nothing.
    Unknown,
}

/// Opens a connection and closes it.
pub async fn probe(client_id: &str, address: &str, limit: Duration) -> Probe {
    match timeout(limit, connect(client_id, address, limit)).await {
        Ok(Ok(())) => Probe::Accepted,
        Ok(Err(ConnectError::Socket { error, .. })) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Probe::Refused
        }
        Ok(Err(_)) | Err(_) => Probe::Unknown,
    }
}

async fn connect(
    #[cfg_attr(not(debug_assertions), allow(unused))] client_id: &str,
    address: &str,
    limit: Duration,
) -> Result<(), ConnectError> {
    #[cfg(debug_assertions)]
    if let Some(simulation) = crate::runtime::simulation::current() {
        return crate::runtime::connect_by_name(address, limit, |at| simulation.clone().probe(client_id, at[0])).await;
    }
    open_socket(address, limit).await.map(drop)
}
