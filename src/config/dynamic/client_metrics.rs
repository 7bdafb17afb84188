//! Client metrics subscriptions (KIP-714) as settings. `client_metrics` applies them to clients.
//!
//! Invariants: names, types, defaults, limits and messages are those of `ClientMetricsConfigs` in Apache Kafka 4.3.

use super::DynamicConfigError;
use super::java_pattern;
use crate::tables::rows::rows;
use crate::tables::setting::Setting;
use crate::tables::value::Value;
use std::collections::BTreeMap;
use std::sync::LazyLock;

const INTERVAL: &str = "interval.ms";
const MATCH: &str = "match";

/// The allowed intervals, in milliseconds.
const INTERVALS: std::ops::RangeInclusive<i64> = 100..=3_600_000;

/// What a pattern can match.
const MATCHED: &[&str] = &[
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// The settings of a subscription, sorted by name.
pub(crate) static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| rows("client-metrics"));

/// Validates the settings of a subscription.
///
/// # Errors
/// Kafka's error for the first invalid one.
pub fn check(configs: &BTreeMap<String, String>) -> Result<(), DynamicConfigError> {
    if let Some(name) = configs.keys().find(|name| find(name).is_none()) {
        return Err(DynamicConfigError::InvalidRequest(format!("Unknown client metrics configuration: {name}")));
    }
    for (name, text) in configs {
        let setting = find(name).expect("names were checked");
        let value = setting.parse(text).map_err(|error| DynamicConfigError::InvalidConfig(error.to_string()))?;
        match value {
            Value::Number(interval) if !INTERVALS.contains(&interval) => {
                return Err(DynamicConfigError::InvalidRequest(format!(
                    "Invalid value {text} for {INTERVAL}, interval must be between 100 and 3600000 (1 hour)"
                )));
            }
            Value::List(items) => check_items(setting.name, &items)?,
            Value::Boolean(_) | Value::Number(_) | Value::Fraction(_) | Value::String(_) => {}
        }
    }
    Ok(())
}

fn find(name: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.name == name)
}

fn check_items(name: &str, items: &[String]) -> Result<(), DynamicConfigError> {
    // A single empty text means an empty list.
    if items.len() > 1 && items.iter().any(String::is_empty) {
        return Err(DynamicConfigError::InvalidConfig(format!("Configuration '{name}' values must not be empty.")));
    }
    let is_pattern = |item: &&String| match item.split('=').map(str::trim).collect::<Vec<_>>()[..] {
        [matched, pattern] => MATCHED.contains(&matched) && !pattern.is_empty() && java_pattern::compiles(pattern),
        _ => false,
    };
    match items.iter().find(|item| name == MATCH && !item.is_empty() && !is_pattern(item)) {
        Some(item) => Err(DynamicConfigError::InvalidConfig(format!("Illegal client matching pattern: {item}"))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(name: &str, value: &str) -> Option<DynamicConfigError> {
        check(&[(name.to_owned(), value.to_owned())].into()).err()
    }

    /// From Apache Kafka 4.3.0: `Admin#incrementalAlterConfigs` of a subscription, with one setting each.
    #[test]
    fn kip_714_subscriptions_are_refused_in_kafkas_words() {
        let request = |text: &str| Some(DynamicConfigError::InvalidRequest(text.into()));
        let config = |text: &str| Some(DynamicConfigError::InvalidConfig(text.into()));
        let interval = |value: &str| {
            format!("Invalid value {value} for interval.ms, interval must be between 100 and 3600000 (1 hour)")
        };
        assert_eq!(message("interval.ms", "99"), request(&interval("99")));
        assert_eq!(message("interval.ms", "3600001"), request(&interval("3600001")));
        let not_a_number = "Invalid value x for configuration interval.ms: Not a number of type INT";
        assert_eq!(message("interval.ms", "x"), config(not_a_number));
        assert_eq!(message("nosuch", "1"), request("Unknown client metrics configuration: nosuch"));
        assert_eq!(message("metrics", "a,,b"), config("Configuration 'metrics' values must not be empty."));
        assert_eq!(
            message("match", "client_id=a,,client_id=b"),
            config("Configuration 'match' values must not be empty.")
        );
        let illegal = [
            "foo",
            "foo=bar",
            "client_id",
            "client_id=",
            "client_id==a",
            "client_id=[",
            "client_id=*a",
            "client_id=(a",
        ];
        for pattern in illegal {
            assert_eq!(message("match", pattern), config(&format!("Illegal client matching pattern: {pattern}")));
        }
        let repetition = "Illegal client matching pattern: client_id=a{";
        assert_eq!(message("match", "client_id=a{,3}"), config(repetition), "the list is split at commas first");
        for (name, value) in [
            ("interval.ms", "100"),
            ("interval.ms", " 700 "),
            ("interval.ms", "3600000"),
            ("metrics", ""),
            ("metrics", "*"),
            ("metrics", "*,a"),
            ("match", ""),
            ("match", "client_id=a,client_id=b"),
            ("match", " client_id = a b , client_instance_id = x "),
            ("match", "client_id=(?<name>a)b++"),
            ("match", "client_source_address=10.0.0.*"),
        ] {
            assert_eq!(message(name, value), None, "{name}={value}");
        }
    }
}
