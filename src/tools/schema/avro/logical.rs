//! The logical types of Avro that people cannot read as their underlying type: decimals, dates and timestamps.

use crate::schema::json_tree::Json;
use crate::types::IsoTime;

const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// Every number with this many digits survives a conversion to a double, which most JSON parsers make.
const EXACT_DIGITS: usize = 15;
/// Longer decimals are shown as bytes.
const DECIMAL_BYTES_MAX: usize = 64;
const SCALE_MAX: usize = 150;
const EXPONENT_MAX: isize = 1000;

/// The unit of a time since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeUnit {
    Days,
    /// With this many digits after the point of the seconds.
    Utc(u32),
    /// The same in a time zone that the data does not name.
    Local(u32),
}

impl TimeUnit {
    pub(super) fn for_int(logical_type: &str) -> Option<TimeUnit> {
        (logical_type == "date").then_some(TimeUnit::Days)
    }

    pub(super) fn for_long(logical_type: &str) -> Option<TimeUnit> {
        let (kind, unit) = logical_type.rsplit_once('-')?;
        let digits = match unit {
            "millis" => 3,
            "micros" => 6,
            "nanos" => 9,
            _ => return None,
        };
        match kind {
            "timestamp" => Some(TimeUnit::Utc(digits)),
            "local-timestamp" => Some(TimeUnit::Local(digits)),
            _ => None,
        }
    }

    /// What an error asks for.
    pub(super) fn example(self) -> &'static str {
        match self {
            TimeUnit::Days => "a date such as 2026-12-24",
            TimeUnit::Utc(_) => "a time such as 2026-12-24T18:30:00Z",
            TimeUnit::Local(_) => "a time without an offset, such as 2026-12-24T18:30:00",
        }
    }

    fn nanos(self) -> i128 {
        match self {
            TimeUnit::Days => 86_400 * NANOS_PER_SECOND,
            TimeUnit::Utc(digits) | TimeUnit::Local(digits) => NANOS_PER_SECOND / 10_i128.pow(digits),
        }
    }

    /// `None` outside of the years 0 to 9999.
    pub(super) fn format(self, count: i64) -> Option<String> {
        let nanos = i128::from(count).checked_mul(self.nanos())?;
        Some(match self {
            TimeUnit::Days => IsoTime::format(nanos, 0)?.chars().take(10).collect(),
            TimeUnit::Utc(digits) => IsoTime::format(nanos, digits as usize)? + "Z",
            TimeUnit::Local(digits) => IsoTime::format(nanos, digits as usize)?,
        })
    }

    /// Digits beyond the unit are cut off, as serializers do.
    pub(super) fn parse(self, text: &str) -> Option<i64> {
        let time = IsoTime::parse(text).filter(|time| match self {
            TimeUnit::Days => !time.has_time,
            TimeUnit::Utc(_) => time.has_time,
            TimeUnit::Local(_) => time.has_time && time.offset_seconds.is_none(),
        })?;
        i64::try_from(time.nanos.div_euclid(self.nanos())).ok()
    }
}

/// A decimal: a big-endian integer in two's complement, divided by ten to the power of `scale`.
#[derive(Clone, Copy, Debug)]
pub struct Decimal {
    precision: usize,
    scale: usize,
}

impl Decimal {
    /// `None` if the scale is too large.
    pub(super) fn new(precision: usize, scale: usize) -> Option<Decimal> {
        (scale <= precision.min(SCALE_MAX)).then_some(Decimal { precision, scale })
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
    pub(super) fn parse(self, json: &Json) -> Result<Vec<u8>, String> {
        let (text, is_float) = match json {
            Json::String(text) => (text.clone(), false),
            Json::Number(text) => (without_exponent(text).unwrap_or_default(), text.contains(['.', 'e', 'E'])),
            Json::Null | Json::Bool(_) | Json::Array(_) | Json::Object(_) => (String::new(), false),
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
        // A tool such as jq may have rounded it.
        if is_float && significant.trim_end_matches('0').len() > EXACT_DIGITS {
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

/// A JSON number such as `1.5e-2` as `0.015`.
fn without_exponent(number: &str) -> Option<String> {
    let Some((mantissa, exponent)) = number.split_once(['e', 'E']) else { return Some(number.to_owned()) };
    let exponent: isize = exponent.parse().ok().filter(|exponent| (-EXPONENT_MAX..=EXPONENT_MAX).contains(exponent))?;
    let (sign, unsigned) = mantissa.split_at(usize::from(mantissa.starts_with('-')));
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let zeros = "0".repeat(exponent.unsigned_abs());
    let mut digits = format!("{zeros}{whole}{fraction}{zeros}");
    digits.insert((zeros.len() + whole.len()).checked_add_signed(exponent)?, '.');
    Some(format!("{sign}{digits}"))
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
