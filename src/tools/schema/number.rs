//! Converts the text of JSON numbers, and finds out whether a conversion changes them.

use serde::Serialize;
use std::str::FromStr;

/// A float or double. `None` for a number that would become infinite or zero.
pub(super) fn in_range<F: FromStr + Copy + Into<f64>>(text: &str) -> Option<F> {
    let number: F = text.parse().ok()?;
    let wide: f64 = number.into();
    (wide.is_finite() && (wide != 0.0 || significant_digits(text).is_empty())).then_some(number)
}

/// Whether a float or double with this value is printed with the same digits.
pub(super) fn keeps_digits<F: FromStr + Serialize>(text: &str) -> bool {
    let printed = text.parse::<F>().ok().and_then(|number| serde_json::to_string(&number).ok());
    printed.is_some_and(|printed| significant_digits(&printed) == significant_digits(text))
}

/// The integer that a number such as `1.5e3` is, if a double holds it exactly.
pub(super) fn integer_in_double(text: &str) -> Option<i128> {
    let integer = text.parse::<f64>().ok()? as i128;
    (significant_digits(&integer.to_string()) == significant_digits(text)).then_some(integer)
}

fn significant_digits(text: &str) -> String {
    let digits: String = text.chars().take_while(|c| !matches!(c, 'e' | 'E')).filter(char::is_ascii_digit).collect();
    digits.trim_matches('0').to_owned()
}
