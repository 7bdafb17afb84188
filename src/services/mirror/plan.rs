//! Decides which settings a mirrored topic gets. These are pure functions.
//!
//! Kafka's protocol shows no earlier settings. If `delete.retention.ms` is lowered and raised again while the source is unreachable, the
//! copy can miss tombstones. Retention and compaction do not pause in the copy of a topic that another mirror has promoted with `--force`.

use super::source::{SourceImage, SourceTopic};
use crate::client::admin::{SettingChanges, TopicSetting};
use crate::config::{BrokerConfig, Contract, MirrorConfig, MirrorState, Mirrored, check_topic_configs, topic_entries};
use crate::types::TimestampMs;
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) type Configs = BTreeMap<String, String>;

/// How many elections the source can have in a partition before its leader epoch reaches the mirror's.
const EPOCH_DISTANCE: i32 = 1_000_000;
/// With a shorter `delete.retention.ms`, no consumer can rely on tombstones, and every failover would stop the topic.
pub(super) const TOMBSTONE_TIME_MIN: Duration = Duration::from_secs(5 * 60);
/// For how long a tiered copy, which has no compaction of its own, may be behind a compacted source.
pub(super) const UNCOMPACTED_UNSYNCED_MS_MAX: i64 = 300_000;

/// The prefixes of the settings that depend on a cluster's brokers and disks.
const OF_CLUSTER: [&str; 10] = [
    "message.format.version",
    "min.insync.replicas",
    "unclean.leader.election.enable",
    "leader.replication.throttled.",
    "follower.replication.throttled.",
    "flush.",
    "remote.",
    "local.retention.",
    "internal.",
    "mirror.",
];
/// The settings that decide which records a topic keeps. A copy always has its own, because defaults can differ between brokers.
pub(super) const LIMITS: [&str; 7] = [
    "cleanup.policy",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.ms",
];
/// The other settings whose defaults are copied, if they differ.
pub(super) const WITH_DEFAULTS: [&str; 9] = [
    "compression.type",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "segment.index.bytes",
    "segment.jitter.ms",
];
/// Before Kafka 4, it applies to each of the [`TIMESTAMP_LIMITS`] that is missing or unlimited (KIP-937).
const OLD_TIMESTAMP_LIMIT: &str = "message.timestamp.difference.max.ms";
const TIMESTAMP_LIMITS: [&str; 2] = ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms"];

/// The settings for the copy of a topic.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct WantedSettings {
    pub(super) configs: Configs,
    /// The names of those that Klamm does not accept.
    pub(super) skipped: Vec<String>,
    /// How far back a new copy begins. A compacted source is copied whole.
    pub(super) since: Option<Duration>,
    /// Whether the source's topic is compacted. The copy may exclude that setting.
    pub(super) is_source_compacted: bool,
}

/// The settings of a topic without overrides on this broker.
pub(super) fn defaults(broker: &BrokerConfig) -> Configs {
    let entries = topic_entries(&Configs::new(), broker).into_iter();
    entries.filter_map(|entry| Some((entry.name.to_owned(), entry.value?))).collect()
}

/// Chooses among the settings of the source's topic.
pub(super) fn wanted_settings(mirror: &MirrorConfig, source: &[TopicSetting], defaults: &Configs) -> WantedSettings {
    let source = with_current_names(source);
    let is_compacted =
        source.iter().any(|setting| setting.name == "cleanup.policy" && setting.value.contains("compact"));
    let mut wanted = WantedSettings {
        since: mirror.since.filter(|_| !is_compacted),
        is_source_compacted: is_compacted,
        ..WantedSettings::default()
    };
    for TopicSetting { name, value, is_override } in source.iter().filter(|setting| is_copied(mirror, &setting.name)) {
        let differs = WITH_DEFAULTS.contains(&name.as_str()) && defaults.get(name) != Some(value);
        if *is_override || differs || LIMITS.contains(&name.as_str()) {
            let mut single = Configs::from([(name.clone(), value.clone())]);
            match check_topic_configs(&single) {
                Ok(()) => wanted.configs.append(&mut single),
                Err(_) => wanted.skipped.push(name.clone()),
            }
        }
    }
    // A part of a contract, such as one without its strategy for names, could refuse good records.
    if wanted.skipped.iter().any(|name| Contract::is_setting(name)) || Contract::check(&wanted.configs).is_err() {
        wanted
            .skipped
            .extend(wanted.configs.extract_if(.., |name, _| Contract::is_setting(name)).map(|(name, _)| name));
    }
    if let Some(least) = mirror.retention_ms {
        let at_source = source.iter().find(|setting| setting.name == "retention.ms");
        let at_source: i64 = at_source.and_then(|setting| setting.value.parse().ok()).unwrap_or(-1);
        let retention = if least < 0 || at_source < 0 { -1 } else { least.max(at_source) };
        wanted.configs.insert("retention.ms".into(), retention.to_string());
        wanted.configs.insert("retention.bytes".into(), "-1".into());
        wanted.configs.insert(Mirrored::KEEPS_RECORDS.into(), "true".into());
    }
    wanted
}

/// The changes that give an existing topic the `wanted` settings. They never shorten the retention of a topic that keeps its records:
/// this broker's section may be outdated.
pub(super) fn changes(
    mirror: &MirrorConfig,
    current: &Configs,
    wanted: &Configs,
    defaults: &Configs,
) -> SettingChanges {
    let removed = current.keys().filter(|name| is_copied(mirror, name) && !wanted.contains_key(*name));
    let set = wanted.iter().filter(|(name, value)| current.get(*name) != Some(value));
    let mut changes: SettingChanges = set.map(|(name, value)| (name.clone(), Some(value.clone()))).collect();
    changes.extend(removed.map(|name| (name.clone(), None)));
    if current.contains_key(Mirrored::KEEPS_RECORDS) {
        // −1 becomes the largest number.
        let limit = |name: &str, value: Option<&String>| {
            value.or(defaults.get(name))?.trim().parse().ok().map(i64::cast_unsigned)
        };
        changes.retain(|name, value| {
            !name.starts_with("retention.") || limit(name, value.as_ref()) > limit(name, current.get(name))
        });
    }
    changes
}

/// The settings that make a new topic a mirrored one.
pub(super) fn first_state(
    mirror: &MirrorConfig,
    source: &SourceImage,
    topic: &SourceTopic,
    now: TimestampMs,
) -> Configs {
    let highest_epoch = topic.partitions.values().map(|leader| leader.epoch.0).fold(0, i32::max);
    let settings = [
        (Mirrored::NAME, mirror.name.clone()),
        (Mirrored::STATE, MirrorState::Copying.name().into()),
        (Mirrored::SOURCE_ID, source.source_id(topic)),
        (Mirrored::FIRST_EPOCH, highest_epoch.saturating_add(EPOCH_DISTANCE).to_string()),
        (Mirrored::SYNCED_AT, now.0.to_string()),
    ];
    settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The setting with which a new topic begins this far back, or with all records.
pub(super) fn start(since: Option<Duration>, now: TimestampMs) -> (String, String) {
    let start = since.map_or(0, |since| now.0.saturating_sub(milliseconds(since)).max(0));
    (Mirrored::START.into(), start.to_string())
}

/// For how long the copy of a compacted topic may be behind without missing a tombstone.
pub(super) fn unsynced_ms_max(tombstone_retention: Duration) -> i64 {
    milliseconds(tombstone_retention.max(TOMBSTONE_TIME_MIN))
}

/// For how long a topic of the source keeps tombstones; `None` unless its copy is to be compacted.
pub(super) fn tombstone_retention(mirror: &MirrorConfig, source: &[TopicSetting]) -> Option<Duration> {
    let wanted = wanted_settings(mirror, source, &Configs::new()).configs;
    wanted.get("cleanup.policy").filter(|policy| policy.contains("compact"))?;
    wanted.get("delete.retention.ms")?.parse().ok().map(Duration::from_millis)
}

/// Replaces the [`OLD_TIMESTAMP_LIMIT`] by its successors.
fn with_current_names(source: &[TopicSetting]) -> Vec<TopicSetting> {
    let mut settings = source.to_vec();
    let Some(at) = settings.iter().position(|setting| setting.name == OLD_TIMESTAMP_LIMIT) else { return settings };
    let old = settings.remove(at);
    for name in TIMESTAMP_LIMITS {
        settings.retain(|setting| setting.name != name || setting.value.parse() != Ok(i64::MAX));
        if !settings.iter().any(|setting| setting.name == name) {
            settings.push(TopicSetting { name: name.into(), ..old.clone() });
        }
    }
    settings
}

fn is_copied(mirror: &MirrorConfig, setting: &str) -> bool {
    let lacks_schemas = Contract::is_setting(setting) && !mirror.selects_topic(SCHEMAS_TOPIC);
    let is_of_cluster = OF_CLUSTER.iter().any(|prefix| setting.starts_with(prefix));
    !lacks_schemas && !is_of_cluster && !mirror.excluded_settings.matches(setting)
}

pub(super) fn milliseconds(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(pairs: &[(&str, &str)]) -> Configs {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn wanted(mirror: &MirrorConfig, overrides: &[(&str, &str)], inherited: &[(&str, &str)]) -> WantedSettings {
        let settings = |pairs, is_override| {
            configs(pairs).into_iter().map(move |(name, value)| TopicSetting { name, value, is_override })
        };
        let source: Vec<_> = settings(overrides, true).chain(settings(inherited, false)).collect();
        wanted_settings(mirror, &source, &defaults(&BrokerConfig::default()))
    }

    #[test]
    fn overrides_and_limits_are_copied_but_not_the_settings_of_a_cluster() {
        let overrides = [("segment.ms", "60000"), ("min.insync.replicas", "2"), ("confluent.tier.enable", "true")];
        let inherited = [("retention.ms", "-1"), ("cleanup.policy", "delete"), ("segment.bytes", "104857600")];
        let wanted = wanted(&MirrorConfig::new("prod"), &overrides, &inherited);
        assert_eq!(
            wanted.configs,
            configs(&[("segment.ms", "60000"), ("retention.ms", "-1"), ("cleanup.policy", "delete"), inherited[2]])
        );
        assert_eq!(wanted.skipped, ["confluent.tier.enable"]);
    }

    #[test]
    fn the_retention_of_a_mirror_never_shortens_that_of_the_source() {
        let mirror = MirrorConfig { retention_ms: Some(500), ..MirrorConfig::new("prod") };
        for (at_source, here) in [("100", "500"), ("900", "900"), ("-1", "-1")] {
            assert_eq!(wanted(&mirror, &[], &[("retention.ms", at_source)]).configs["retention.ms"], here);
        }
    }

    #[test]
    fn another_section_can_only_lengthen_the_retention_of_an_archive() {
        let current = configs(&[("mirror.keep.records", "true"), ("retention.ms", "500"), ("retention.bytes", "-1")]);
        for (wanted, count) in [(&[][..], 0), (&[("retention.ms", "9")], 0), (&[("retention.ms", "-1")], 1)] {
            assert_eq!(
                changes(&MirrorConfig::new("prod"), &current, &configs(wanted), &configs(&[("retention.ms", "7")]))
                    .len(),
                count,
                "{wanted:?}"
            );
        }
        let to_default =
            changes(&MirrorConfig::new("prod"), &current, &Configs::new(), &configs(&[("retention.ms", "700")]));
        assert_eq!(to_default, [("retention.ms".into(), None)].into());
    }

    #[test]
    fn a_change_keeps_the_settings_that_are_not_copied() {
        let current = configs(&[("segment.ms", "1"), ("flush.messages", "1"), ("mirror.name", "prod")]);
        let changes =
            changes(&MirrorConfig::new("prod"), &current, &configs(&[("retention.ms", "2")]), &Configs::new());
        assert_eq!(changes, [("retention.ms".into(), Some("2".into())), ("segment.ms".into(), None)].into());
    }

    #[test]
    fn the_default_limits_for_timestamps_are_copied_from_every_release() {
        let [after, before] = TIMESTAMP_LIMITS;
        let unlimited = "9223372036854775807";
        let copied = |inherited: &[(&str, &str)]| wanted(&MirrorConfig::new("prod"), &[], inherited).configs;
        assert_eq!(copied(&[(after, "3600000"), (before, "5")]), configs(&[(before, "5")]));
        assert_eq!(copied(&[(OLD_TIMESTAMP_LIMIT, unlimited)]), configs(&[(after, unlimited)]));
        let both = [(OLD_TIMESTAMP_LIMIT, "7"), (after, "5"), (before, unlimited)];
        assert_eq!(copied(&both), configs(&[(after, "5"), (before, "7")]));
    }
}
