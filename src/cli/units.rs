//! Settings with units, such as `retention.ms=7d`, in arguments and tables.
//!
//! Invariant: a value that has no unit, or belongs to a setting without one, is passed on unchanged. The broker validates it.

use klamm_config::{to_number, with_unit};

/// `NAME=VALUE` with the value converted by [`to_number`], if it has a unit.
pub(super) fn without_unit(setting: &str) -> String {
    let converted =
        setting.split_once('=').and_then(|(name, value)| Some(format!("{name}={}", to_number(name, value)?)));
    converted.unwrap_or_else(|| setting.to_owned())
}

/// The value of a setting with its unit. If that is rounded, the exact number comes first. `None` if there is no unit.
pub(super) fn readable_setting(name: &str, value: &str) -> Option<String> {
    let number: i64 = value.strip_suffix(".0").unwrap_or(value).parse().ok()?;
    let text = with_unit(name, number)?;
    let is_exact = number == i64::MAX || to_number(name, &text) == Some(number.to_string());
    Some(if is_exact { text } else { format!("{number} ({text})") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_config::unit_hint;

    #[test]
    fn values_with_units_become_numbers() {
        for (setting, expected) in [
            ("retention.ms=7d", "604800000"),
            ("retention.ms= 1h 30min", "5400000"),
            ("retention.ms=forever", "-1"),
            ("flush.ms=unlimited", "9223372036854775807"),
            ("max.compaction.lag.ms=forever", "9223372036854775807"),
            ("log.retention.hours=2d", "48"),
            ("log.retention.bytes=unlimited", "-1"),
            ("retention.bytes=No limit", "-1"),
            ("segment.bytes=1GiB", "1073741824"),
            ("max.message.bytes=1.5 MB", "1500000"),
            ("consumer_byte_rate=10MB/s", "10000000"),
            ("leader.replication.throttled.rate=1MiB", "1048576"),
        ] {
            assert_eq!(without_unit(setting).split_once('=').unwrap().1, expected, "{setting}");
        }
    }

    #[test]
    fn other_values_stay_as_they_are() {
        for setting in [
            "retention.ms=-1",
            "retention.ms=1.5",
            "retention.ms=7GB",
            "retention.ms=1M",
            "consumer_byte_rate=80Mb/s",
            "retention.ms=",
            "retention.ms=500000000000y",
            "retention.bytes=99999999PB",
            "retention.bytes=-1GB",
            "segment.ms=forever",
            "log.retention.hours=90min",
            "client.id=7d",
            "no value",
        ] {
            assert_eq!(without_unit(setting), setting);
        }
        assert!(unit_hint("retention.ms", "7GB").unwrap().contains("7d") && unit_hint("retention.ms", "7d").is_none());
    }

    #[test]
    fn readable_values_never_hide_a_difference() {
        for (name, value, expected) in [
            ("retention.ms", "604800000", "7d"),
            ("retention.ms", "-1", "forever"),
            ("retention.ms", "90001", "90001 (1min 30s)"),
            ("flush.ms", "9223372036854775807", "unlimited"),
            ("segment.bytes", "1073741824", "1 GiB"),
            ("segment.bytes", "500000000", "500 MB"),
            ("max.message.bytes", "1048588", "1048588 (1 MiB)"),
            ("consumer_byte_rate", "10000000.0", "10 MB/s"),
        ] {
            assert_eq!(readable_setting(name, value).as_deref(), Some(expected));
        }
        assert_eq!(readable_setting("local.retention.ms", "-2"), None);
    }
}
