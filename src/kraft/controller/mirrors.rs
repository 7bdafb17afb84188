//! The rules for mirrored topics.
//!
//! Invariants:
//! * a topic becomes mirrored only at its creation, and a promotion is final. So copied records never follow those of producers;
//! * its partitions begin with a leader epoch above those of the source. Clients ignore a leader whose epoch is lower than one that they
//!   have seen;
//! * while a topic belongs to a mirror, all registered brokers support mirrors.

use super::TopicError;
use crate::config::{MirrorState, Mirrored};
use crate::metadata::{Broker, ClusterImage, MIRRORS};
use crate::types::TopicId;
use std::collections::BTreeMap;

type Configs = BTreeMap<String, String>;

/// The settings that identify a mirrored topic.
const FIXED: [&str; 3] = [Mirrored::NAME, Mirrored::SOURCE_ID, Mirrored::FIRST_EPOCH];

/// Checks that a new topic has none of the settings that only a mirror may choose.
pub(super) fn check_not_mirrored<'a>(mut names: impl Iterator<Item = &'a String>) -> Result<(), TopicError> {
    let text =
        "Only a mirror can create a topic with mirror.* settings. Add a section [mirror.NAME] to the configuration.";
    let is_mirrored = names.any(|name| Mirrored::SETTINGS.contains(&name.as_str()));
    if is_mirrored { Err(TopicError::InvalidConfig(text.into())) } else { Ok(()) }
}

/// Checks the settings of a new topic.
pub(super) fn check_creation(image: &ClusterImage, topic: &str, configs: &Configs) -> Result<(), TopicError> {
    if !FIXED.iter().all(|name| configs.contains_key(*name)) {
        return check_not_mirrored(configs.keys());
    }
    if !image.mirror(&configs[Mirrored::NAME]).creatable()(topic) {
        return Err(TopicError::InvalidConfig("Cannot mirror the topic after the promotion.".into()));
    }
    match image.brokers.values().find(|broker| !broker.supports(MIRRORS.name, 1)) {
        Some(Broker { id, .. }) => Err(TopicError::InvalidConfig(format!(
            "Cannot mirror the topic: broker {id} is Apache Kafka or an older Klamm. Replace or unregister the broker first."
        ))),
        None => Ok(()),
    }
}

/// The id that a new topic asks for, unless it is in use or reserved.
pub(super) fn requested_id(image: &ClusterImage, configs: &Configs) -> Option<TopicId> {
    configs.get(Mirrored::KEEPS_ID).filter(|value| *value == "true")?;
    let id: TopicId = configs.get(Mirrored::SOURCE_ID)?.parse().ok()?;
    let is_reserved = id.0.as_u64_pair().0 == 0;
    (!is_reserved && image.topic_by_id(id).is_none()).then_some(id)
}

/// Checks whether a client may add partitions. One that the source lacks would leave the lag unknown, and so block offsets and promotion.
pub(super) fn check_new_partitions(configs: &Configs) -> Result<(), TopicError> {
    match Mirrored::from_configs(configs).filter(Mirrored::is_read_only) {
        Some(Mirrored { mirror, .. }) => Err(TopicError::PolicyViolation(format!(
            "The topic is a read-only copy of another cluster's. Add the partitions there, or run `klamm mirror promote {mirror}`."
        ))),
        None => Ok(()),
    }
}

/// The settings that stay when a request replaces all: those that DescribeConfigs omits, and the limits that an archive got from its mirror.
pub(super) fn lasting_settings(configs: &Configs) -> Configs {
    let is_archive =
        Mirrored::from_configs(configs).is_some_and(|mirrored| mirrored.is_read_only() && mirrored.keeps_records);
    let mut lasting = configs.clone();
    lasting.retain(|name, _| {
        Mirrored::SETTINGS.contains(&name.as_str()) || (is_archive && name.starts_with("retention."))
    });
    lasting
}

/// Checks a change of a topic's settings.
pub(super) fn check_change(before: &Configs, after: &Configs) -> Result<(), TopicError> {
    let state = |configs| Mirrored::from_configs(configs).map(|mirrored| mirrored.state);
    let refusal = match state(before) {
        None | Some(MirrorState::Promoted) if !has_settings(after) => return Ok(()),
        None => "An existing topic cannot become a mirrored one. Delete it, and let the mirror create it.",
        Some(_) if FIXED.iter().any(|name| before.get(*name) != after.get(*name)) => {
            "The source of a mirrored topic cannot change. To write to the topic, run `klamm mirror promote`."
        }
        Some(MirrorState::Promoted) if state(after) != Some(MirrorState::Promoted) => {
            "The topic was promoted, which cannot be undone."
        }
        Some(_) => return Ok(()),
    };
    Err(TopicError::InvalidConfig(refusal.into()))
}

/// Checks whether a broker may register. One without mirrors would accept records for their topics.
pub(super) fn check_broker(image: &ClusterImage, broker: &Broker) -> Result<(), String> {
    if broker.supports(MIRRORS.name, 1) {
        return Ok(());
    }
    image.check_no_mirrors().map_err(|reason| format!("Unable to register a broker without mirrors: {reason}."))
}

fn has_settings(configs: &Configs) -> bool {
    Mirrored::SETTINGS.iter().any(|name| configs.contains_key(*name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(state: &str) -> Configs {
        let fixed = FIXED.map(|name| (name.to_owned(), "1".to_owned()));
        fixed.into_iter().chain([(Mirrored::STATE.to_owned(), state.to_owned())]).collect()
    }

    #[test]
    fn only_an_archive_keeps_its_retention_when_all_settings_are_replaced() {
        for (state, keeps_records, stays) in
            [("copying", "true", true), ("copying", "false", false), ("promoted", "true", false)]
        {
            let mut configs = configs(state);
            configs.insert(Mirrored::KEEPS_RECORDS.into(), keeps_records.into());
            configs.insert("retention.ms".into(), "-1".into());
            assert_eq!(lasting_settings(&configs).contains_key("retention.ms"), stays, "{configs:?}");
        }
    }

    #[test]
    fn only_a_promotion_makes_a_topic_writable_and_nothing_reverts_it() {
        let ordinary = Configs::new();
        for (before, after, is_allowed) in [
            (&configs("copying"), &configs("stopped"), true),
            (&configs("stopped"), &configs("promoted"), true),
            (&configs("promoted"), &ordinary, true),
            (&configs("copying"), &ordinary, false),
            (&configs("promoted"), &configs("stopped"), false),
            (&ordinary, &configs("copying"), false),
        ] {
            assert_eq!(check_change(before, after).is_ok(), is_allowed, "{before:?} to {after:?}");
        }
    }
}
