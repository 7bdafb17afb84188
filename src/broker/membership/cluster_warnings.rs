//! Warnings about settings of this broker that do not fit the rest of its cluster.

use crate::config::BrokerConfig;
use crate::metadata::{ClusterImage, Endpoint};
use crate::runtime::logging::warn;
use crate::runtime::take_current;
use crate::types::BrokerId;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::watch;

/// Warns if the cluster's `min.insync.replicas` is not what the settings suggest.
pub(crate) fn warn_about_min_insync_replicas(config: &BrokerConfig, image: &ClusterImage) {
    let of_cluster = image.default_broker_configs.get("min.insync.replicas").and_then(|text| text.trim().parse().ok());
    if let Some(warning) = config.min_insync_replicas_warning(of_cluster) {
        warn!("{warning}");
    }
}

/// Warns whenever another broker begins to advertise an address of this one.
pub(crate) async fn watch_addresses(id: BrokerId, mut images: watch::Receiver<Arc<ClusterImage>>) {
    let mut reported = BTreeSet::new();
    loop {
        let shared = shared_addresses(id, take_current(&mut images).as_ref());
        for (broker, address) in shared.difference(&reported) {
            warn!(
                %broker, address,
                "another broker advertises the same address as this one, so requests for one of them reach the other. Give each broker \
                 its own address in advertised.listeners"
            );
        }
        reported = shared;
        if images.changed().await.is_err() {
            return;
        }
    }
}

/// The other brokers that advertise an address of broker `id`. A fenced one may be its predecessor at that address.
fn shared_addresses(id: BrokerId, image: &ClusterImage) -> BTreeSet<(BrokerId, String)> {
    let own = image.brokers.get(&id).map_or(&[][..], |broker| &broker.endpoints);
    let is_own =
        |other: &&Endpoint| own.iter().any(|own| own.port == other.port && own.host.eq_ignore_ascii_case(&other.host));
    let others = image.brokers.values().filter(|broker| broker.id != id && !broker.fenced);
    let shared = others.flat_map(|broker| {
        broker
            .endpoints
            .iter()
            .filter(is_own)
            .map(|endpoint| (broker.id, format!("{}:{}", endpoint.host, endpoint.port)))
    });
    shared.collect()
}
