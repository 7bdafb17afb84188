//! Makes a broker of the restored logs: gives it new epochs, limits the offsets of groups, and writes its metadata log.

use super::error::Error;
use super::logs::{RestoredLog, append_own};
use super::source::Source;
use super::{Restore, Restored, RestoredTopic, State};
use crate::config::Mirrored;
use crate::coordinator::RestoredOffsets;
use crate::kraft::quorum::{Quorum, QuorumConfig};
use crate::metadata::records::{ConfigRecord, resource_type};
use crate::metadata::{ClusterImage, Topic};
use crate::remote::{self, Backup};
use crate::runtime::{Clock, Disk};
use crate::storage::{Bound, DataDirectory, Minimum};
use crate::tier::portable;
use crate::types::{
    BrokerId, LeaderEpoch, METADATA_FOLDER, OFFSETS_TOPIC, PartitionIndex, TimestampMs, TopicId, TopicPartition,
};
use std::collections::BTreeMap;
use std::time::SystemTime;

/// More elections than the lost cluster can have held after its last upload. Up to as many are added at random, to tell restores apart.
const EPOCH_GAP: i32 = 100_000;
const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

type Logs = BTreeMap<TopicPartition, RestoredLog>;

impl Restore<'_> {
    pub(super) fn finish(&self, directory: DataDirectory, source: Source, logs: &Logs) -> Result<Restored, Error> {
        let Source { image, backup, mut notes, .. } = source;
        let clock = Clock::system();
        let gap = EPOCH_GAP + (TopicId::random().0.as_u128() % EPOCH_GAP as u128) as i32;
        // Partitions of the transaction coordinator have no manifest, and markers must not fence their new epochs.
        let coordinators =
            logs.values().flat_map(|restored| restored.log.producers()).map(|producer| producer.coordinator_epoch);
        let unknown_epoch =
            logs.values().map(|restored| restored.plan.manifest.leader_epoch.0).chain(coordinators).max().unwrap_or(0);
        let epoch_of = |topic: &Topic, partition| {
            let known = logs
                .get(&TopicPartition { topic: topic.name.clone(), partition })
                .map(|restored| restored.plan.manifest.leader_epoch.0);
            let first = Mirrored::from_configs(&topic.configs).map_or(0, |mirrored| mirrored.first_epoch.0);
            LeaderEpoch(known.filter(|epoch| *epoch >= 0).unwrap_or(unknown_epoch).max(first).saturating_add(gap))
        };
        let directory_id = directory.directory_id().expect("it was just formatted").0;
        let mut image = portable::on_one_node(&image, (self.node_id, directory_id), epoch_of);
        notes.extend(adjust_settings(&mut image));
        let cut_off: i64 =
            logs.values().filter(|one| !one.plan.name.topic.is_internal()).map(|one| one.plan.cut_off).sum();
        notes.extend((cut_off > 0).then(|| format!("{cut_off} offsets after the last consistent cut are left out, so that transactions are whole. --newest has \
                 them, and `klamm tier claim --force` sets them aside")));
        image
            .apply(clock.now(), &image.skip_and_fence_producer_ids(BrokerId(-1), 2, clock.now()))
            .expect("the ids rise");
        notes.extend(logs.values().filter(|_| self.state == State::Current).flat_map(RestoredLog::notes));
        notes.extend(
            (!image.acls.is_empty())
                .then(|| "its ACLs apply only if the configuration has authorizer.class.name".into()),
        );
        notes.extend(self.limit_offsets(&image, logs, &clock)?);
        let config = QuorumConfig {
            node_id: self.node_id,
            cluster_id: image.cluster_id.clone(),
            directory_id,
            disk: Disk::system(),
        };
        Quorum::create(&self.path.join(METADATA_FOLDER), &config, &image, image.position.epoch)?;
        let all: Vec<_> = logs.values().collect();
        let topics = all
            .chunk_by(|one, next| one.plan.manifest.topic_id == next.plan.manifest.topic_id)
            .map(|logs| summarize(logs, backup.as_ref()))
            .collect();
        directory.mark_restored(SystemTime::now())?;
        directory.close(&all.iter().map(|restored| restored.log.clone()).collect::<Vec<_>>())?;
        Ok(Restored { topics, losses: Vec::new(), notes })
    }

    /// Commits the end of the log for groups that are ahead of it, so that they skip no new record. Returns a note if there are any.
    fn limit_offsets(&self, image: &ClusterImage, logs: &Logs, clock: &Clock) -> Result<Option<String>, Error> {
        let Some(topic) = image.topic(OFFSETS_TOPIC) else { return Ok(None) };
        let end_of = |name: &TopicPartition| logs.get(name).map(|restored| restored.log.positions().log_end.offset);
        let mut count = 0;
        for (partition, metadata) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            let log = &logs[&TopicPartition { topic: topic.name.clone(), partition }].log;
            let mut offsets = RestoredOffsets::default();
            let mut from = log.log_start();
            while let Some(slice) = log.read(from, 4 << 20, Bound::LogEnd, Minimum::OneBatch)?.slice {
                let mut bytes = Vec::new();
                slice.read_into(&mut bytes).map_err(|error| Error::Directory(self.path.to_owned(), error))?;
                for batch in remote::batches(&bytes) {
                    let applied = batch.and_then(|batch| offsets.apply(&batch).map(|()| batch.info().next_offset()));
                    from =
                        applied.map_err(|error| remote::Error::damaged(&log.topic_partition().to_string(), error))?;
                }
            }
            for batch in offsets.corrections(end_of, clock.now()) {
                append_own(log, batch, metadata.leader_epoch, clock)?;
                count += 1;
            }
        }
        Ok((count > 0).then(|| {
            format!("{count} offsets of groups were ahead of the restored records, and are at their ends now")
        }))
    }
}

/// Lowers `min.insync.replicas`, which would keep the broker from growing. Returns notes on the settings.
fn adjust_settings(image: &mut ClusterImage) -> Vec<String> {
    let mut commands = Vec::new();
    if let Some(value) = image.default_broker_configs.remove(MIN_INSYNC_REPLICAS).filter(|value| value != "1") {
        commands.push(format!("klamm config set broker '' {MIN_INSYNC_REPLICAS}={value}"));
        // Without it, the settings of a joining node could imply 2.
        image.default_broker_configs.insert(MIN_INSYNC_REPLICAS.into(), "1".into());
    }
    for topic in image.clone().topics() {
        let Some(value) = topic.configs.get(MIN_INSYNC_REPLICAS).filter(|value| *value != "1") else { continue };
        commands.push(format!("klamm config set topic {} {MIN_INSYNC_REPLICAS}={value}", topic.name));
        let resource_name = topic.name.to_string();
        let removal = ConfigRecord {
            resource_type: resource_type::TOPIC,
            resource_name,
            name: MIN_INSYNC_REPLICAS.into(),
            value: None,
        };
        image.apply(TimestampMs(0), &[removal.into()]).expect("the topic exists");
    }
    let defaults = image
        .default_broker_configs
        .iter()
        .filter(|(name, _)| name.starts_with("log.") || name.starts_with("offsets."));
    let defaults = defaults.map(|(name, value)| {
        format!("{name}={value} is a setting of the cluster, and overrides the configuration file")
    });
    defaults
        .chain(
            commands
                .into_iter()
                .map(|command| format!("when all partitions have their replicas again, run: {command}")),
        )
        .collect()
}

fn summarize(logs: &[&RestoredLog], backup: Option<&Backup>) -> RestoredTopic {
    let complete_at = |restored: &&RestoredLog| {
        let of_all = backup
            .filter(|backup| restored.plan.manifest.generation == backup.generation && !restored.plan.has_more)
            .and_then(|backup| backup.complete_at);
        restored.plan.manifest.complete_at.max(of_all).filter(|_| restored.plan.is_whole)
    };
    RestoredTopic {
        name: logs[0].log.topic_partition().topic.clone(),
        partitions: logs.len(),
        offsets: logs
            .iter()
            .map(|restored| restored.log.positions().log_end.offset.0 - restored.log.log_start().0)
            .sum(),
        local_bytes: logs.iter().map(|restored| restored.log.size_bytes()).sum(),
        newest: logs.iter().filter_map(|restored| restored.plan.manifest.max_timestamp()).max(),
        complete_at: logs.iter().map(complete_at).min().flatten(),
    }
}
