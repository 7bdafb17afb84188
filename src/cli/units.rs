//! Values with units: `retention.ms=7d` in settings, and `67 GiB` in tables.
//!
//! Invariant: a value that has no unit, or belongs to a setting without one, is passed on unchanged. The broker validates it.

use klamm_config::{Unit, can_be_unlimited, to_number};
use std::time::Duration;

const TIME_UNITS: [(u64, &str); 4] = [(86_400, "d"), (3600, "h"), (60, "min"), (1, "s")];
const SIZE_UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
const RATE_UNITS: [&str; 7] = ["B/s", "kB/s", "MB/s", "GB/s", "TB/s", "PB/s", "EB/s"];

/// `NAME=VALUE` with the value converted by [`to_number`], if it has a unit.
pub(super) fn without_unit(setting: &str) -> String {
    let converted =
        setting.split_once('=').and_then(|(name, value)| Some(format!("{name}={}", to_number(name, value)?)));
    converted.unwrap_or_else(|| setting.to_owned())
}

/// The value of a setting with its unit. If that is rounded, the exact number comes first. `None` if there is no unit.
pub(super) fn readable_setting(name: &str, value: &str) -> Option<String> {
    let unit = Unit::for_setting(name)?;
    let number: i64 = value.strip_suffix(".0").unwrap_or(value).parse().ok()?;
    let text = match (unit, u64::try_from(number)) {
        (Unit::Time(_), _) if number == -1 && can_be_unlimited(name) => return Some("forever".into()),
        (_, _) if number == -1 && can_be_unlimited(name) => return Some("unlimited".into()),
        (_, _) if number == i64::MAX => return to_number(name, "unlimited").map(|_| "unlimited".into()),
        (_, Err(_) | Ok(0)) => return None,
        (Unit::Time(unit), Ok(count)) => time(Duration::from_millis(count.checked_mul(unit.as_millis() as u64)?)),
        (Unit::Bytes, Ok(count)) => {
            let decimal = scaled(count, 1000.0, &RATE_UNITS).replace("/s", "");
            let is_exact = |text: &String| to_number(name, text) == Some(number.to_string());
            [size(count), decimal].into_iter().find(is_exact).unwrap_or_else(|| size(count))
        }
        (Unit::BytesPerSecond, Ok(count)) => scaled(count, 1000.0, &RATE_UNITS),
    };
    Some(if to_number(name, &text) == Some(number.to_string()) { text } else { format!("{number} ({text})") })
}

/// A size such as `67 GiB`.
pub(super) fn size(bytes: u64) -> String {
    scaled(bytes, 1024.0, &SIZE_UNITS)
}

fn scaled(number: u64, step: f64, units: &[&str; 7]) -> String {
    let mut number = number as f64;
    let mut unit = 0;
    while number.round() >= step && unit + 1 < units.len() {
        (number, unit) = (number / step, unit + 1);
    }
    let digits = format!("{number:.*}", usize::from(number < 10.0));
    format!("{} {}", digits.strip_suffix(".0").unwrap_or(&digits), units[unit])
}

/// A time in its two largest units, such as `2h 5min`.
pub(super) fn time(time: Duration) -> String {
    let seconds = time.as_secs();
    let Some(at) = TIME_UNITS.iter().position(|(length, _)| seconds >= *length) else {
        return if time.is_zero() { "0s".into() } else { format!("{}ms", time.as_millis()) };
    };
    let (length, name) = TIME_UNITS[at];
    let rest = TIME_UNITS.get(at + 1).map(|(next, name)| (seconds % length / next, name));
    match rest {
        Some((rest @ 1.., next)) => format!("{}{name} {rest}{next}", seconds / length),
        Some(_) | None => format!("{}{name}", seconds / length),
    }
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
        assert_eq!([size(0), size(1536), size(67 << 30), size((1 << 20) - 1)], ["0 B", "1.5 KiB", "67 GiB", "1 MiB"]);
        assert_eq!([0, 250, 7_500_000].map(|ms| time(Duration::from_millis(ms))), ["0s", "250ms", "2h 5min"]);
    }
}
