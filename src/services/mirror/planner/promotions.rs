//! Compares the ends of the logs in both clusters, during a promotion and after it.
//!
//! The count of late records can be too low if the source is restored after the promotion, or if the target deletes all copied records and
//! restarts.

use super::{Planner, Topics};
use crate::client::Error;
use crate::config::MirrorState;
use crate::mirror::link::Source;
use crate::mirror::source_health;
use crate::runtime::logging::warn;
use std::collections::{BTreeMap, HashMap, HashSet};

impl Planner {
    /// Finds out whether the topics that await their promotion have the whole logs of the source.
    pub(super) async fn check_completeness(&mut self, topics: &Topics) -> Result<(), Error> {
        let waiting = || topics.iter().filter(|(_, local)| local.mirrored.state == MirrorState::Promoting);
        if waiting().next().is_none() {
            return Ok(());
        }
        // The source may have new partitions.
        let Some(source) = self.link.refresh().await else { return Ok(()) };
        let originals: Vec<_> = waiting()
            .filter_map(|(name, local)| Some((&local.topic.name, source.image.original(name, &local.mirrored)?)))
            .collect();
        let mut reasons = source_health::incomplete(&self.link.local, &source.cluster, &originals).await?;
        for (name, _) in originals {
            let completeness = reasons.remove(name.as_str()).map_or(Ok(()), Err);
            self.findings.entry(name.to_string()).or_default().completeness = Some(completeness);
        }
        Ok(())
    }

    /// Finds the promoted topics to which somebody has written at the source.
    pub(super) async fn count_late_records(&mut self, source: &Source, topics: &Topics) {
        let began = self.link.local.now();
        let mut promoted = Vec::new();
        let mut leaders = HashMap::new();
        for (name, local) in topics {
            match source.image.topics.get(name).filter(|_| !local.mirrored.is_read_only()) {
                Some(original) => {
                    promoted.push(local);
                    leaders.extend(
                        original.partitions.iter().map(|(index, leader)| ((name.clone(), *index), leader.broker)),
                    );
                }
                None => self.findings.entry(name.clone()).or_default().late_records = 0,
            }
        }
        self.promoted_ends.retain(|partition, _| leaders.contains_key(partition));
        let copied_ends = self.link.local.copied_ends(&promoted).await;
        let mut counts = BTreeMap::<String, i64>::new();
        let ranges = source.cluster.admin().offset_ranges(&leaders).await.found;
        for (partition, offsets) in ranges {
            let Some(local) = topics.get(&partition.0) else { continue };
            // A forgotten producer may also have created the topic again.
            let is_new = partition.1 >= local.topic.partition_count()
                || source.image.original(&partition.0, &local.mirrored).is_none();
            let Some(copied) = is_new.then_some(0).or(copied_ends.get(&partition).copied()) else { continue };
            // Once retention has deleted the copied records, their end is only known to be below the log start.
            let lowest = self.promoted_ends.entry(partition.clone()).or_insert(copied);
            let promoted_end = copied.min(offsets.end).min(*lowest);
            *lowest = promoted_end;
            leaders.remove(&partition);
            let count = counts.entry(partition.0).or_default();
            *count = count.saturating_add(offsets.end - promoted_end);
        }
        let uncounted = HashSet::<&String>::from_iter(leaders.keys().map(|(topic, _)| topic));
        for (name, _) in
            topics.iter().filter(|(name, local)| !local.mirrored.is_read_only() && !uncounted.contains(name))
        {
            self.findings.entry(name.clone()).or_default().late_records_at = Some(began);
        }
        for (topic, offsets) in counts {
            let findings = self.findings.entry(topic.clone()).or_default();
            if std::mem::replace(&mut findings.late_records, offsets) == 0 && offsets > 0 {
                warn!(
                    name = self.link.config.name,
                    topic,
                    offsets,
                    "the source of a promoted topic has records that were not copied; move its producers to this cluster"
                );
            }
        }
    }
}
