//! The conditions of a search.

use super::presenter::Shown;
use crate::console::address::Fields;
use crate::error::HttpError;
use crate::tools::filter::{Filter, JsonPath, ParsedValue, TooExpensive, unescape};
use crate::tools::schema::Part;
use memchr::memmem::Finder;

/// Conditions in the field `where`, at most.
pub(super) const FILTERS_MAX: usize = 10;

/// A text to search for. It is found however JSON escapes it.
#[derive(Debug)]
struct SearchText(Finder<'static>);

impl SearchText {
    fn new(text: &str) -> SearchText {
        SearchText(Finder::new(text).into_owned())
    }

    /// The bytes need not be valid JSON: they can be cut off, or have JSON inside a line of a log.
    fn is_in(&self, bytes: &[u8]) -> bool {
        self.0.find(bytes).is_some() || unescape(bytes).is_some_and(|bytes| self.0.find(&bytes).is_some())
    }
}

type Text = Option<SearchText>;

/// The conditions that a record must meet. Those that are `None` match all records.
#[derive(Debug)]
pub(super) struct Conditions {
    /// The conditions of `klamm consume --where`.
    pub(super) filters: Vec<Filter>,
    /// A text in the key, the value or a header.
    text: Text,
    key: Text,
    /// A text in the value, or in the part of it that `path` selects.
    value: Text,
    path: Option<JsonPath>,
    header: Text,
}

impl Conditions {
    /// Whether a query has any conditions, valid or not.
    pub(super) fn are_in(query: &Fields) -> bool {
        query.all("where").chain([query.get("path")]).any(|text| !text.trim().is_empty())
            || ["text", "key", "value", "header"].into_iter().any(|name| !query.get(name).is_empty())
    }

    pub(super) fn parse(query: &Fields) -> Result<Conditions, HttpError> {
        let filters: Vec<&str> = query.all("where").map(str::trim).filter(|text| !text.is_empty()).collect();
        if filters.len() > FILTERS_MAX {
            return Err(HttpError::invalid("where", format!("Enter at most {FILTERS_MAX} conditions.")));
        }
        let filters = filters.into_iter().map(Filter::parse).collect::<Result<_, _>>();
        let path = Some(query.get("path").trim()).filter(|path| !path.is_empty()).map(JsonPath::parse).transpose();
        let text = |name| Some(query.get(name)).filter(|text| !text.is_empty()).map(SearchText::new);
        Ok(Conditions {
            filters: filters.map_err(|error| HttpError::invalid("where", error))?,
            text: text("text"),
            key: text("key"),
            value: text("value"),
            path: path.map_err(|error| {
                HttpError::invalid("path", format!("Enter a JSONPath such as $.customer.id: {error}."))
            })?,
            header: text("header"),
        })
    }

    /// Whether a condition depends on the key or the value.
    pub(super) fn reads(&self, part: Part) -> bool {
        let has_own = match part {
            Part::Key => self.key.is_some(),
            Part::Value => self.value.is_some() || self.path.is_some(),
        };
        has_own || self.text.is_some() || self.filters_read(part)
    }

    /// The same for the conditions in `where`.
    pub(super) fn filters_read(&self, part: Part) -> bool {
        self.filters.iter().any(|filter| if part == Part::Key { filter.reads_key() } else { filter.reads_value() })
    }

    pub(super) fn matches(&self, shown: &Shown<'_>) -> Result<bool, TooExpensive> {
        let record = &shown.searched;
        let has = |bytes: Option<&[u8]>, text: &SearchText| bytes.is_some_and(|bytes| text.is_in(bytes));
        let in_headers =
            |text: &SearchText| { record.headers }.any(|(name, value)| has(Some(name), text) || has(value, text));
        Ok(self.text.as_ref().is_none_or(|text| has(record.value, text) || has(record.key, text) || in_headers(text))
            && self.key.as_ref().is_none_or(|text| has(record.key, text))
            && self.header.as_ref().is_none_or(in_headers)
            && match &self.path {
                None => self.value.as_ref().is_none_or(|text| has(record.value, text)),
                Some(path) => self.matches_at(shown.json, path)?,
            }
            && Filter::all_match_parsed(&self.filters, record, shown.json)?)
    }

    /// Whether `path` selects something in a JSON value that contains the text in `self.value`.
    fn matches_at(&self, value: &ParsedValue<'_>, path: &JsonPath) -> Result<bool, TooExpensive> {
        let Some(document) = value.get()? else { return Ok(false) };
        let nodes = path.select(document)?;
        Ok(nodes.into_iter().any(|found| match (found.value().as_str(), &self.value) {
            (_, None) => true,
            (Some(found), Some(text)) => text.is_in(found.as_bytes()),
            (None, Some(text)) => text.is_in(found.to_string().as_bytes()),
        }))
    }
}
