//! Copies the compatibility levels, and the other settings that decide what a subject accepts.

use super::Transfer;
use crate::schema::contents::{self, found};
use crate::schema::gaps::Gaps;
use crate::tools::schema::{Error, Registry, path_segment};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// Each with its default.
const SETTINGS: [(&str, &str); 5] = [
    ("compatibilityLevel", ""),
    ("compatibilityPolicy", "\"STRICT\""),
    ("compatibilityGroup", ""),
    ("normalize", "false"),
    ("validateNewSchemas", "true"),
];

impl Transfer<'_> {
    pub(super) fn copy_levels(&self, gaps: &mut Gaps) -> Result<(), Error> {
        let both = [self.source, self.target];
        let subjects = self.subjects();
        // The global level would also change other subjects.
        if self.present.keys().all(|(subject, _)| subjects.contains(subject.as_str())) {
            gaps.tolerate(&both, "could not copy the global level", self.copy_global_level())?;
        }
        let live = self.wanted.iter().filter(|(place, version)| !version.is_deleted && self.has_arrived(place));
        for subject in BTreeSet::from_iter(live.map(|((subject, _), _)| subject)) {
            gaps.tolerate(&both, &format!("could not copy the level of {subject}"), self.copy_level(subject))?;
        }
        Ok(())
    }

    fn copy_global_level(&self) -> Result<(), Error> {
        let (wanted, present) = (self.source.call("GET", "/config", "")?, self.target.call("GET", "/config", "")?);
        self.configure("/config", changes(&wanted, &present))
    }

    fn copy_level(&self, subject: &str) -> Result<(), Error> {
        let path = format!("/config/{}", path_segment(subject));
        let wanted = contents::config(self.source, subject)?;
        let mut changes = changes(&wanted, &contents::config(self.target, subject)?);
        let has_own = |registry: &Registry| found(registry.call("GET", &path, "")).map(|own| own.is_some());
        // A level of its own stays when the global one changes.
        if has_own(self.source)? && !has_own(self.target)? {
            changes.insert("compatibilityLevel".into(), wanted["compatibilityLevel"].clone());
        }
        self.configure(&path, changes)
    }

    fn configure(&self, path: &str, mut changes: Map<String, Value>) -> Result<(), Error> {
        if let Some(level) = changes.remove("compatibilityLevel").filter(|level| !level.is_null()) {
            changes.insert("compatibility".into(), level);
        }
        if changes.is_empty() { Ok(()) } else { self.target.call("PUT", path, &json!(changes).to_string()).map(drop) }
    }
}

/// The settings that turn one configuration into another.
fn changes(wanted: &Value, present: &Value) -> Map<String, Value> {
    let differences = SETTINGS.into_iter().filter_map(|(name, default)| {
        let value = |config: &Value| {
            Some(config[name].clone()).filter(|value| !value.is_null()).or_else(|| default.parse().ok())
        };
        let wanted = value(wanted)?;
        (Some(&wanted) != value(present).as_ref()).then(|| (name.to_owned(), wanted))
    });
    differences.collect()
}
