//! The controller in the process of a broker (`process.roles=broker,controller`). The broker shares its image of the cluster, and sends it
//! the same requests as to any other controller, over connections that do not use the network.

use super::active_controller::ActiveController;
use crate::client::Connect;
use crate::metadata::Published;
use crate::runtime::{Watched, take_current};
use crate::types::Offset;
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// The controller in the same process.
#[derive(Clone)]
pub struct OwnController {
    /// Its image of the cluster.
    pub published: Arc<Published>,
    /// The active controller, which may be another one.
    pub active: watch::Sender<Option<ActiveController>>,
    /// Opens a connection to it.
    pub connect: Connect,
}

impl fmt::Debug for OwnController {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnController").field("active", &self.active).finish_non_exhaustive()
    }
}

impl OwnController {
    /// Stands for this controller in place of an address.
    pub const ADDRESS: &str = "the controller in this process";

    /// Reports the offset of the last applied record.
    pub(super) fn follow(&self) -> (watch::Receiver<Offset>, AbortHandle) {
        let mut images = self.published.subscribe();
        let (applied, seen) = watch::channel(images.current().position.offset.plus(-1));
        let task = crate::runtime::spawn(async move {
            while images.changed().await.is_ok() {
                applied.send_replace(take_current(&mut images).position.offset.plus(-1));
            }
        });
        (seen, task.abort_handle())
    }
}
