//! Finds the fields and headers that conditions name and no record has, and a field that the word `value` hides.
//!
//! Invariant: once each of them has appeared, records after the first few cost nothing.

use super::condition::{Evaluation, Subject, Term, Test};
use super::{Filter, Node, ParsedValue};
use crate::record::RecordView;
use crate::types::most_similar;
use std::collections::BTreeSet;

/// The records whose names are candidates for a suggestion.
const SAMPLES_MAX: u64 = 100;
const NAMES_MAX: usize = 500;
const NAME_BYTES_MAX: usize = 100;
/// The hints, and the names in one hint.
const LISTED_MAX: usize = 10;

/// The fields of conditions that no record has had so far.
#[derive(Debug, Default)]
pub struct MissingFields {
    /// Each name with the test for its existence.
    missing: Vec<(String, Term)>,
    found_names: BTreeSet<String>,
    records: u64,
    has_json: bool,
    /// Whether a condition compares the whole value, and the field that it may mean.
    compares_value: bool,
    hidden_field: Option<&'static str>,
}

impl MissingFields {
    /// Starts with all fields of these conditions.
    pub fn new(filters: &[Filter]) -> MissingFields {
        let mut missing: Vec<(String, Term)> = Vec::new();
        for Term { subject, .. } in filters.iter().flat_map(|filter| filter.condition.terms()) {
            let name = match subject {
                Subject::Header(name) => format!("header.{name}"),
                // A path with a filter can select nothing although its fields exist.
                Subject::Path { name, .. } if !name.contains('?') => name.clone(),
                Subject::Path { .. } | Subject::Key | Subject::Value => continue,
            };
            if missing.iter().all(|(other, _)| *other != name) {
                missing.push((name, Term { subject: subject.clone(), test: Test::Exists, is_negated: false }));
            }
        }
        let mut terms = filters.iter().flat_map(|filter| filter.condition.terms());
        let compares_value =
            terms.any(|term| matches!(term.subject, Subject::Value) && !matches!(term.test, Test::Matches(_)));
        MissingFields { missing, compares_value, ..MissingFields::default() }
    }

    /// Removes the fields that this record has.
    pub fn add_record(&mut self, record: &RecordView<'_>) {
        self.add_parsed(record, &ParsedValue::new(record.value.unwrap_or_default()));
    }

    /// The same for a record whose value others parse too.
    pub fn add_parsed(&mut self, record: &RecordView<'_>, value: &ParsedValue<'_>) {
        self.records += 1;
        if self.compares_value
            && self.hidden_field.is_none()
            && self.records <= SAMPLES_MAX
            && let Ok(Some(document)) = value.get()
        {
            self.hidden_field =
                ["value", "payload"].into_iter().find(|name| document.root().fields_named(name).next().is_some());
        }
        if self.missing.is_empty() {
            return;
        }
        let mut evaluation = Evaluation::new(record, value);
        self.missing.retain(|(_, term)| evaluation.term_holds(term) == Ok(false));
        self.has_json |= evaluation.json().is_some();
        if self.records <= SAMPLES_MAX {
            if let Some(root) = evaluation.json() {
                self.add_fields("", root);
            }
            for (name, _) in record.headers.take(NAMES_MAX) {
                self.add_name(format!("header.{}", String::from_utf8_lossy(name)));
            }
        }
    }

    /// Whether further records can change the hints.
    pub fn needs_records(&self) -> bool {
        !self.missing.is_empty() || (self.compares_value && self.records < SAMPLES_MAX)
    }

    /// A hint for each field that is still missing. There are none before the first record.
    pub fn hints(&self) -> Vec<String> {
        let missing = self.missing.iter().filter(|_| self.records > 0).take(LISTED_MAX);
        missing
            .map(|(name, term)| format!("no record so far has the field {name}{}", self.advice(name, term)))
            .chain(self.hidden_field.map(|name| format!("{name} means the whole value; for the field, write $.{name}")))
            .collect()
    }

    fn advice(&self, name: &str, term: &Term) -> String {
        let name = name.trim_start_matches(['$', '.']);
        let names = || self.found_names.iter().map(String::as_str);
        let nested = || names().find(|found| found.ends_with(&format!(".{name}")));
        match most_similar(name, names()).or_else(nested) {
            Some(similar) => format!("; the most similar one is {similar}"),
            None if !self.has_json && matches!(term.subject, Subject::Path { .. }) => {
                "; the values are not JSON, so use value~TEXT".into()
            }
            None if self.found_names.is_empty() => String::new(),
            None => format!("; the fields include {}", names().take(LISTED_MAX).collect::<Vec<_>>().join(", ")),
        }
    }

    fn add_fields(&mut self, path: &str, json: Node<'_>) {
        if let Some(first) = json.item(0) {
            self.add_fields(&format!("{path}[*]"), first);
        }
        for field in json.fields() {
            let name = if path.is_empty() { field.name().to_owned() } else { format!("{path}.{}", field.name()) };
            if self.add_name(name.clone()) {
                self.add_fields(&name, field);
            }
        }
    }

    /// Returns whether the name is within the limits.
    fn add_name(&mut self, name: String) -> bool {
        let fits = self.found_names.len() < NAMES_MAX && name.len() <= NAME_BYTES_MAX;
        self.found_names.extend(fits.then_some(name));
        fits
    }
}
