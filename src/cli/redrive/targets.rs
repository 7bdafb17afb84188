//! The topics to which `klamm redrive` sends, and which of their partitions have no leader.
//!
//! Invariant: each topic is looked up once, so the preview and the run stop at the same dead letters.

use crate::cli::Failure;
use crate::cli::connection::offline::{Offline, partitions_of};
use crate::client::{Cluster, Error, Partition};
use crate::record::partition_of;
use std::collections::BTreeMap;

/// All partitions of each topic, and those without a leader.
#[derive(Default)]
pub(super) struct Targets(BTreeMap<String, (Vec<Partition>, Offline)>);

impl Targets {
    /// The partition to which the producer would send a record, if that has no leader.
    pub(super) async fn offline(
        &mut self,
        cluster: &mut Cluster,
        topic: &str,
        index: Option<i32>,
        key: Option<&[u8]>,
    ) -> Result<Option<Partition>, Failure> {
        if !self.0.contains_key(topic) {
            let found = match partitions_of(cluster, topic).await {
                // The command reports this after the preview.
                Err(Failure::Client(Error::Refused(_))) => (Vec::new(), Offline::default()),
                partitions => {
                    let partitions = partitions?;
                    let offline = Offline::among(cluster, &partitions).await?;
                    (partitions, offline)
                }
            };
            self.0.insert(topic.to_owned(), found);
        }
        let (partitions, offline) = &self.0[topic];
        let named = index.and_then(|index| partitions.get(index as usize));
        let by_key = || partitions.get(partition_of(key?, partitions.len()).0 as usize);
        let any = || partitions.iter().find(|partition| !offline.contains(partition)).or(partitions.first());
        Ok(named.or_else(by_key).or_else(any).filter(|target| offline.contains(target)).cloned())
    }
}
