//! Applies new metadata to the parts of a node.

use crate::kraft::controller::Membership;
use crate::partition::PartitionManager;
use crate::quota::ClientQuotas;
use crate::runtime::on_blocking_pool;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;

/// Applies each new metadata image to the quotas, then to the partitions. Code that waits for the partitions thus waits for both.
pub(super) async fn follow_metadata(
    membership: Arc<dyn Membership>,
    quotas: Arc<ClientQuotas>,
    own_controller_quotas: Option<Arc<ClientQuotas>>,
    partitions: Arc<PartitionManager>,
) {
    let mut images = membership.published().subscribe();
    loop {
        let image = images.borrow_and_update().clone();
        if let Some(leases) = membership.leases() {
            // First, because two brokers may exchange partitions, and wait for each other.
            partitions.resign(&image);
            leases.record_resignation(image.position.offset);
            if partitions.takes_over(&image) {
                leases.wait_for_former_leaders(image.position.offset).await;
            }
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

/// Resolves a host name or parses an address. Blocks on the resolver.
pub(super) fn address_of(host: &str) -> Option<IpAddr> {
    host.parse().ok().or_else(|| (host, 0).to_socket_addrs().ok()?.next().map(|address| address.ip()))
}
