//! A topic's settings as data: validation, DescribeConfigs and `docs/reference/configuration.md` follow this table.
//!
//! Invariants:
//! * names, allowed values and the broker settings behind them are those of Apache Kafka 4.4 (`LogConfig`,
//!   `ServerTopicConfigSynonyms`);
//! * each setting of the log has a broker setting of the same type, whose value is its default.

use super::broker_table::inherited;
use super::rows::rows;
use super::setting::Setting;
use std::sync::LazyLock;

/// The setting that makes a topic a dead-letter topic (KIP-1191).
pub(crate) const TAKES_DEAD_LETTERS: &str = "errors.deadletterqueue.group.enable";

/// The settings that take effect, each with the broker's.
const SERVED: &[(&str, &str)] = &[
    ("cleanup.policy", "log.cleanup.policy"),
    ("compression.gzip.level", "compression.gzip.level"),
    ("compression.lz4.level", "compression.lz4.level"),
    ("compression.type", "compression.type"),
    ("compression.zstd.level", "compression.zstd.level"),
    ("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    ("file.delete.delay.ms", "log.segment.delete.delay.ms"),
    ("flush.messages", "log.flush.interval.messages"),
    ("flush.ms", "log.flush.interval.ms"),
    ("index.interval.bytes", "log.index.interval.bytes"),
    ("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    ("max.decompressed.message.bytes", "max.decompressed.message.bytes"),
    ("max.message.bytes", "message.max.bytes"),
    ("message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms"),
    ("message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms"),
    ("message.timestamp.type", "log.message.timestamp.type"),
    ("min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio"),
    ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
    ("min.insync.replicas", "min.insync.replicas"),
    ("retention.bytes", "log.retention.bytes"),
    ("retention.ms", "log.retention.ms"),
    ("segment.bytes", "log.segment.bytes"),
    ("segment.index.bytes", "log.index.size.max.bytes"),
    ("segment.jitter.ms", "log.roll.jitter.ms"),
    ("segment.ms", "log.roll.ms"),
];

/// All settings of a topic, sorted by name.
pub static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let served = SERVED.iter().map(|(name, broker_name)| {
        let setting = inherited(name, broker_name);
        match *name {
            "flush.ms" => setting.at_least(0),
            "retention.ms" => setting.at_least(-1),
            _ => setting,
        }
    });
    let mut all: Vec<Setting> = served.chain(rows("topic")).collect();
    all.sort_by_key(|setting| setting.name);
    all
});

/// The setting with this name.
pub(crate) fn find(name: &str) -> Option<&'static Setting> {
    SETTINGS.binary_search_by(|setting| setting.name.cmp(name)).ok().map(|index| &SETTINGS[index])
}
