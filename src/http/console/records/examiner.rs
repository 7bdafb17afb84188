//! Decides whether a stored record matches a search, and keeps what its output needs.
//!
//! Invariant: a record that was not decoded is a gap if the answer depends on its content, and never a record that does not match.

use super::conditions::Conditions;
use super::presenter::{Presenter, Shown};
use super::record::{Detail, Record};
use crate::tools::filter::{Filter, JsonPath, MissingFields, TooExpensive};
use crate::tools::scan::{self, Cause, Examined};
use crate::tools::schema::{Part, Sieve};
use std::cell::RefCell;

/// The conditions of a search, and the form of its results.
pub(super) struct Examiner {
    conditions: Conditions,
    pub(super) presenter: Presenter,
    /// The fields of values that get columns of their own.
    columns: Vec<JsonPath>,
    detail: Detail,
    missing_fields: RefCell<MissingFields>,
    sieve: Option<Sieve>,
}

impl Examiner {
    pub(super) fn new(
        conditions: Conditions,
        presenter: Presenter,
        columns: Vec<JsonPath>,
        detail: Detail,
    ) -> Examiner {
        let missing_fields = MissingFields::new(if detail == Detail::Preview { &conditions.filters } else { &[] });
        let needs_content = detail != Detail::Stored || conditions.reads(Part::Key) || conditions.reads(Part::Value);
        let presenter = if needs_content { presenter } else { presenter.without_registry() };
        Examiner {
            sieve: Sieve::new(&conditions.filters),
            conditions,
            presenter,
            columns,
            detail,
            missing_fields: missing_fields.into(),
        }
    }

    /// May wait for the schema registry. The result is boxed, because a merge of partitions moves it often.
    pub(super) fn examine(&mut self, record: &scan::Record<'_>) -> Examined<Box<Record>> {
        if let Some(sieve) = &mut self.sieve
            && self.presenter.shows_values_whole()
            && !self.missing_fields.get_mut().needs_records()
            && sieve.rules_out(self.presenter.usable_registry(), &record.partition.0, record.stored)
        {
            return Examined::NoMatch;
        }
        let examined = self.presenter.present(record.stored, |shown| {
            // A hint about the fields of a value that was not decoded would be a guess.
            if shown.undecoded[Part::Value as usize].is_none() {
                self.missing_fields.borrow_mut().add_parsed(&shown.searched, shown.json);
            }
            self.examine_shown(record, shown)
        });
        examined.unwrap_or_else(|error| Examined::Gap(Cause::TooExpensive(error.to_string())))
    }

    /// Why the conditions may not mean what the user wants.
    pub(super) fn hints(&self) -> Vec<String> {
        let spellings = self.conditions.filters.iter().filter_map(Filter::hint).map(str::to_owned);
        spellings.chain(self.missing_fields.borrow().hints()).collect()
    }

    fn examine_shown(
        &self,
        record: &scan::Record<'_>,
        shown: &Shown<'_>,
    ) -> Result<Examined<Box<Record>>, TooExpensive> {
        let is_match = self.conditions.matches(shown)?;
        for part in [Part::Key, Part::Value] {
            if let Some(cause) = &shown.undecoded[part as usize]
                && self.needs(part, cause, is_match)
            {
                return Ok(Examined::Gap(cause.clone()));
            }
        }
        if !is_match {
            return Ok(Examined::NoMatch);
        }
        let kept = Record::new(record, shown, self.detail);
        let kept = match self.detail {
            Detail::Whole => kept.with_supplements(shown, &self.presenter),
            Detail::Preview | Detail::Page => kept.with_subjects(shown, &self.presenter.subjects),
            Detail::Stored => return Ok(Examined::Match(kept.into())),
        };
        kept.with_columns(shown, &self.columns, self.detail).map(|kept| Examined::Match(kept.into()))
    }

    /// Whether the answer depends on a key or value that was not decoded for this cause.
    fn needs(&self, part: Part, cause: &Cause, is_match: bool) -> bool {
        if !is_match {
            return self.conditions.reads(part);
        }
        // A text that was found stays found, but a filter can be negated.
        let is_in_doubt = self.conditions.filters_read(part);
        // A page labels such a record. A download has its exact bytes, but no columns, and would differ once the registry is back.
        let is_missed = cause.ends_scan() || (part == Part::Value && !self.columns.is_empty());
        is_in_doubt || (self.detail == Detail::Whole && is_missed)
    }
}
