//! Checks suspected and fenced brokers, so that the server helps clients to find new leaders.
//!
//! A fetcher suspects its leader as soon as the connection breaks, because the leader's clients request metadata at the same moment. One new
//! connection then clears a leader that is alive.

use super::Prober;
use crate::liveness::Silence;
use crate::liveness::timings::{FENCED_SILENCE, VERDICT_WAIT_MAX};
use crate::metadata::ClusterImage;
use crate::runtime::take_current;
use crate::types::BrokerId;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::timeout;

impl Prober {
    /// Records that the connection to a leader has broken.
    pub fn suspect(&self, leader: BrokerId) {
        if let Some(broker) = self.member.image().brokers.get(&leader) {
            self.health.suspect(broker);
        }
    }

    /// Checks new suspects and newly fenced brokers. Never returns.
    pub async fn watch_suspects(self: Arc<Self>) {
        if self.member.membership().probes_links {
            tokio::join!(self.clear_living(), self.report_silent());
        }
        std::future::pending().await
    }

    async fn clear_living(&self) {
        let mut suspicions = self.health.subscribe();
        let mut checked = BTreeMap::new();
        while suspicions.changed().await.is_ok() {
            let current = take_current(&mut suspicions);
            let new = current.iter().filter(|(id, suspicion)| checked.get(*id) != Some(*suspicion));
            let checks: Vec<_> = new.map(|(id, _)| self.clear_if_alive(*id)).collect();
            join_all(checks).await;
            checked = current;
        }
    }

    async fn clear_if_alive(&self, id: BrokerId) {
        if self.member.connect(id, VERDICT_WAIT_MAX).await.is_ok() {
            self.health.clear(id);
        }
    }

    async fn report_silent(&self) {
        let local = self.member.membership().node_id;
        let mut images = self.member.subscribe();
        let mut active = active_brokers(take_current(&mut images).as_ref());
        while images.changed().await.is_ok() {
            let image = take_current(&mut images);
            let mut fenced = std::mem::replace(&mut active, active_brokers(&image));
            fenced.retain(|id| image.brokers.get(id).is_some_and(|now| now.fenced && !now.in_controlled_shutdown));
            let position = image.position.offset;
            drop(image);
            // If this broker's connection has broken, so have those of clients.
            fenced.retain(|id| *id != local && self.health.suspected_since(*id).is_none());
            for id in fenced {
                if timeout(FENCED_SILENCE, self.member.connect(id, 2 * FENCED_SILENCE)).await.is_err() {
                    self.health.report_silent(Silence::Fenced(id, position));
                }
            }
        }
    }
}

fn active_brokers(image: &ClusterImage) -> Vec<BrokerId> {
    let active = image.brokers.values().filter(|broker| !broker.fenced && !broker.in_controlled_shutdown);
    active.map(|broker| broker.id).collect()
}
