//! A topic that is written to: where its records go, and which ones it refuses.

use super::placement::{Fit, Placement};
use super::retention::{NO_TIMESTAMP, Retention, TimestampCheck};
use super::sample::{KeyPlaces, sample_keys};
use super::subjects::SubjectCheck;
use super::{Note, Objection, OverLimit, Place, Record, SubjectLookup};
use crate::client::admin::Admin;
use crate::client::{Error, record_bytes_max};
use crate::config::{Contract, LogConfig};
use crate::record::{BatchBuilder, Compression, HEADER_BYTES, Partitioner};
use crate::types::{Offset, TimestampMs};
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

/// What the user and the caller have decided about a write.
#[derive(Clone, Default)]
pub struct Options {
    /// The user's choice of a partitioner.
    pub partitioner: Option<Partitioner>,
    /// Whether the user has overridden all objections, with `--force` or a checkbox.
    pub is_forced: bool,
    /// The topic that a copy reads. The user must be allowed to read it.
    pub source: Option<String>,
    /// Whether the user may not read the target. The console must set this, because its router reaches other brokers as the inter-broker
    /// user.
    pub is_read_denied: bool,
    /// Whether the caller has just created the target. It then has no keys, and its leaders may not answer reads yet.
    pub is_new: bool,
    /// `None` if there is no registry, or if records without a schema need no check.
    pub subjects: Option<SubjectLookup>,
}

/// A topic that is written to.
#[derive(Clone)]
pub struct Target {
    admin: Admin,
    topic: Topic,
    source: Option<Topic>,
    options: Options,
    /// Decided at the first record that needs it.
    placement: Option<Placement>,
    /// Where the sample for the placement has found the target's keys.
    sampled: KeyPlaces,
    subjects: SubjectCheck,
    timestamps: TimestampCheck,
    notes: Vec<Note>,
}

/// What is known about the target or the source.
#[derive(Clone)]
struct Topic {
    name: String,
    partitions: usize,
    /// This and the following are unknown if the user may not see the settings.
    bytes_max: Option<usize>,
    is_compacted: Option<bool>,
    settings: BTreeMap<String, String>,
}

impl Target {
    /// Reads the partitions and the settings of a topic, and those of the source of a copy.
    ///
    /// # Errors
    /// A topic does not exist, the user may not describe it, or no broker responds.
    pub async fn look_up(admin: &Admin, topic: &str, now: TimestampMs, options: Options) -> Result<Target, Error> {
        let source = match &options.source {
            Some(source) => Some(Topic::look_up(admin, source).await?),
            None => None,
        };
        Ok(Target::new(admin, Topic::look_up(admin, topic).await?, source, now, options))
    }

    /// A topic whose partitions and settings the caller knows, because it is a broker.
    pub fn known(
        admin: &Admin,
        topic: &str,
        partitions: usize,
        config: &LogConfig,
        now: TimestampMs,
        options: Options,
    ) -> Target {
        let topic = Topic {
            name: topic.to_owned(),
            partitions,
            bytes_max: Some(config.message_bytes_max as usize),
            is_compacted: Some(config.compaction.is_some()),
            settings: BTreeMap::new(),
        };
        Target::new(admin, topic, None, now, options)
    }

    fn new(admin: &Admin, topic: Topic, source: Option<Topic>, now: TimestampMs, options: Options) -> Target {
        let source_retention = source.as_ref().map_or(Retention::Unknown, Topic::retention);
        Target {
            admin: admin.clone(),
            subjects: SubjectCheck::new(&topic.name, Contract::from_configs(&topic.settings), options.subjects.clone()),
            timestamps: TimestampCheck::new(&topic.name, topic.retention(), source_retention, now),
            topic,
            source,
            options,
            placement: None,
            sampled: KeyPlaces::new(),
            notes: Vec::new(),
        }
    }

    /// The objection that the name of a topic is enough for. A caller that creates the topic asks this first.
    ///
    /// # Errors
    /// [`Objection::SchemasTopic`], unless the write is forced.
    pub fn check_name(topic: &str, options: &Options) -> Result<(), Objection> {
        if topic == SCHEMAS_TOPIC && !options.is_forced { Err(Objection::SchemasTopic) } else { Ok(()) }
    }

    /// The name of the topic.
    pub fn name(&self) -> &str {
        &self.topic.name
    }

    /// The number of its partitions.
    pub fn partitions(&self) -> usize {
        self.topic.partitions
    }

    /// Its `max.message.bytes`, if the user may see that.
    pub fn bytes_max(&self) -> Option<usize> {
        self.topic.bytes_max
    }

    /// Whether its `cleanup.policy` has `compact`; `None` if the user may not see that.
    pub fn is_compacted(&self) -> Option<bool> {
        self.topic.is_compacted
    }

    /// Its contract, if the user may see that.
    pub fn contract(&self) -> Option<Contract> {
        Contract::from_configs(&self.topic.settings)
    }

    /// Checks a record, and returns its partition. `None` means that any partition with a leader will do.
    ///
    /// The first call for a record without a schema blocks for up to two seconds while it asks the registry.
    ///
    /// # Errors
    /// The record would do harm, and the write is not forced.
    pub async fn admit(&mut self, record: &Record<'_>) -> Result<Option<i32>, Objection> {
        Target::check_name(&self.topic.name, &self.options)?;
        self.check_timestamp(record.timestamp)?;
        if !self.options.is_forced {
            self.subjects.check(record, &mut self.notes)?;
        }
        let key = match (record.place, record.key) {
            (Place::Chosen(index), _) => return Ok(Some(index)),
            (Place::Origin(index), _) if self.has_partition(index) => return Ok(Some(index)),
            (Place::Source(index), None) => return Ok(self.place_keyless_copy(index)),
            (Place::ByKey | Place::Origin(_), None) => return Ok(None),
            (Place::ByKey | Place::Origin(_) | Place::Source(_), Some(key)) => key,
        };
        if self.placement.is_none() {
            // Boxed, because this future is large and every record would move it.
            self.placement = Some(Box::pin(self.choose_placement()).await);
        }
        let placement = self.placement.as_ref().expect("the placement was just chosen");
        if let Place::Source(index) = record.place
            && placement.keeps_partitions
            && self.has_partition(index)
        {
            return Ok(Some(index));
        }
        let index = placement.partitioner.partition_of(key, self.topic.partitions).0;
        if record.value.is_none()
            && self.is_compacted() == Some(true)
            && let Some(doubt) = placement.doubt.clone().or_else(|| self.find_elsewhere(key, index))
        {
            self.unless_forced(Objection::UnplacedTombstone(doubt))?;
        }
        Ok(Some(index))
    }

    /// Says so if the sample has seen a key outside of the partition that its partitioner gives it.
    fn find_elsewhere(&self, key: &[u8], index: i32) -> Option<String> {
        let other = self.sampled.get(key)?.iter().find(|found| **found != index)?;
        Some(format!("that key is in partition {other}, although the partitioner of most keys puts it in {index}"))
    }

    /// Checks a timestamp, as [`admit`](Target::admit) does. A copy that knows its oldest record asks this before its first write.
    ///
    /// # Errors
    /// [`Objection::ShorterRetention`], unless the write is forced.
    pub fn check_timestamp(&mut self, timestamp: i64) -> Result<(), Objection> {
        if !self.timestamps.is_suspect(timestamp) || self.topic.replaces_timestamps() {
            return Ok(());
        }
        self.timestamps.check(timestamp, &mut self.notes).or_else(|objection| self.unless_forced(objection))
    }

    /// Checks that the topic keeps a new record for this time, until it is due.
    ///
    /// # Errors
    /// [`Objection::ExpiresBeforeDelivery`], unless the write is forced.
    pub fn check_delay(&self, delay: Duration) -> Result<(), Objection> {
        match self.topic.retention() {
            Retention::For(kept) if kept < delay => {
                self.unless_forced(Objection::ExpiresBeforeDelivery { topic: self.topic.name.clone(), kept })
            }
            Retention::For(_) | Retention::Unlimited | Retention::Unknown => Ok(()),
        }
    }

    /// Predicts from the topic's settings whether a broker would refuse a record, and with it the others in its batch.
    ///
    /// # Errors
    /// The limit that the record breaks.
    pub fn check_limits(&self, record: &Record<'_>, codec: Compression, now: TimestampMs) -> Result<(), OverLimit> {
        if record.key.is_none() && self.is_compacted() == Some(true) {
            return Err(OverLimit::NoKey);
        }
        let age_ms = now.0.saturating_sub(record.timestamp);
        let setting = if age_ms < 0 { "message.timestamp.after.max.ms" } else { "message.timestamp.before.max.ms" };
        let is_checked = age_ms != 0 && record.timestamp != NO_TIMESTAMP && !self.topic.replaces_timestamps();
        if is_checked && self.topic.number(setting).is_some_and(|limit: u64| age_ms.unsigned_abs() > limit) {
            return Err(OverLimit::Timestamp(record.timestamp, setting));
        }
        let Some(bytes_max) = self.bytes_max() else { return Ok(()) };
        // No codec doubles the size of a record, so most need not be encoded for this.
        if 2 * (record_bytes_max(record.key, record.value, record.headers) + HEADER_BYTES) <= bytes_max {
            return Ok(());
        }
        let mut batch = BatchBuilder::new(Offset::ZERO).compression(codec);
        batch.append_with_raw_headers(TimestampMs(record.timestamp), record.key, record.value, record.headers);
        if batch.build().len() > bytes_max { Err(OverLimit::Size(bytes_max)) } else { Ok(()) }
    }

    /// The notes that were made since the last call. Cheap enough for each record.
    pub fn take_notes(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.notes)
    }

    fn unless_forced(&self, objection: Objection) -> Result<(), Objection> {
        if self.options.is_forced { Ok(()) } else { Err(objection) }
    }

    fn has_partition(&self, index: i32) -> bool {
        usize::try_from(index).is_ok_and(|index| index < self.topic.partitions)
    }

    /// Records without a key keep their order, unless that would leave the additional partitions of a wider copy empty.
    fn place_keyless_copy(&self, index: i32) -> Option<i32> {
        let is_wider = self.source.as_ref().is_some_and(|source| source.partitions < self.topic.partitions);
        index.checked_rem(i32::try_from(self.topic.partitions).ok()?).filter(|_| !is_wider)
    }

    async fn choose_placement(&mut self) -> Placement {
        let Topic { name, partitions, .. } = &self.topic;
        if let Some(chosen) = self.options.partitioner.or((*partitions == 1).then(Partitioner::default)) {
            return Placement::by(chosen);
        }
        let fit;
        (fit, self.sampled) = match self.options {
            Options { is_new: true, .. } => (Fit::Empty, KeyPlaces::new()),
            Options { is_read_denied: true, .. } => (Fit::Denied, KeyPlaces::new()),
            _ => sample_keys(&self.admin, name).await,
        };
        let (placement, note) = match &self.source {
            None => Placement::for_new_records(&fit),
            // An empty copy of equal size keeps the partitions, whatever has placed the keys there.
            Some(source) if source.partitions == *partitions && !matches!(fit, Fit::Known(_)) => {
                (Placement::KEPT, None)
            }
            Some(source) => {
                let (source_fit, in_source) = sample_keys(&self.admin, &source.name).await;
                // A few keys of an earlier copy can fit a partitioner by chance.
                let is_earlier_copy = self
                    .sampled
                    .iter()
                    .all(|(key, places)| in_source.get(key).is_some_and(|there| places.is_subset(there)));
                if source.partitions == *partitions && (is_earlier_copy || fit.common_with(&source_fit).is_some()) {
                    (Placement::KEPT, None)
                } else {
                    Placement::for_copies(&fit, &source_fit)
                }
            }
        };
        // Without compaction, the keys of many topics are only labels, which no partitioner places.
        let is_useful = fit != Fit::Unknown { closest: Partitioner::default() }
            || self.is_compacted() == Some(true)
            || self.source.is_some();
        self.notes.extend(note.filter(|_| is_useful));
        placement
    }
}

impl Topic {
    async fn look_up(admin: &Admin, name: &str) -> Result<Topic, Error> {
        let partitions = admin.router().leaders(&[name]).await?.len();
        let settings = admin.topic_settings(&[name]).await.ok().and_then(|mut found| found.remove(name)?.ok());
        let settings = settings.into_iter().flatten().map(|setting| (setting.name, setting.value)).collect();
        let topic = Topic { name: name.to_owned(), partitions, bytes_max: None, is_compacted: None, settings };
        Ok(Topic { bytes_max: topic.number("max.message.bytes"), is_compacted: topic.has_policy("compact"), ..topic })
    }

    fn number<T: FromStr>(&self, setting: &str) -> Option<T> {
        self.settings.get(setting)?.parse().ok()
    }

    fn has_policy(&self, policy: &str) -> Option<bool> {
        Some(self.settings.get("cleanup.policy")?.contains(policy))
    }

    fn replaces_timestamps(&self) -> bool {
        self.settings.get("message.timestamp.type").is_some_and(|kind| kind == "LogAppendTime")
    }

    fn retention(&self) -> Retention {
        match (self.has_policy("delete"), self.settings.get("retention.ms")) {
            (Some(true), Some(ms)) => {
                ms.parse().map(Duration::from_millis).map_or(Retention::Unlimited, Retention::For)
            }
            (Some(false), _) => Retention::Unlimited,
            (None, _) | (_, None) => Retention::Unknown,
        }
    }
}
