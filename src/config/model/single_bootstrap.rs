//! The only address in `controller.quorum.bootstrap.servers` of a node with the role controller.

use super::listeners::listener::Listener;
use super::listeners::outgoing::OutgoingConfig;
use super::roles::ControllerConfig;
use super::voters::VOTERS;
use crate::sources::settings::Settings;

/// An address that may be this node's own, as in Kafka's example files, or that of a cluster to join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SingleBootstrap {
    /// `HOST:PORT`.
    pub address: String,
    /// The listeners of this node's controller, whether they are opened or not.
    pub listeners: Vec<Listener>,
    /// The other settings of that controller.
    pub controller: ControllerConfig,
}

impl SingleBootstrap {
    /// `None` unless the settings have exactly one address.
    pub(crate) fn read(settings: &Settings, listeners: &[Listener], controller: &ControllerConfig) -> Option<Self> {
        let [address] = <[String; 1]>::try_from(settings.list("controller.quorum.bootstrap.servers")).ok()?;
        Some(SingleBootstrap { address, listeners: listeners.to_vec(), controller: controller.clone() })
    }

    /// Whether the setting `name` decides if a new node may found a cluster. That also applies to a single broker.
    pub(crate) fn needs(&self, name: &str) -> bool {
        name == "controller.quorum.bootstrap.servers" || name == VOTERS || self.outgoing().needs(name)
    }

    /// How to connect to the address.
    pub fn outgoing(&self) -> &OutgoingConfig {
        &self.controller.to_controllers
    }
}
