//! Rules out records cheaply: those with a schema by decoding only the fields that conditions read, and plain JSON by a string that it
//! lacks.
//!
//! Invariant: it rules out only records that cannot match, and none that a decoder would refuse. The caller examines all others as usual.

use super::codec::Schema;
use super::{Part, Registry, Tag, Tagged};
use crate::filter::Filter;
use crate::record::RecordView;
use memchr::memmem::Finder;
use std::sync::Arc;

/// So many are examined in full, so that the user learns if a topic has invalid JSON.
const SAMPLES: usize = 100;

/// What the conditions of a search demand.
#[derive(Debug)]
pub struct Sieve {
    /// Those that read only named fields of the value, and headers.
    filters: Vec<Filter>,
    names: Vec<String>,
    strings: Vec<Finder<'static>>,
    plain_records: usize,
    /// The topic and the schema of the last record. The registry's cache would take longer than the decoding.
    last: Option<(String, Tag, Arc<Schema>)>,
}

impl Sieve {
    /// `None` if it could rule out nothing.
    pub fn new(filters: &[Filter]) -> Option<Sieve> {
        let strings = Vec::from_iter(
            filters.iter().flat_map(Filter::required_strings).map(|text| Finder::new(text).into_owned()),
        );
        let filters = Vec::from_iter(filters.iter().filter(|filter| filter.only_named_fields().is_some()).cloned());
        let names = Vec::from_iter(filters.iter().filter_map(Filter::only_named_fields).flatten().cloned());
        (!names.is_empty() || !strings.is_empty()).then_some(Sieve {
            filters,
            names,
            strings,
            plain_records: 0,
            last: None,
        })
    }

    /// Whether a record of this topic is known not to match. May wait for the registry.
    pub fn rules_out(&mut self, registry: Option<&Registry>, topic: &str, record: &RecordView<'_>) -> bool {
        let Some(value) = record.value else { return false };
        let Some(tagged) = Tagged::find(Part::Value, value, record.headers) else {
            self.plain_records += 1;
            let lacks_string = || self.strings.iter().any(|string| string.find(value).is_none());
            // An escape sequence could spell the string.
            return self.plain_records > SAMPLES
                && value.starts_with(b"{")
                && lacks_string()
                && memchr::memchr(b'\\', value).is_none();
        };
        let registry = registry.filter(|_| !self.names.is_empty());
        registry.and_then(|registry| self.decode(registry, topic, tagged)).is_some_and(|json| {
            Filter::all_match(&self.filters, &RecordView { value: Some(json.as_bytes()), ..*record }) == Ok(false)
        })
    }

    fn decode(&mut self, registry: &Registry, topic: &str, Tagged { tag, data }: Tagged<'_>) -> Option<String> {
        if self.last.as_ref().is_none_or(|(last_topic, last_tag, _)| *last_tag != tag || last_topic != topic) {
            self.last = Some((topic.to_owned(), tag, registry.schema((tag, Some(Part::Value.subject(topic)))).ok()?));
        }
        self.last.as_ref()?.2.decode_fields(&data, &self.names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Headers;

    #[test]
    fn plain_json_is_ruled_out_only_if_it_cannot_match() {
        let values = [
            r#"{"a":"x","b":1}"#,
            r#"{"a":"\u0078"}"#,
            r#"{"a":"y","b":1.0}"#,
            r#"{"a":true,"b":"1"}"#,
            r#"{"a":null}"#,
            "{}",
        ];
        let conditions = [
            "a=x",
            "a!=x",
            "a=x or b=1",
            "a=x and b=1",
            "b=1",
            "b=1.00",
            "a=true",
            "a=null",
            "a=\"\"",
            "$.a == x",
            "$.a != x",
            "$..a == \"y\"",
        ];
        let mut ruled_out = 0;
        for (condition, value) in conditions.iter().flat_map(|condition| values.map(|value| (condition, value))) {
            let (filter, mut empty) = (Filter::parse(condition).unwrap(), Vec::new());
            let headers = Headers::written(&[] as &[(&str, _)], &mut empty);
            let record =
                RecordView { offset_delta: 0, timestamp_delta: 0, key: None, value: Some(value.as_bytes()), headers };
            let sieve =
                Sieve::new(std::slice::from_ref(&filter)).map(|sieve| Sieve { plain_records: SAMPLES, ..sieve });
            if sieve.is_some_and(|mut sieve| sieve.rules_out(None, "t", &record)) {
                assert!(!filter.matches(&record), "{condition} on {value}");
                ruled_out += 1;
            }
        }
        // Four values each for the conditions that need the string x, and four for y.
        assert_eq!(ruled_out, 16);
    }
}
