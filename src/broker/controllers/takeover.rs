//! Starts and ends a controller's takeover from Apache Kafka. The temporary quorum has a folder of its own, which is removed afterwards.

use super::other_controllers::{OtherControllers, connection_settings};
use crate::Error;
use crate::config::BrokerConfig;
use crate::kraft::controller::{Controller, Takeover};
use crate::kraft::quorum::{PeerSettings, Quorum, QuorumConfig};
use crate::runtime::Disk;
use crate::runtime::logging::{info, warn};
use crate::wire::api::TAKEOVER_MESSAGE;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const FOLDER: &str = "klamm.takeover";
/// Kafka's leader resigns after three seconds without a majority, so a lost leader of the temporary quorum must be replaced well before.
const TIMEOUT_MAX: Duration = Duration::from_secs(1);

/// Opens the temporary quorum. `predecessors` are the addresses of Kafka's controllers.
pub(crate) async fn open(
    config: &BrokerConfig,
    identity: QuorumConfig,
    peers: PeerSettings,
    predecessors: Vec<String>,
) -> Result<Takeover, Error> {
    let (id, settings) = (config.node_id, config.controller.as_ref().expect("the node is a controller"));
    let transport = Arc::new(OtherControllers::new(id, settings, TAKEOVER_MESSAGE));
    let timeout = peers.timeout.min(TIMEOUT_MAX);
    let peers = PeerSettings { transport: Some(transport), has_earlier_cluster: false, timeout, ..peers };
    let group = Quorum::open_for_cluster(&config.data_dir.join(FOLDER), identity, peers).await?;
    info!("copying the metadata of Apache Kafka until `klamm cluster take-over` removes its controllers");
    Ok(Takeover::new(group, predecessors, connection_settings(id, settings)))
}

/// Runs the takeover, if there is one, and removes its folder. Returns only the reason for a failure.
pub(crate) async fn run(controller: Arc<Controller>, disk: Disk, data_dir: PathBuf) -> String {
    if let Some(takeover) = controller.takeover()
        && let Err(reason) = takeover.run(controller.quorum()).await
    {
        return format!("could not take over from Apache Kafka: {reason}");
    }
    let folder = data_dir.join(FOLDER);
    if folder.exists()
        && let Err(error) = disk.remove_folder(&folder)
    {
        warn!(path = %folder.display(), %error, "could not remove the files of the finished takeover");
    }
    std::future::pending().await
}
