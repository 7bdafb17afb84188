//! Sends the records of a redrive, and stores its progress after they were acknowledged.

use super::{Letter, Redrive, progress};
use crate::cli::input::position::now;
use crate::cli::{Failure, report_retries};
use crate::client::{Cluster, Message, Partition, Producer};
use crate::tools::redrive::{self, Progress};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// The number of dead letters after which progress is stored, and which an interrupted run can therefore repeat.
const STEP_LETTERS: usize = 1000;

/// The producers of a run, and how far it has come.
struct Sender {
    conditions: Vec<String>,
    /// The `max.message.bytes` of the targets, where it is known.
    limits: BTreeMap<String, Option<usize>>,
    /// For each partition of dead letters, the targets that no longer exist.
    missing: BTreeMap<Partition, BTreeSet<String>>,
    progress: BTreeMap<Partition, Progress>,
    producers: BTreeMap<String, Producer>,
}

impl Redrive<'_> {
    /// Returns the number of dead letters that were sent.
    pub(super) async fn send(&mut self, cluster: &mut Cluster) -> Result<usize, Failure> {
        // Another run may have finished while this one waited for its confirmation.
        self.earlier = progress::load(cluster, &self.starts, &self.ends).await?;
        // If the commit is refused, each attempt would send the same dead letters again.
        if let Some((partition, earlier)) = self.earlier.first_key_value() {
            progress::store(cluster, partition, earlier).await?;
        }
        let mut sender = Sender {
            conditions: self.arguments.conditions.clone(),
            limits: self.limits.clone(),
            missing: self.missing.clone(),
            progress: self.earlier.clone(),
            producers: BTreeMap::new(),
        };
        let send = async |cluster: &mut Cluster, letters: Vec<Letter>, source: &Partition, until: i64| {
            sender.send_all(cluster, letters, source, until).await
        };
        self.scan(cluster, send).await?;
        Ok(sender.producers.values().map(|producer| producer.sent() as usize).sum())
    }
}

impl Sender {
    /// Sends the records for the dead letters of `source` before `until`.
    async fn send_all(
        &mut self,
        cluster: &mut Cluster,
        mut letters: Vec<Letter>,
        source: &Partition,
        until: i64,
    ) -> Result<(), Failure> {
        if let Some(missing) = self.missing.get(source) {
            letters.retain(|letter| !missing.contains(&letter.topic));
        }
        for (number, letter) in letters.iter().enumerate() {
            // The first record for a topic goes alone. If that topic refuses it, no other one is sent twice.
            let is_first = !self.producers.contains_key(&letter.topic);
            if number > 0 && (is_first || number % STEP_LETTERS == 0) {
                self.complete(cluster, source, letter.offset).await?;
            }
            self.write(cluster, letter).await?;
            if is_first {
                self.complete(cluster, source, letter.offset + 1).await?;
            }
        }
        self.complete(cluster, source, until).await
    }

    async fn write(&mut self, cluster: &mut Cluster, letter: &Letter) -> Result<(), Failure> {
        let producer = match self.producers.entry(letter.topic.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let producer = Producer::new(cluster, &letter.topic).await?.on_wait(report_retries);
                new.insert(producer.limit_bytes(self.limits.get(&letter.topic).copied().flatten()))
            }
        };
        let headers: Vec<_> = letter.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect();
        let message = Message {
            key: letter.key.as_deref(),
            value: letter.value.as_deref(),
            headers: &[],
            timestamp: now(),
            // A new topic with the old name can have fewer partitions.
            partition: letter.partition.filter(|index| (*index as usize) < producer.partitions()),
        };
        producer.write_with_raw_headers(&message, &headers).await?;
        Ok(())
    }

    /// Waits for the acknowledgements, and stores that the dead letters of `source` before `until` were sent.
    async fn complete(&mut self, cluster: &mut Cluster, source: &Partition, until: i64) -> Result<(), Failure> {
        for producer in self.producers.values_mut() {
            producer.flush().await?;
        }
        let missing = self.missing.get(source).cloned().unwrap_or_default();
        let sent = self.progress.entry(source.clone()).or_default();
        sent.add(&redrive::except_topics(&self.conditions, &missing), until);
        progress::store(cluster, source, sent).await
    }
}
