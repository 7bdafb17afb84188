//! What `klamm cluster recover` and `rejoin` need from the settings of a node: its options, and its view of the other controllers.

use crate::client::{Connection, Settings, open_socket};
use crate::config::BrokerConfig;
use crate::controllers::other_controllers::OtherControllers;
use crate::kraft::quorum::{OtherController, PeerSettings};
use crate::runtime::{ConnectError, LookupError};
use crate::types::text::quoted;
use crate::wire::ErrorCode;
use crate::wire::api::QUORUM_MESSAGE;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(3);

/// What is at the address of a controller.
#[derive(Debug)]
pub enum Neighbour {
    Controller(OtherController),
    /// A node that waits for a metadata log.
    WithoutLog,
    /// Something accepts connections, but does not answer, for this reason.
    Unknown(String),
    /// The name server does not answer, so the node may run.
    Unresolved,
    Absent,
}

/// The configured controllers, as ID@HOST:PORT or HOST:PORT.
pub fn configured_controllers(config: &BrokerConfig) -> Vec<String> {
    let Some(own) = &config.controller else {
        return config.cluster.iter().flat_map(|cluster| cluster.controllers.clone()).collect();
    };
    own.voters.iter().map(|(id, address)| format!("{id}@{address}")).chain(own.bootstrap.clone()).collect()
}

/// The options that name this node, for a shell.
pub fn command_options(data_dir: &Path, file: Option<&Path>, controllers: &[String]) -> String {
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.into()).display().to_string();
    let controllers = Some(controllers.join(",")).filter(|list| !list.is_empty());
    let options =
        [("config", file.map(absolute)), ("data-dir", Some(absolute(data_dir))), ("controllers", controllers)];
    Vec::from_iter(options.into_iter().filter_map(|(name, value)| Some(format!("--{name} {}", quoted(&value?)))))
        .join(" ")
}

/// Contacts an address with this node's settings for controllers.
pub async fn contact(config: &BrokerConfig, address: &str) -> Neighbour {
    let of_broker = config.cluster.as_ref().map(|cluster| &cluster.to_controllers);
    let mut settings = match config.controller.as_ref().map(|own| &own.to_controllers).or(of_broker) {
        Some(way) => Settings::for_broker("recovery".into(), TIMEOUT, way),
        None => Settings::default(),
    };
    settings.timeout = TIMEOUT;
    match open_socket(address, TIMEOUT).await {
        Ok(_) => {}
        Err(ConnectError::Lookup(LookupError::Unanswered)) => return Neighbour::Unresolved,
        Err(ConnectError::Lookup(LookupError::Failed(_)) | ConnectError::Socket { .. }) => return Neighbour::Absent,
    }
    let transport = Arc::new(OtherControllers::with_settings(settings.clone(), QUORUM_MESSAGE));
    let peers = PeerSettings { timeout: TIMEOUT, transport: Some(transport), ..PeerSettings::default() };
    let reason = match peers.describe(address).await {
        Ok(controller) => return Neighbour::Controller(controller),
        Err(reason) => reason,
    };
    let waiting = [ErrorCode::BrokerNotAvailable, ErrorCode::KafkaStorageError].map(|code| Some(code.code()));
    match timeout(TIMEOUT, Connection::open(address, &settings)).await {
        Ok(Err(error)) if waiting.contains(&error.code()) => Neighbour::WithoutLog,
        _ => Neighbour::Unknown(reason),
    }
}
