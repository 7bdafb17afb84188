//! Parses the sizes and durations of Klamm's own keys, and converts Kafka's settings between numbers and values with units.

use super::{broker_table, topic_table};
use crate::types::{parse_duration, text};
use std::time::Duration;

/// Milliseconds of a duration such as `"7d"`, `"12h"` or `"1h 30m"`.
///
/// # Errors
/// The text is not a duration. The message shows valid ones.
pub(crate) fn milliseconds(text: &str) -> Result<i64, String> {
    let duration: Duration = parse_duration(text).map_err(|_| {
        format!("'{text}' is not a duration: write a number and a unit, such as \"250ms\", \"12h\" or \"7d\"")
    })?;
    i64::try_from(duration.as_millis()).map_err(|_| format!("'{text}' is too long"))
}

/// Bytes of a size such as `"64KiB"`, `"1GiB"` or `"10MB"`.
///
/// # Errors
/// The text is not a size. The message shows valid ones.
pub(crate) fn bytes(text: &str) -> Result<i64, String> {
    let size: bytesize::ByteSize = text.parse().map_err(|_| {
        format!("'{text}' is not a size: write a number and a unit, such as \"64KiB\", \"1GiB\" or \"10MB\"")
    })?;
    i64::try_from(size.as_u64()).map_err(|_| format!("'{text}' is too large"))
}

/// The unit of a setting's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A number of these times.
    Time(Duration),
    /// A size.
    Bytes,
    /// A rate.
    BytesPerSecond,
}

impl Unit {
    /// The unit of a setting or quota, which Kafka's names contain.
    pub fn for_setting(name: &str) -> Option<Unit> {
        if [".bytes.per.second", ".throttled.rate", "_byte_rate"].iter().any(|end| name.ends_with(end)) {
            return Some(Unit::BytesPerSecond);
        }
        Some(match name.rsplit('.').next()? {
            "ms" => Unit::Time(Duration::from_millis(1)),
            "seconds" => Unit::Time(Duration::from_secs(1)),
            "minutes" => Unit::Time(Duration::from_secs(60)),
            "hours" => Unit::Time(Duration::from_secs(3600)),
            _ if name.split('.').any(|word| word == "bytes") || name.ends_with(".buffer.size") => Unit::Bytes,
            _ => return None,
        })
    }

    /// Says what to write instead of a value that people read in different ways.
    pub fn ambiguity(self, value: &str) -> Option<&'static str> {
        let mut units = value.split(|letter: char| !letter.is_alphabetic());
        match self {
            Unit::Time(_) => {
                units.any(|unit| unit == "M").then_some("M is ambiguous: write min for minutes, or d for days")
            }
            Unit::BytesPerSecond => units
                .any(|unit| unit.ends_with('b'))
                .then_some("b can mean bits: write bytes with B, such as 10MB/s for 80 Mbit/s"),
            Unit::Bytes => None,
        }
    }
}

/// Whether −1 means that the setting sets no limit.
fn can_be_unlimited(name: &str) -> bool {
    name.trim_start_matches("log.").starts_with("retention.")
}

/// The number that means "no limit" for this setting, if there is one.
fn unlimited(name: &str) -> Option<i64> {
    let name_of_broker = topic_table::find(name).and_then(|setting| setting.broker_name).unwrap_or(name);
    let default = broker_table::find(name_of_broker).and_then(|setting| setting.default);
    // The broker's setting behind `flush.ms` has no default.
    let is_largest_by_default = name == "flush.ms" || default.is_some_and(|default| default.parse() == Ok(i64::MAX));
    if can_be_unlimited(name) { Some(-1) } else { is_largest_by_default.then_some(i64::MAX) }
}

/// Converts a value with a unit, such as `7d` or `10MB/s`, to the number that the setting `name` takes.
pub fn to_number(name: &str, value: &str) -> Option<String> {
    let name = name.trim();
    let value = value.trim();
    let unit = Unit::for_setting(name).filter(|_| value.parse::<f64>().ok().is_none_or(f64::is_infinite))?;
    if ["forever", "unlimited", "infinite", "no limit"].contains(&value.to_ascii_lowercase().as_str()) {
        return unlimited(name).map(|number| number.to_string());
    }
    if unit.ambiguity(value).is_some() {
        return None;
    }
    let number = match unit {
        Unit::Time(unit) => {
            let nanos = parse_duration(value).ok()?.as_nanos();
            i64::try_from(nanos / unit.as_nanos()).ok().filter(|_| nanos.is_multiple_of(unit.as_nanos()))
        }
        Unit::Bytes => bytes(value).ok(),
        Unit::BytesPerSecond => bytes(value.strip_suffix("/s").unwrap_or(value)).ok(),
    };
    number.map(|number| number.to_string())
}

/// The number of the setting `name` with its unit, possibly rounded: `7d`, `1 GiB` or `unlimited`. `None` if it has no unit.
pub fn with_unit(name: &str, number: i64) -> Option<String> {
    let unit = Unit::for_setting(name)?;
    if number == -1 && can_be_unlimited(name) {
        return Some(if matches!(unit, Unit::Time(_)) { "forever" } else { "unlimited" }.into());
    }
    if number == i64::MAX {
        return unlimited(name).map(|_| "unlimited".into());
    }
    let count = u64::try_from(number).ok().filter(|count| *count > 0)?;
    Some(match unit {
        Unit::Time(unit) => text::compact_duration(Duration::from_millis(count.checked_mul(unit.as_millis() as u64)?)),
        Unit::Bytes => {
            let exact =
                [text::bytes(count), text::decimal_bytes(count)].into_iter().find(|size| bytes(size) == Ok(number));
            exact.unwrap_or_else(|| text::bytes(count))
        }
        Unit::BytesPerSecond => text::decimal_bytes(count) + "/s",
    })
}

/// Says what the setting takes, if `value` is neither a number nor has a valid unit.
pub fn unit_hint(name: &str, value: &str) -> Option<String> {
    let is_valid = value.is_empty() || value.trim().parse::<i64>().is_ok() || to_number(name, value).is_some();
    let unit = Unit::for_setting(name).filter(|_| !is_valid)?;
    if let Some(hint) = unit.ambiguity(value) {
        return Some(hint.into());
    }
    let examples = match unit {
        Unit::Time(_) => "a time such as 30s, 15min or 7d",
        Unit::Bytes => "a size such as 500MB or 2GiB",
        Unit::BytesPerSecond => "a rate such as 10MB/s",
    };
    Some(format!("{name} takes a whole number or {examples}"))
}

/// The value of one of Kafka's settings as a plain number, if it is a time or size with a unit: `7d` for `retention.ms` is `604800000`.
/// Other values stay as they are.
///
/// # Errors
/// The setting is a time or size, and the value is neither a number nor one with a unit.
pub fn without_unit(name: &str, value: &str) -> Result<String, String> {
    if let Some(hint) = Unit::for_setting(name).and_then(|unit| unit.ambiguity(value)) {
        return Err(hint.into());
    }
    match (to_number(name, value), Unit::for_setting(name)) {
        (Some(number), _) => Ok(number),
        _ if value.parse::<f64>().is_ok() => Ok(value.to_owned()),
        (None, Some(Unit::Time(_))) => {
            milliseconds(value).and(Err(format!("'{value}' is not a whole number of the setting's unit")))
        }
        (None, Some(Unit::Bytes | Unit::BytesPerSecond)) => bytes(value).map(|number| number.to_string()),
        (None, None) => Ok(value.to_owned()),
    }
}
