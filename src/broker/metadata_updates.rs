//! Applies new metadata to the parts of a node.

use crate::kraft::controller::Membership;
use crate::kraft::liveness::Leases;
use crate::metadata::ClusterImage;
use crate::partition::PartitionManager;
use crate::quota::ClientQuotas;
use crate::runtime::{on_blocking_pool, take_current};
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;
use tokio::sync::watch;

/// Applies each new metadata image to the quotas, then to the partitions. Code that waits for the partitions thus waits for both.
pub(super) async fn follow_metadata(
    membership: Arc<dyn Membership>,
    quotas: Arc<ClientQuotas>,
    own_controller_quotas: Option<Arc<ClientQuotas>>,
    partitions: Arc<PartitionManager>,
) {
    let mut images = membership.published().subscribe();
    loop {
        let image = take_current(&mut images);
        if let Some(leases) = membership.leases().filter(|_| partitions.takes_over(&image)) {
            leases.wait_for_former_leaders(image.position.offset).await;
        }
        if let Some(quotas) = &own_controller_quotas {
            quotas.apply_mutation_rates(&image);
        }
        let (quotas, partitions) = (quotas.clone(), partitions.clone());
        on_blocking_pool(move || {
            quotas.apply(&image, address_of);
            partitions.apply(&image);
        })
        .await;
        if images.changed().await.is_err() {
            return;
        }
    }
}

/// Gives up the partitions that each new image takes away. Successors and this broker's leases depend on that, so it waits neither for
/// the disk nor for other brokers.
pub(super) async fn resign_lost_partitions(
    mut images: watch::Receiver<Arc<ClusterImage>>,
    leases: Arc<Leases>,
    partitions: Arc<PartitionManager>,
) {
    images.mark_changed();
    while images.changed().await.is_ok() {
        let image = take_current(&mut images);
        partitions.resign(&image);
        leases.record_resignation(image.position.offset);
    }
}

/// Resolves a host name or parses an address. Blocks on the resolver.
pub(super) fn address_of(host: &str) -> Option<IpAddr> {
    host.parse().ok().or_else(|| (host, 0).to_socket_addrs().ok()?.next().map(|address| address.ip()))
}
