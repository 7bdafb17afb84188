//! The settings that apply to one share group: its own, within the broker's limits, or else the broker's.

use crate::BrokerConfig;
use crate::tables::first_offset::FirstOffset;
use crate::tables::group_table::text;
use crate::tables::topic_table::TAKES_DEAD_LETTERS;
use crate::types::TopicName;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The setting that names a group's dead-letter topic.
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const DELIVERY_TIME_HEADER: &str = "share.delivery.time.header";
const RECORD_ORDER: &str = "share.record.order";
const CREATES_TOPICS: &str = "errors.deadletterqueue.auto.create.topics.enable";
const TOPIC_PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";

type Configs = BTreeMap<String, String>;

/// The settings of a share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareGroupSettings {
    /// `share.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `share.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `share.record.lock.duration.ms`.
    pub lock_duration: Duration,
    /// `share.delivery.count.limit`.
    pub deliveries_max: i16,
    /// `share.partition.max.record.locks`.
    pub locks_max: i64,
    /// `share.auto.offset.reset`.
    pub first_offset: FirstOffset,
    /// Whether `share.isolation.level` is `read_committed`.
    pub reads_committed: bool,
    /// `share.renew.acknowledge.enable`.
    pub allows_renewal: bool,
    /// The delay before a record is delivered again; `None`: at once.
    pub backoff: Option<Backoff>,
    /// `None`: records that fail are dropped.
    pub dead_letters: Option<DeadLetterSettings>,
    /// Delays and order per key.
    pub selection: RecordSelection,
}

/// The delay before a record is delivered again (KIP-1395).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// `share.release.backoff.ms`.
    pub first: Duration,
    /// Whether it doubles with each delivery.
    pub is_exponential: bool,
    /// `share.release.backoff.max.ms`.
    pub max: Duration,
}

/// Where and how a share group writes dead letters (KIP-1191).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterSettings {
    /// `errors.deadletterqueue.topic.name`, which may be invalid.
    pub topic: Arc<str>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies_records: bool,
    /// `errors.deadletterqueue.failure.action`.
    pub on_failure: DeadLetterFailure,
}

/// What happens to a record whose dead letter cannot be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetterFailure {
    /// It stays unfinished, and the broker tries again.
    Hold,
    /// It is dropped.
    Archive,
}

/// The settings for which the broker must read keys or headers to decide when it delivers a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordSelection {
    /// `share.delivery.time.header`.
    pub time_header: Option<Arc<str>>,
    /// Whether `share.record.order` is `key`.
    pub orders_by_key: bool,
}

impl RecordSelection {
    /// The selection of a group with these settings.
    pub fn from_configs(own: &Configs) -> RecordSelection {
        let time_header = Some(text(own, DELIVERY_TIME_HEADER)).filter(|name| !name.is_empty()).map(Arc::from);
        RecordSelection { time_header, orders_by_key: text(own, RECORD_ORDER) == "key" }
    }

    /// The name of a setting that is in use; `None` if records are delivered as they come.
    pub fn setting(&self) -> Option<&'static str> {
        self.time_header.as_ref().map(|_| DELIVERY_TIME_HEADER).or(self.orders_by_key.then_some(RECORD_ORDER))
    }
}

impl Backoff {
    /// The delay after this many deliveries. `jitter` is between −1 and 1, and varies an exponential delay by up to 20 %.
    pub fn after(&self, deliveries: i16, jitter: f64) -> Duration {
        let factor =
            if self.is_exponential { 2f64.powi(i32::from(deliveries) - 1) * (1.0 + 0.2 * jitter) } else { 1.0 };
        Duration::try_from_secs_f64(self.first.as_secs_f64() * factor).map_or(self.max, |delay| delay.min(self.max))
    }
}

impl BrokerConfig {
    /// The settings of a share group that has chosen `own`.
    pub fn share_group(&self, own: Option<&Configs>) -> ShareGroupSettings {
        let none = Configs::new();
        let own = own.unwrap_or(&none);
        let broker_value = |name: &str| self.effective.number(name).unsigned_abs();
        let number = |name| self.chosen_number(own, name).unwrap_or_else(|| broker_value(&format!("group.{name}")));
        let is_true = |name| text(own, name).eq_ignore_ascii_case("true");
        let backoff = |is_exponential| {
            let time = |name| self.chosen_number(own, name).or_else(|| text(own, name).parse().ok());
            let time =
                |name| Duration::from_millis(time(name).unwrap_or(broker_value("group.share.max.release.backoff.ms")));
            Backoff {
                first: time("share.release.backoff.ms"),
                is_exponential,
                max: time("share.release.backoff.max.ms"),
            }
        };
        let dead_letters = |topic: &str| DeadLetterSettings {
            topic: topic.into(),
            copies_records: is_true("errors.deadletterqueue.copy.record.enable"),
            on_failure: match text(own, "errors.deadletterqueue.failure.action") {
                "archive" => DeadLetterFailure::Archive,
                _ => DeadLetterFailure::Hold,
            },
        };
        ShareGroupSettings {
            session_timeout: Duration::from_millis(number("share.session.timeout.ms")),
            heartbeat_interval: Duration::from_millis(number("share.heartbeat.interval.ms")),
            lock_duration: Duration::from_millis(number("share.record.lock.duration.ms")),
            deliveries_max: i16::try_from(number("share.delivery.count.limit")).unwrap_or(i16::MAX),
            locks_max: number("share.partition.max.record.locks").cast_signed(),
            first_offset: FirstOffset::parse(text(own, "share.auto.offset.reset")).unwrap_or(FirstOffset::Latest),
            reads_committed: text(own, "share.isolation.level") == "read_committed",
            allows_renewal: is_true("share.renew.acknowledge.enable"),
            backoff: match text(own, "share.release.backoff.mode") {
                "off" => None,
                mode => Some(backoff(mode == "exponential")),
            },
            dead_letters: Some(text(own, DEAD_LETTER_TOPIC)).filter(|topic| !topic.is_empty()).map(dead_letters),
            selection: RecordSelection::from_configs(own),
        }
    }

    /// Checks that share groups may write dead letters to a topic. `configs` are its settings; `None` if it does not exist.
    ///
    /// # Errors
    /// The reason, and what to do.
    pub fn check_dead_letter_topic(&self, name: &str, configs: Option<&Configs>) -> Result<(), String> {
        let refuse = |reason: String| Err(format!("Cannot write dead letters to {name}: {reason}"));
        let prefix = self.effective.string(TOPIC_PREFIX).unwrap_or_default().trim();
        if name.starts_with("__") {
            return refuse("names that start with __ are for internal topics.".into());
        }
        if let Err(error) = TopicName::new(name) {
            return refuse(error.to_string());
        }
        if !name.starts_with(prefix) {
            return refuse(format!("the name must start with '{prefix}' ({TOPIC_PREFIX})."));
        }
        match configs.map(|configs| configs.get(TAKES_DEAD_LETTERS)) {
            Some(Some(value)) if value.trim().eq_ignore_ascii_case("true") => Ok(()),
            Some(_) => refuse(format!("set {TAKES_DEAD_LETTERS}=true for the topic.")),
            None if self.effective.boolean(CREATES_TOPICS) => Ok(()),
            None => refuse(format!(
                "the topic does not exist. Create it with {TAKES_DEAD_LETTERS}=true, or set {CREATES_TOPICS}=true for the brokers."
            )),
        }
    }
}

impl DeadLetterSettings {
    /// The settings with which the broker creates a dead-letter topic.
    pub const TOPIC_CONFIGS: [(&str, &str); 2] =
        [(TAKES_DEAD_LETTERS, "true"), ("message.timestamp.type", "CreateTime")];
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(own: &[(&str, &str)]) -> ShareGroupSettings {
        let own = own.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        BrokerConfig::default().share_group(Some(&own))
    }

    #[test]
    fn stored_values_that_are_invalid_or_out_of_range_do_not_apply() {
        let defaults = settings(&[]);
        assert_eq!((defaults.lock_duration.as_secs(), defaults.deliveries_max, defaults.locks_max), (30, 5, 2000));
        assert_eq!(settings(&[("share.auto.offset.reset", "soon"), ("share.record.order", "")]), defaults);
        assert_eq!(settings(&[("share.delivery.count.limit", "25")]).deliveries_max, 10);
    }

    #[test]
    fn an_exponential_backoff_doubles_up_to_its_maximum() {
        let backoff = settings(&[("share.release.backoff.mode", "exponential")]).backoff.unwrap();
        let seconds = [1, 2, 3, 6, i16::MAX].map(|deliveries| backoff.after(deliveries, 0.0).as_secs());
        assert_eq!(seconds, [2, 4, 8, 60, 60]);
        assert_eq!(backoff.after(1, -1.0), Duration::from_millis(1600));
        let fixed = settings(&[("share.release.backoff.mode", "fixed"), ("share.release.backoff.ms", "70")]);
        assert_eq!(fixed.backoff.unwrap().after(4, 1.0), Duration::from_millis(70));
    }
}
