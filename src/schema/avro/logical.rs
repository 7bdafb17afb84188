//! The logical types of Avro that people cannot read as their underlying type: decimals, dates and timestamps.

use serde_json::Value;
use std::time::{Duration, UNIX_EPOCH};

/// The first second of the year 10000.
const SECONDS_MAX: i128 = 253_402_300_800;
const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// Every number with this many digits survives a conversion to a double, which most JSON parsers make.
const EXACT_DIGITS: usize = 15;
/// Longer decimals are shown as bytes.
const DECIMAL_BYTES_MAX: usize = 64;
const SCALE_MAX: u64 = 150;

/// The unit of a time since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeUnit {
    Days,
    Millis,
    Micros,
    Nanos,
}

impl TimeUnit {
    pub(super) fn of_int(logical_type: &str) -> Option<TimeUnit> {
        (logical_type == "date").then_some(TimeUnit::Days)
    }

    pub(super) fn of_long(logical_type: &str) -> Option<TimeUnit> {
        match logical_type {
            "timestamp-millis" => Some(TimeUnit::Millis),
            "timestamp-micros" => Some(TimeUnit::Micros),
            "timestamp-nanos" => Some(TimeUnit::Nanos),
            _ => None,
        }
    }

    fn nanos(self) -> i128 {
        match self {
            TimeUnit::Days => 86_400 * NANOS_PER_SECOND,
            TimeUnit::Millis => 1_000_000,
            TimeUnit::Micros => 1000,
            TimeUnit::Nanos => 1,
        }
    }

    /// `None` outside of the years 1970 to 9999.
    pub(super) fn format(self, count: i64) -> Option<String> {
        let nanos = i128::from(count) * self.nanos();
        let nanos = Some(nanos).filter(|nanos| (0..SECONDS_MAX * NANOS_PER_SECOND).contains(nanos))?;
        let time = UNIX_EPOCH + Duration::new((nanos / NANOS_PER_SECOND) as u64, (nanos % NANOS_PER_SECOND) as u32);
        Some(match self {
            TimeUnit::Days => humantime::format_rfc3339_seconds(time).to_string().chars().take(10).collect(),
            TimeUnit::Millis => humantime::format_rfc3339_millis(time).to_string(),
            TimeUnit::Micros => humantime::format_rfc3339_micros(time).to_string(),
            TimeUnit::Nanos => humantime::format_rfc3339_nanos(time).to_string(),
        })
    }

    pub(super) fn parse(self, text: &str) -> Option<i64> {
        let text = if self == TimeUnit::Days { format!("{text}T00:00:00Z") } else { text.to_owned() };
        let since = humantime::parse_rfc3339_weak(&text).ok()?.duration_since(UNIX_EPOCH).ok()?;
        i64::try_from(i128::try_from(since.as_nanos()).ok()? / self.nanos()).ok()
    }
}

/// A decimal: a big-endian integer in two's complement, divided by ten to the power of `scale`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Decimal {
    precision: usize,
    scale: usize,
}

impl Decimal {
    /// `None` for other and for invalid logical types, which the specification says to ignore.
    pub(super) fn of(json: &Value) -> Option<Decimal> {
        let (precision, scale) = (json["precision"].as_u64()?, json["scale"].as_u64().unwrap_or(0));
        let is_valid = json["logicalType"] == "decimal" && scale <= precision.min(SCALE_MAX);
        is_valid.then_some(Decimal { precision: usize::try_from(precision).ok()?, scale: scale as usize })
    }

    /// The number as JSON. `None` if it is too long.
    pub(super) fn format(self, bytes: &[u8]) -> Option<String> {
        if bytes.len() > DECIMAL_BYTES_MAX {
            return None;
        }
        let is_negative = bytes.first().is_some_and(|byte| byte & 0x80 != 0);
        let mut magnitude = bytes.to_vec();
        if is_negative {
            negate(&mut magnitude);
        }
        let mut digits = Vec::new();
        while magnitude.iter().any(|byte| *byte != 0) {
            let rest = magnitude.iter_mut().fold(0, |rest: u16, byte| {
                let part = (rest << 8) | u16::from(*byte);
                *byte = (part / 10) as u8;
                part % 10
            });
            digits.push(char::from(b'0' + rest as u8));
        }
        let quote = if digits.len() > EXACT_DIGITS { "\"" } else { "" };
        digits.resize(digits.len().max(self.scale + 1), '0');
        if self.scale > 0 {
            digits.insert(self.scale, '.');
        }
        let digits: String = digits.iter().rev().collect();
        Some(format!("{quote}{}{digits}{quote}", if is_negative { "-" } else { "" }))
    }

    /// The shortest bytes of a JSON number, or of a string with one. Nothing is rounded.
    pub(super) fn parse(self, json: &Value) -> Result<Vec<u8>, String> {
        let text = match (json, json.as_f64()) {
            (Value::String(text), _) => text.clone(),
            (_, Some(number)) if json.is_f64() => number.to_string(),
            _ => json.to_string(),
        };
        let unsigned = text.strip_prefix('-').unwrap_or(&text);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let digits = format!("{whole}{:0<width$}", fraction.trim_end_matches('0'), width = self.scale);
        let significant = digits.trim_start_matches('0');
        if whole.is_empty()
            || !digits.bytes().all(|byte| byte.is_ascii_digit())
            || digits.len() != whole.len() + self.scale
            || significant.len() > self.precision.min(2 * DECIMAL_BYTES_MAX)
        {
            return Err(format!("a decimal with at most {} digits, {} after the point", self.precision, self.scale));
        }
        if json.is_f64() && significant.trim_end_matches('0').len() > EXACT_DIGITS {
            return Err(format!("a string for a decimal with more than {EXACT_DIGITS} digits"));
        }
        let mut bytes = vec![0; DECIMAL_BYTES_MAX];
        for digit in significant.bytes() {
            bytes.iter_mut().rev().fold(u16::from(digit - b'0'), |carry, byte| {
                let part = u16::from(*byte) * 10 + carry;
                *byte = part as u8;
                part >> 8
            });
        }
        if text.starts_with('-') {
            negate(&mut bytes);
        }
        let repeats_sign = |pair: &&[u8]| pair[0] == sign_byte(&pair[1..]);
        Ok(bytes[bytes.windows(2).take_while(repeats_sign).count()..].to_vec())
    }
}

/// The byte that extends a number in two's complement.
pub(super) fn sign_byte(bytes: &[u8]) -> u8 {
    if bytes.first().is_some_and(|byte| byte & 0x80 != 0) { 0xff } else { 0 }
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        (*byte, carry) = (!*byte).overflowing_add(u8::from(carry));
    }
}
