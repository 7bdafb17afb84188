//! A group's settings as data: those of the consumer protocol, of share groups, and of streams groups.
//!
//! Invariants:
//! * names, types, allowed values and messages are those of `GroupConfig` in Apache Kafka 4.4, except for the settings that it lacks;
//! * the broker limits the values of a group. If a stored value is outside the limits, the nearest allowed one applies.

use super::broker_table::{self, inherited};
use super::rows::rows;
use super::setting::Setting;
use super::value::Value;
use crate::{BrokerConfig, ConsumerTimes};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

const ASSIGNMENT_INTERVAL: &str = "consumer.assignment.interval.ms";
const HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";
const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
const STANDBY_REPLICAS: &str = "streams.num.standby.replicas";
const TASK_OFFSET_INTERVAL: &str = "streams.task.offset.interval.ms";
const WARMUP_REPLICAS: &str = "streams.num.warmup.replicas";

/// All settings of a group, sorted by name.
pub static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let mut all = rows("group");
    all.extend([
        inherited(ASSIGNMENT_INTERVAL, "group.consumer.assignment.interval.ms"),
        inherited(HEARTBEAT_INTERVAL, "group.consumer.heartbeat.interval.ms"),
        inherited(SESSION_TIMEOUT, "group.consumer.session.timeout.ms"),
        inherited("share.delivery.count.limit", "group.share.delivery.count.limit").at_least(2),
        inherited("share.heartbeat.interval.ms", "group.share.heartbeat.interval.ms"),
        inherited("share.partition.max.record.locks", "group.share.partition.max.record.locks").at_least(100),
        inherited("share.record.lock.duration.ms", "group.share.record.lock.duration.ms").at_least(1000),
        inherited("share.session.timeout.ms", "group.share.session.timeout.ms"),
        inherited("streams.assignment.interval.ms", "group.streams.assignment.interval.ms"),
        inherited("streams.heartbeat.interval.ms", "group.streams.heartbeat.interval.ms"),
        inherited("streams.initial.rebalance.delay.ms", "group.streams.initial.rebalance.delay.ms"),
        inherited(STANDBY_REPLICAS, "group.streams.num.standby.replicas"),
        inherited("streams.rack.aware.assignment.tags", "group.streams.rack.aware.assignment.tags"),
        inherited("streams.session.timeout.ms", "group.streams.session.timeout.ms"),
        inherited(TASK_OFFSET_INTERVAL, "group.streams.task.offset.interval.ms"),
    ]);

    all.sort_by_key(|setting| setting.name);
    all
});

fn find(name: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.name == name)
}

/// The smallest and largest value that the broker allows groups; `None`: no limits.
fn bounds(name: &str, broker: &BrokerConfig) -> Option<(i64, i64)> {
    if name.starts_with("share.release.backoff.") {
        return Some((0, broker.effective.number("group.share.max.release.backoff.ms")));
    }
    if name == STANDBY_REPLICAS {
        return Some((0, broker.effective.number("group.streams.max.standby.replicas")));
    }
    if name == WARMUP_REPLICAS {
        return Some((0, broker.effective.number("group.streams.max.warmup.replicas")));
    }
    if name == TASK_OFFSET_INTERVAL {
        return Some((broker.effective.number("group.streams.min.task.offset.interval.ms"), i64::MAX));
    }
    let (protocol, what) = name.split_once('.')?;
    let bound = |end| broker_table::find(&format!("group.{protocol}.{end}.{what}"));
    let least = bound("min")?;
    let most = bound("max")?;
    Some((broker.effective.number(least.name), broker.effective.number(most.name)))
}

/// Validates a group's settings against the broker's limits.
///
/// # Errors
/// Kafka's message for the first invalid one.
pub fn check(configs: &BTreeMap<String, String>, broker: &BrokerConfig) -> Result<(), String> {
    for (name, text) in configs {
        if let (Value::Number(number), Some((least, most))) = (parse(name, text)?, bounds(name, broker))
            && !(least..=most).contains(&number)
        {
            return Err(if name == TASK_OFFSET_INTERVAL {
                format!("{name} must be greater than or equal to {least}")
            } else if name == STANDBY_REPLICAS || name == WARMUP_REPLICAS {
                format!("{name} must be less than or equal to {most}")
            } else {
                format!("{name} must be in the range {least} to {most} inclusive.")
            });
        }
    }
    Ok(())
}

/// Validates one setting of a group, regardless of a broker's limits.
///
/// # Errors
/// Kafka's message for an unknown name or an invalid value.
pub fn check_anywhere(name: &str, text: &str) -> Result<(), String> {
    parse(name, text).map(|_| ())
}

fn parse(name: &str, text: &str) -> Result<Value, String> {
    let setting = find(name).ok_or_else(|| format!("Unknown group config name: {name}"))?;
    setting.parse(text).map_err(|error| error.to_string())
}

/// The value of a group's setting: its own if that is valid, otherwise the default in the table.
pub(crate) fn text<'a>(own: &'a BTreeMap<String, String>, name: &str) -> &'a str {
    let chosen = own.get(name).filter(|text| parse(name, text).is_ok()).map(|text| text.trim());
    chosen.or_else(|| find(name)?.default).unwrap_or_default()
}

impl BrokerConfig {
    /// The number that a group has chosen for a setting, within the broker's limits.
    pub(crate) fn chosen_number(&self, own: &BTreeMap<String, String>, name: &str) -> Option<u64> {
        let chosen: i64 = own.get(name)?.trim().parse().ok()?;
        u64::try_from(bounds(name, self).map_or(chosen, |(least, most)| chosen.min(most).max(least))).ok()
    }

    /// The timeouts and intervals of a group with the consumer protocol and these settings.
    pub fn consumer_times(&self, own: Option<&BTreeMap<String, String>>) -> ConsumerTimes {
        let defaults = self.groups.consumer.times;
        let Some(own) = own else { return defaults };
        let time = |name, default| self.chosen_number(own, name).map_or(default, Duration::from_millis);
        ConsumerTimes {
            session_timeout: time(SESSION_TIMEOUT, defaults.session_timeout),
            heartbeat_interval: time(HEARTBEAT_INTERVAL, defaults.heartbeat_interval),
            assignment_interval: time(ASSIGNMENT_INTERVAL, defaults.assignment_interval),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::configs;

    /// From Apache Kafka 4.4.0: `Admin#incrementalAlterConfigs` of a group, with one setting each.
    #[test]
    fn invalid_group_configs_cause_kafkas_errors() {
        let broker = BrokerConfig::default();
        let invalid = |name: &str, value: &str, reason: &str| {
            Some(format!("Invalid value {value} for configuration {name}: {reason}"))
        };
        let outside = |name: &str, range: &str| Some(format!("{name} must be in the range {range} inclusive."));
        let session = SESSION_TIMEOUT;
        let heartbeat = HEARTBEAT_INTERVAL;
        let interval = ASSIGNMENT_INTERVAL;
        for (name, value, message) in [
            (session, "1", outside(session, "45000 to 60000")),
            (session, "70000", outside(session, "45000 to 60000")),
            (session, "x", invalid(session, "x", "Not a number of type INT")),
            (session, "0", invalid(session, "0", "Value must be at least 1")),
            (session, " 50001 ", None),
            (heartbeat, "20000", outside(heartbeat, "5000 to 15000")),
            (heartbeat, "6000", None),
            (interval, "16000", outside(interval, "0 to 15000")),
            (interval, "0", None),
            ("nosuch", "0", Some("Unknown group config name: nosuch".into())),
            ("share.delivery.count.limit", "1000000", outside("share.delivery.count.limit", "2 to 10")),
            (
                "share.record.lock.duration.ms",
                "1",
                invalid("share.record.lock.duration.ms", "1", "Value must be at least 1000"),
            ),
            ("share.auto.offset.reset", "earliest", None),
            (STANDBY_REPLICAS, "2", None),
            (STANDBY_REPLICAS, "3", Some(format!("{STANDBY_REPLICAS} must be less than or equal to 2"))),
        ] {
            assert_eq!(check(&configs(&[(name, value)]), &broker).err(), message, "{name}={value}");
        }
    }

    #[test]
    fn the_broker_limits_the_timeouts_of_a_group() {
        let broker = BrokerConfig::default();
        assert_eq!(broker.consumer_times(None), broker.groups.consumer.times);
        let own = configs(&[(SESSION_TIMEOUT, " 50000 "), (HEARTBEAT_INTERVAL, "1"), (ASSIGNMENT_INTERVAL, "0")]);
        let times = broker.consumer_times(Some(&own));
        assert_eq!(times.session_timeout, Duration::from_secs(50));
        assert_eq!(times.heartbeat_interval, Duration::from_secs(5), "the broker's minimum");
        assert_eq!(times.assignment_interval, Duration::ZERO);
    }
}
