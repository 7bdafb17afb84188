//! Warns about dates that a spreadsheet has saved as numbers. It counts days from 1900, and Avro from 1970.

use crate::input::encoding::Encoders;
use crate::printable;
use crate::tools::schema::Json;
use std::collections::HashSet;
use std::ops::Range;

/// The years 1968 to 2091 in a spreadsheet. In Avro, they would begin in 2038.
const LIKELY_DAYS: Range<f64> = 25_000.0..70_000.0;
/// A text for each of Avro's types of dates and times.
const TIMES: [&str; 3] = ["2026-12-24", "2026-12-24T18:30:00Z", "2026-12-24T18:30:00"];

/// The columns that have had such a number.
#[derive(Default)]
pub(super) struct DateCheck(HashSet<String>);

impl DateCheck {
    pub(super) fn check(&mut self, row: &[(&str, Json)], encoders: &Encoders) {
        for (at, (name, cell)) in row.iter().enumerate() {
            if let Json::Number(text) | Json::String(text) = cell
                && text.parse().is_ok_and(|days: f64| LIKELY_DAYS.contains(&days))
                && !self.0.contains(*name)
                && self.0.insert((*name).to_owned())
                && (names_date(name) || has_date_type(row, at, encoders))
            {
                eprintln!(
                    "klamm: warning: {text} in column '{}' looks like a spreadsheet's number for a date; save the column as 2026-12-24",
                    printable(name)
                );
            }
        }
    }
}

fn names_date(name: &str) -> bool {
    name.ends_with("Date")
        || name.ends_with("_at")
        || name.split([' ', '_', '-']).any(|word| word.eq_ignore_ascii_case("date"))
}

/// Whether the schema takes a date or time in this field, but not every text.
fn has_date_type(row: &[(&str, Json)], at: usize, encoders: &Encoders) -> bool {
    let takes = |text: &str| {
        let mut fields = row.to_vec();
        fields[at].1 = Json::String(text.into());
        let mut value = Vec::new();
        Json::write_object(&fields, &mut value);
        encoders.encode([None, Some(&value)], &[None, None]).is_ok()
    };
    TIMES.into_iter().any(takes) && !takes("?")
}
