//! Publishes the newest image of the cluster, for readers without a lock and for subscribers.
//!
//! `kraft::quorum` publishes the images of a single broker, `kraft` those of a cluster.

use super::{ClusterImage, Replay, Timeline};
use crate::types::BrokerId;
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::watch;

/// The newest image, and notifications of new ones.
#[derive(Debug)]
pub struct Published {
    current: Arc<ArcSwap<ClusterImage>>,
    changes: watch::Sender<Arc<ClusterImage>>,
    timeline: Mutex<Timeline>,
    voters: Mutex<Vec<BrokerId>>,
}

impl Published {
    /// Starts with this image.
    pub fn new(image: Arc<ClusterImage>) -> Published {
        let current = Arc::new(ArcSwap::new(image.clone()));
        Published { current, changes: watch::Sender::new(image), timeline: Mutex::default(), voters: Mutex::default() }
    }

    /// The newest image.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.current.load_full()
    }

    /// A shared pointer to the newest image. Reading it does not change a reference count that all threads share.
    pub fn images(&self) -> Arc<ArcSwap<ClusterImage>> {
        self.current.clone()
    }

    /// Subscribes to the images, starting with the current one.
    pub fn subscribe(&self) -> watch::Receiver<Arc<ClusterImage>> {
        self.changes.subscribe()
    }

    /// The latest events.
    pub fn timeline(&self) -> Timeline {
        self.timeline.lock().clone()
    }

    /// Whether the metadata log lists its voters, which means `kraft.version` 1 (KIP-853).
    pub fn has_dynamic_quorum(&self) -> bool {
        !self.voters.lock().is_empty()
    }

    /// The voters that the metadata log lists.
    pub fn voters(&self) -> Vec<BrokerId> {
        self.voters.lock().clone()
    }

    /// Replaces what is not part of the image: the events, and the voters.
    pub fn publish_log_state(&self, replay: &Replay) {
        replay.voters().clone_into(&mut self.voters.lock());
        self.timeline.lock().clone_from(replay.timeline());
    }

    /// Replaces the image by a newer one.
    pub fn publish(&self, image: Arc<ClusterImage>) {
        self.current.store(image.clone());
        self.changes.send_replace(image);
    }
}
