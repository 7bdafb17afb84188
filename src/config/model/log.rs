//! The settings of one partition's log: the topic's configuration, with the broker's as defaults.
//!
//! Names, defaults and meanings are Kafka's (`org.apache.kafka.common.config.TopicConfig`).

use super::contract::Contract;
use super::mirrored::Mirrored;
use super::throttles::Throttled;
use super::tier::{Threshold, Tiering};
use crate::sources::settings::Settings;
use crate::tables::setting::InvalidConfig;
use crate::tables::topic_table;
use crate::tables::value::Value;
use crate::types::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, TargetCompression, TimestampType};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The default of `max.decompressed.message.bytes`, the largest array of Java.
const RECORD_BYTES_UNLIMITED: u32 = 2_147_483_639;

/// Kafka's default for the segments of the coordinators' topics, which is stored when they are created.
const COORDINATOR_SEGMENT_BYTES: &str = "104857600";
/// A start reads the whole active segment of each of their partitions, because only closed segments are cleaned.
const COORDINATOR_ROLL_BYTES: u32 = 2 << 20;

/// How a log is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// `min.cleanable.dirty.ratio`, in millionths.
    pub dirty_millionths_min: u32,
    /// `min.compaction.lag.ms`: younger records are not compacted.
    pub lag_min: Duration,
    /// `max.compaction.lag.ms`, but at least `lag_min`: older records are compacted regardless of the ratio. `None`: no limit.
    pub lag_max: Option<Duration>,
    /// `delete.retention.ms`: how long tombstones are kept after their first cleaning.
    pub tombstone_retention: Duration,
}

/// The configuration of a partition's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `segment.bytes`: a segment is rolled before it grows beyond this many bytes.
    pub segment_bytes: u32,
    /// A smaller size for that, which does not limit a batch.
    pub early_roll_bytes: Option<u32>,
    /// `segment.ms`: a segment that is not empty is rolled at this age. For a compacted log at most `max.compaction.lag.ms`
    /// (KIP-354).
    pub segment_age_max: Duration,
    /// `segment.jitter.ms`: the largest random reduction of `segment_age_max`, chosen for each segment.
    pub segment_jitter_max: Duration,
    /// `segment.index.bytes`: a segment is rolled when its offset index reaches this size.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`: the approximate distance between index entries in the log.
    pub index_interval_bytes: u32,
    /// Whether `cleanup.policy` contains `delete`: retention and DeleteRecords may delete records that no newer record with the
    /// same key replaces.
    pub deletes: bool,
    /// `retention.ms`: closed segments are deleted when their newest record is older. `None`: no limit.
    pub retention: Option<Duration>,
    /// `retention.bytes`: the oldest segments are deleted as long as the rest of the log has at least this size.
    pub retention_bytes: Option<u64>,
    /// How the log is compacted. `None`: `cleanup.policy` does not contain `compact`.
    pub compaction: Option<Compaction>,
    /// `file.delete.delay.ms`: the time between renaming a file to `.deleted` and removing it.
    pub file_delete_delay: Duration,
    /// `max.message.bytes`: the largest batch that a producer may send, in bytes.
    pub message_bytes_max: u32,
    /// `max.decompressed.message.bytes`, if it is set.
    pub record_bytes_max: Option<u32>,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far in the past a record's timestamp may be.
    pub timestamp_before_max: Duration,
    /// `message.timestamp.after.max.ms`: how far in the future a record's timestamp may be.
    pub timestamp_after_max: Duration,
    /// `compression.type` with its level: batches are recompressed to it. `None` (`producer`): batches stay as they are.
    pub compression: Option<TargetCompression>,
    /// `min.insync.replicas`: with fewer replicas in the ISR, writes with `acks=all` are rejected.
    pub insync_replicas_min: u32,
    /// `flush.messages`: fewer than this many acknowledged or readable records may be missing on disk. At least 1.
    pub flush_records: u64,
    /// `flush.ms`: the age by which records are flushed. `None`: no limit.
    pub flush_age_max: Option<Duration>,
    /// `leader.replication.throttled.replicas`: the partitions that this broker sends to followers at a limited rate.
    pub throttled_as_leader: Throttled,
    /// `follower.replication.throttled.replicas`: the partitions that this broker fetches from leaders at a limited rate.
    pub throttled_as_follower: Throttled,
    /// The mirror that has created the topic.
    pub mirrored: Option<Arc<Mirrored>>,
    /// The rules for keys and values.
    pub contract: Option<Contract>,
    /// `remote.storage.enable`, `remote.log.copy.disable` and `remote.log.delete.on.disable`.
    pub tiering: Tiering,
    /// `local.retention.ms` and `local.retention.bytes`: when a segment that the bucket has leaves the disk.
    pub local_retention: Threshold,
    /// `remote.copy.lag.ms` and `remote.copy.lag.bytes`: when a closed segment is uploaded before that.
    pub upload_lag: Threshold,
}

/// The largest number of milliseconds, which means "never" in Kafka.
pub(crate) const NEVER: Duration = Duration::from_millis(i64::MAX as u64);

impl Default for LogConfig {
    fn default() -> Self {
        LogConfig::from_settings(&Settings::default()).expect("the defaults are within their bounds")
    }
}

impl LogConfig {
    /// The configuration of a topic without overrides.
    pub(crate) fn from_settings(settings: &Settings) -> Result<LogConfig, InvalidConfig> {
        LogConfig::from_layers(&Layers { overrides: &BTreeMap::new(), broker: settings })
    }

    /// Adds the state of a mirrored topic with these overrides.
    #[must_use]
    pub fn with_mirror(mut self, overrides: &BTreeMap<String, String>) -> LogConfig {
        self.mirrored = Mirrored::from_configs(overrides).map(Arc::new);
        if self.mirrored.as_ref().is_some_and(|mirrored| !mirrored.has_own_retention()) {
            self.retention = None;
            self.retention_bytes = None;
        }
        self
    }

    /// Keeps the log small if the topic is a coordinator's, unless the user has chosen its segment size.
    #[must_use]
    pub fn with_topic(mut self, name: &str, overrides: &BTreeMap<String, String>) -> LogConfig {
        let is_default = overrides.get("segment.bytes").is_none_or(|bytes| bytes == COORDINATOR_SEGMENT_BYTES);
        if is_default && [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC].contains(&name) {
            self.early_roll_bytes = Some(COORDINATOR_ROLL_BYTES);
        }
        self
    }

    /// Whether DeleteRecords may advance the log start, unless the topic is internal.
    pub fn allows_trim(&self) -> bool {
        self.deletes && !self.mirrored.as_deref().is_some_and(Mirrored::follows_log_start)
    }

    /// Whether only a mirror may append to the log.
    pub fn is_read_only(&self) -> bool {
        self.mirrored.as_deref().is_some_and(Mirrored::is_read_only)
    }

    pub(crate) fn from_layers(layers: &Layers<'_>) -> Result<LogConfig, InvalidConfig> {
        // An empty policy neither deletes nor compacts: all records stay.
        let Value::List(policies) = layers.value("cleanup.policy")? else { panic!("cleanup.policy is a list") };
        let has = |policy: &str| policies.iter().any(|p| p == policy);
        let deletes = has("delete");
        let limit = |name| Ok(u64::try_from(layers.number(name)?).ok().filter(|_| deletes));
        let tiering = Tiering::from_configs(layers.overrides);
        // The default policy can change later. A tombstone must not vanish while the bucket has the record that it deletes.
        let compaction = if has("compact") && !tiering.is_enabled() { Some(layers.compaction()?) } else { None };
        let segment_age_max = layers.duration("segment.ms")?;
        let lag_max = compaction.and_then(|compaction| compaction.lag_max);
        Ok(LogConfig {
            segment_bytes: match layers
                .overrides
                .get("internal.segment.bytes")
                .and_then(|text| text.trim().parse().ok())
            {
                Some(bytes) => bytes,
                None => layers.count("segment.bytes")?,
            },
            early_roll_bytes: None,
            segment_age_max: lag_max.map_or(segment_age_max, |lag_max| lag_max.min(segment_age_max)),
            segment_jitter_max: layers.duration("segment.jitter.ms")?,
            segment_index_bytes: layers.count("segment.index.bytes")?,
            index_interval_bytes: layers.count("index.interval.bytes")?,
            deletes,
            retention: limit("retention.ms")?.map(Duration::from_millis),
            retention_bytes: limit("retention.bytes")?,
            compaction,
            file_delete_delay: layers.duration("file.delete.delay.ms")?,
            message_bytes_max: layers.count("max.message.bytes")?,
            record_bytes_max: Some(layers.count("max.decompressed.message.bytes")?)
                .filter(|bytes| *bytes < RECORD_BYTES_UNLIMITED),
            timestamp_type: match layers.value("message.timestamp.type")? {
                Value::String(text) if text == "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            timestamp_before_max: layers.duration("message.timestamp.before.max.ms")?,
            timestamp_after_max: layers.duration("message.timestamp.after.max.ms")?,
            compression: layers.compression()?,
            insync_replicas_min: layers.count("min.insync.replicas")?,
            flush_records: u64::try_from(layers.number("flush.messages")?).expect("bounded by the table"),
            flush_age_max: Some(layers.duration("flush.ms")?).filter(|age| *age < NEVER),
            throttled_as_leader: Throttled::Nothing,
            throttled_as_follower: Throttled::Nothing,
            mirrored: None,
            contract: Contract::from_configs(layers.overrides),
            tiering,
            local_retention: layers.threshold("local.retention.ms", "local.retention.bytes")?,
            upload_lag: layers.threshold("remote.copy.lag.ms", "remote.copy.lag.bytes")?,
        })
    }
}

/// A topic's overrides on top of the broker's settings.
pub(crate) struct Layers<'a> {
    pub(crate) overrides: &'a BTreeMap<String, String>,
    pub(crate) broker: &'a Settings,
}

impl Layers<'_> {
    pub(crate) fn value(&self, name: &'static str) -> Result<Value, InvalidConfig> {
        let setting = topic_table::find(name).expect("the name is in the table");
        let broker_name = setting.broker_name.expect("a topic's setting names the broker's");
        let inherited = || self.broker.effective_string(broker_name).expect("each has a default");
        let text = self.overrides.get(name).cloned().unwrap_or_else(inherited);
        setting.parse(&text)
    }

    pub(crate) fn number(&self, name: &'static str) -> Result<i64, InvalidConfig> {
        match self.value(name)? {
            Value::Number(number) => Ok(number),
            other => panic!("{name} is not a number but {other:?}"),
        }
    }

    fn count(&self, name: &'static str) -> Result<u32, InvalidConfig> {
        Ok(u32::try_from(self.number(name)?).expect("bounded by the table"))
    }

    fn threshold(&self, age: &'static str, bytes: &'static str) -> Result<Threshold, InvalidConfig> {
        let limit = |name| Ok(u64::try_from(self.number(name)?).ok());
        Ok(Threshold { age: limit(age)?.map(Duration::from_millis), bytes: limit(bytes)? })
    }

    fn compaction(&self) -> Result<Compaction, InvalidConfig> {
        let Value::Fraction(ratio) = self.value("min.cleanable.dirty.ratio")? else {
            panic!("the ratio is a fraction")
        };
        let lag_min = self.duration("min.compaction.lag.ms")?;
        let lag_max = Some(self.duration("max.compaction.lag.ms")?).filter(|lag| *lag < NEVER);
        Ok(Compaction {
            dirty_millionths_min: (ratio * 1e6) as u32,
            lag_min,
            lag_max: lag_max.map(|lag_max| lag_max.max(lag_min)),
            tombstone_retention: self.duration("delete.retention.ms")?,
        })
    }

    fn compression(&self) -> Result<Option<TargetCompression>, InvalidConfig> {
        let level = |name| Ok(i32::try_from(self.number(name)?).expect("bounded by the table"));
        let Value::String(name) = self.value("compression.type")? else { panic!("compression.type is a text") };
        Ok(Some(match name.as_str() {
            "producer" => return Ok(None),
            "uncompressed" => TargetCompression::None,
            "gzip" => TargetCompression::Gzip { level: level("compression.gzip.level")? },
            "snappy" => TargetCompression::Snappy,
            "lz4" => TargetCompression::Lz4 { level: level("compression.lz4.level")? },
            "zstd" => TargetCompression::Zstd { level: level("compression.zstd.level")? },
            other => panic!("compression.type {other} is not in the table"),
        }))
    }

    fn duration(&self, name: &'static str) -> Result<Duration, InvalidConfig> {
        Ok(Duration::from_millis(u64::try_from(self.number(name)?).expect("bounded by the table")))
    }
}
