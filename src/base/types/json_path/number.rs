//! Numbers that are compared by their decimal digits, so that none is rounded.
//!
//! Invariant: a comparison reads no more digits than the shorter number has.

use std::cmp::Ordering;

/// A number as it was written.
#[derive(Clone, Copy, Debug)]
pub struct Number<'a> {
    pub(super) text: &'a str,
    pub(super) layout: Layout,
}

/// The meaning of a number's text: `0.DIGITS` times ten to the power of `exponent`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    class: Class,
    /// Stops at the limits of its type.
    exponent: i32,
    /// The position of the first digit that is not zero.
    digits_start: u32,
    /// The position after the last one.
    digits_end: u32,
}

/// In ascending order, except for `NaN`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    NegativeInfinity,
    Negative,
    Zero,
    Positive,
    Infinity,
    NotANumber,
}

impl<'a> Number<'a> {
    /// Parses a finite number. Unlike in JSON, `+1`, `01`, `.5` and `5.` are valid.
    pub fn parse(text: &'a str) -> Option<Number<'a>> {
        let unsigned = without_sign(text);
        let (mantissa, power) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let are_digits =
            [whole, fraction, without_sign(power)].iter().all(|part| part.bytes().all(|byte| byte.is_ascii_digit()));
        if !are_digits || (whole.is_empty() && fraction.is_empty()) || without_sign(power).is_empty() {
            return None;
        }
        let digits = mantissa.trim_start_matches(['0', '.']);
        if digits.is_empty() {
            return Some(Number::without_digits(text, Class::Zero));
        }
        let skipped = mantissa.len() - digits.len();
        // If the point is among the skipped characters, it is no decimal place.
        let places = i32::try_from(whole.len()).ok()? - i32::try_from(skipped).ok()? + i32::from(skipped > whole.len());
        let power = power.parse().unwrap_or(if power.starts_with('-') { i32::MIN } else { i32::MAX });
        let start = text.len() - unsigned.len() + skipped;
        let layout = Layout {
            class: if text.starts_with('-') { Class::Negative } else { Class::Positive },
            exponent: places.saturating_add(power),
            digits_start: u32::try_from(start).ok()?,
            digits_end: u32::try_from(start + digits.trim_end_matches(['0', '.']).len()).ok()?,
        };
        Some(Number { text, layout })
    }

    /// Also accepts the three words that Python and Jackson write for other doubles.
    pub(super) fn parse_json(text: &'a str) -> Option<Number<'a>> {
        match text {
            "NaN" => Some(Number::without_digits(text, Class::NotANumber)),
            "Infinity" => Some(Number::without_digits(text, Class::Infinity)),
            "-Infinity" => Some(Number::without_digits(text, Class::NegativeInfinity)),
            _ => Number::parse(text),
        }
    }

    pub(super) fn is_finite(self) -> bool {
        matches!(self.layout.class, Class::Negative | Class::Zero | Class::Positive)
    }

    /// `NaN` equals itself, so that a condition can find it. It has no order with other numbers.
    pub(super) fn order(self, other: Number<'_>) -> Option<Ordering> {
        let magnitude =
            || self.layout.exponent.cmp(&other.layout.exponent).then_with(|| self.digits().cmp(other.digits()));
        match (self.layout.class, other.layout.class) {
            (Class::Positive, Class::Positive) => Some(magnitude()),
            (Class::Negative, Class::Negative) => Some(magnitude().reverse()),
            (left, right) if (left == Class::NotANumber) != (right == Class::NotANumber) => None,
            (left, right) => Some(left.cmp(&right)),
        }
    }

    fn without_digits(text: &'a str, class: Class) -> Number<'a> {
        Number { text, layout: Layout { class, exponent: 0, digits_start: 0, digits_end: 0 } }
    }

    fn digits(self) -> impl Iterator<Item = u8> {
        self.text[self.layout.digits_start as usize..self.layout.digits_end as usize].bytes().filter(u8::is_ascii_digit)
    }
}

fn without_sign(text: &str) -> &str {
    text.strip_prefix(['+', '-']).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(left: &str, right: &str) -> Option<Ordering> {
        Number::parse_json(left).unwrap().order(Number::parse_json(right).unwrap())
    }

    #[test]
    fn numbers_are_ordered_by_all_their_digits() {
        let ascending: &[&[&str]] = &[
            &["-Infinity"],
            &["-1e999"],
            &["-10", "-1e1", "-010.0"],
            &["-9.99"],
            &["0", "-0", "0.00", "0e7"],
            &["1e-99999999999"],
            &["0.05", ".05", "5E-2", "00.050"],
            &["0.1"],
            &["0.10000000000000001"],
            &["19.9", "19.90", "+1.99e+1", "199e-1"],
            &["100", "100.", "0.001e5"],
            &["12345678901234567890123"],
            &["12345678901234567890124"],
            &["1e99999999999"],
            &["Infinity"],
        ];
        let ranked =
            || ascending.iter().enumerate().flat_map(|(rank, texts)| texts.iter().map(move |text| (rank, text)));
        for (left_rank, left) in ranked() {
            for (right_rank, right) in ranked() {
                assert_eq!(order(left, right), Some(left_rank.cmp(&right_rank)), "{left} {right}");
            }
            assert_eq!([order(left, "NaN"), order("NaN", left)], [None; 2]);
        }
        assert_eq!(order("NaN", "NaN"), Some(Ordering::Equal));
    }

    #[test]
    fn other_texts_are_no_numbers() {
        for text in ["", ".", "-", "e5", "1e", "1e+", "1.2.3", "--1", "1e1.5", "1,5", "nan", "NaN", "inf", "½"] {
            assert!(Number::parse(text).is_none(), "{text}");
        }
    }
}
