//! The subjects of a topic and of its records, for the form that sends one and for the labels on pages.

use crate::console::address::Address;
use crate::console::request::PageRequest;
use crate::registry::InProcess;
use crate::tools::schema::{self, Format, Part, Registry, Tag, Tagged, ask_briefly};
use crate::tools::write::SubjectLookup;
use maud::{Html, html};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

/// Asks the registry each question once. Its methods block.
#[derive(Debug, Default)]
pub(super) struct Subjects {
    registry: Option<Arc<Result<Registry, schema::Error>>>,
    /// Only the built-in registry has pages.
    is_built_in: bool,
    topic: String,
    /// For keys and for values.
    exists: [OnceLock<bool>; 2],
    versions: Mutex<HashMap<(Tag, String), Option<SubjectVersion>>>,
}

/// Where a schema is registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SubjectVersion {
    pub(super) subject: String,
    pub(super) version: i64,
    has_page: bool,
}

impl Subjects {
    pub(super) fn new(request: &PageRequest, topic: &str) -> Subjects {
        let is_built_in = request.running.registry.is_none();
        Subjects { registry: registry_of(request), is_built_in, topic: topic.into(), ..Subjects::default() }
    }

    /// The subject of the topic's keys or values, if it exists.
    pub(super) fn of_topic(&self, part: Part) -> Option<String> {
        let ask = || {
            let (registry, subject) = (self.registry.clone()?, part.subject(&self.topic));
            ask_briefly(move || format_of(&registry, &subject).is_ok_and(|format| format.is_some()))
        };
        self.exists[part as usize].get_or_init(|| ask() == Some(true)).then(|| part.subject(&self.topic))
    }

    /// The same, but only if this key or value names no schema.
    pub(super) fn ignored_by<'h>(
        &self,
        part: Part,
        bytes: Option<&[u8]>,
        headers: impl Iterator<Item = (&'h [u8], Option<&'h [u8]>)>,
    ) -> Option<String> {
        Tagged::find(part, bytes?, headers).is_none().then(|| self.of_topic(part))?
    }

    pub(super) fn version(&self, part: Part, tag: Tag) -> Option<SubjectVersion> {
        let registry = self.registry.as_deref()?.as_ref().ok()?;
        let key = (tag, part.subject(&self.topic));
        if let Some(known) = self.versions.lock().get(&key) {
            return known.clone();
        }
        let found = registry.find_version(tag, &key.1);
        let found = found.map(|(subject, version)| SubjectVersion { subject, version, has_page: self.is_built_in });
        self.versions.lock().insert(key, found.clone());
        found
    }
}

impl SubjectVersion {
    pub(super) fn render(&self) -> Html {
        let text = html! { (self.subject) ", version " (self.version) };
        let address = Address::new("schemas").with("subject", &self.subject).with("version", &self.version.to_string());
        html! { @if self.has_page { a href=(address) { (text) } } @else { span.note { (text) } } }
    }
}

/// Asks the viewer's registry before a write.
pub(super) fn subject_lookup(request: &PageRequest) -> Option<SubjectLookup> {
    let registry = registry_of(request)?;
    Some(Arc::new(move |subject: &str| format_of(&registry, subject)))
}

fn format_of(registry: &Result<Registry, schema::Error>, subject: &str) -> Result<Option<Format>, String> {
    registry.as_ref().map_err(ToString::to_string)?.subject_format(subject).map_err(|error| error.to_string())
}

/// The configured registry, or else the built-in one with the viewer's rights.
pub(super) fn registry_of(request: &PageRequest) -> Option<Arc<Result<Registry, schema::Error>>> {
    request.running.registry.clone().or_else(|| {
        let transport = InProcess(request.running.context.registry.clone()?, request.viewer.clone());
        Some(Arc::new(Ok(Registry::built_in(transport).within(request.services().config.max_memory))))
    })
}
