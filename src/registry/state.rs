//! The contents of `_schemas` up to some offset.
//!
//! Invariant: compaction of the topic does not change the state, so a deletion has a tombstone for each spelling of its key.

use crate::formats::Forms;
use crate::records::{Key, Record, SchemaValue, Setting, subject_deletion};
use crate::subject::Subject;
use imbl::{HashMap, OrdMap, OrdSet};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::{Arc, OnceLock};
use uuid::Uuid;

/// The version of the reserved subject that lists the causes of the last skip of ids.
pub(crate) const SKIP_VERSION: i32 = 2;

/// A subject and the number of one of its versions.
pub(crate) type Place = (Subject, i32);

/// All schemas and settings. A clone shares what has not changed, so a request can keep one while the next record is applied.
#[derive(Clone, Default)]
pub struct State {
    versions: OrdMap<Place, Arc<Version>>,
    by_id: OrdSet<(i32, Place)>,
    by_guid: OrdSet<(Uuid, Place)>,
    /// By context.
    highest_ids: HashMap<String, i32>,
    /// By context: the events for which its ids have skipped ahead.
    skip_causes: HashMap<String, Vec<String>>,
    settings: HashMap<(Setting, Subject), Map<String, Value>>,
    /// The keys that other registries have written in another way than [`Key::encode`].
    spellings: HashMap<Key, BTreeSet<String>>,
}

/// A version of a subject.
#[derive(Clone)]
pub(crate) struct Version {
    pub(crate) subject: Subject,
    pub(crate) value: SchemaValue,
    pub(crate) guid: Uuid,
    /// Set by the first comparison; `None` if it cannot be parsed.
    pub(crate) forms: OnceLock<Option<Forms>>,
}

/// Why a record was skipped.
#[derive(Debug, thiserror::Error)]
pub enum InvalidRecord {
    #[error(transparent)]
    Value(#[from] serde_json::Error),
    /// If two of its nodes write at once, Redpanda ignores the later record.
    #[error("Redpanda wrote it for offset {0}, and ignores it at any other")]
    Misplaced(i64),
}

/// What is registered and not deleted.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub subjects: usize,
    pub schemas: usize,
}

impl State {
    /// Takes as long as a list of all versions.
    pub fn count(&self) -> Counts {
        let live = || self.all().filter(|one| !one.value.deleted);
        Counts {
            subjects: HashSet::<_>::from_iter(live().map(|one| &one.subject)).len(),
            schemas: HashSet::<_>::from_iter(live().map(|one| (&one.subject.context, one.value.id))).len(),
        }
    }

    /// The records that delete each subject softly, and all settings.
    pub fn delete_all_softly(&self) -> Vec<Record> {
        let live = self.all().filter(|one| !one.value.deleted);
        let latest = BTreeMap::from_iter(live.map(|one| (&one.subject, one.value.version)));
        let subjects = latest.into_iter().map(|(subject, version)| subject_deletion(subject, version));
        let settings =
            self.settings.keys().flat_map(|(kind, scope)| self.tombstones(&Key::Setting(*kind, scope.clone())));
        subjects.chain(settings).collect()
    }

    /// Applies the next record of the topic.
    ///
    /// # Errors
    /// It was skipped.
    pub fn apply(&mut self, offset: i64, key: &[u8], value: Option<&[u8]>) -> Result<(), InvalidRecord> {
        let text = str::from_utf8(key).unwrap_or_default();
        let fields: Value = serde_json::from_str(text).unwrap_or_default();
        let Some(key) = Key::parse(&fields) else { return Ok(()) };
        if key.encode() != text {
            self.spellings.entry(key.clone()).or_default().insert(text.to_owned());
        }
        let value = value.filter(|bytes| !bytes.is_empty()).map(serde_json::from_slice::<Map<_, _>>).transpose()?;
        if let (Key::Schema(subject, _), Some(value)) = (&key, &value) {
            // Even a record that is skipped has used its id.
            let id = serde_json::from_value(value.get("id").cloned().unwrap_or_default())?;
            let highest = self.highest_ids.entry(subject.context.clone()).or_default();
            *highest = i32::max(*highest, id);
        }
        let redpanda_offset = fields["seq"].as_i64();
        if let Some(meant) = redpanda_offset.filter(|meant| *meant != offset && value.is_some()) {
            return Err(InvalidRecord::Misplaced(meant));
        }
        match (key, value) {
            (Key::Schema(subject, number), Some(value)) => self.insert((subject, number), value)?,
            (Key::Schema(subject, number), None) => self.remove(&(subject, number)),
            (Key::Setting(kind, subject), Some(mut fields)) => {
                fields.retain(|name, value| !value.is_null() && !["subject", "offset", "ts"].contains(&name.as_str()));
                self.settings.insert((kind, subject), fields);
            }
            (Key::Setting(kind, subject), None) => drop(self.settings.remove(&(kind, subject))),
            (Key::DeleteSubject(subject), Some(mut value)) => {
                // Redpanda deletes all versions, whether or not it names one.
                let last = value.remove("version").filter(|_| redpanda_offset.is_none());
                let last = last.map_or(Ok(i32::MAX), serde_json::from_value)?;
                let deleted = self.versions(&subject).take_while(|one| one.value.version <= last);
                for place in Vec::from_iter(deleted.map(Version::place)) {
                    Arc::make_mut(&mut self.versions[&place]).value.deleted = true;
                }
            }
            (Key::ClearSubject(scope), Some(_)) => {
                let cleared = Vec::from_iter(self.within(&scope).filter(|one| one.value.deleted).map(Version::place));
                cleared.iter().for_each(|place| self.remove(place));
            }
            (Key::DeleteSubject(_) | Key::ClearSubject(_), None) => {}
        }
        Ok(())
    }

    fn insert(&mut self, place: Place, value: Map<String, Value>) -> Result<(), serde_json::Error> {
        if place.0.is_reserved() {
            if place.1 == SKIP_VERSION {
                let mut schema: Map<_, _> =
                    serde_json::from_str(value.get("schema").and_then(Value::as_str).unwrap_or_default())?;
                self.skip_causes
                    .insert(place.0.context, serde_json::from_value(schema.remove("causes").unwrap_or_default())?);
            }
            return Ok(());
        }
        let mut value = SchemaValue { version: place.1, ..serde_json::from_value(value.into())? };
        value.content.drop_defaults();
        self.remove(&place);
        self.by_id.insert((value.id, place.clone()));
        for guid in value.guids() {
            self.by_guid.insert((guid, place.clone()));
        }
        let version = Version { subject: place.0.clone(), guid: value.guid(), value, forms: OnceLock::new() };
        self.versions.insert(place, Arc::new(version));
        Ok(())
    }

    fn remove(&mut self, place: &Place) {
        let Some(old) = self.versions.remove(place) else { return };
        self.by_id.remove(&(old.value.id, place.clone()));
        for guid in old.value.guids() {
            self.by_guid.remove(&(guid, place.clone()));
        }
    }

    /// In the order of subjects and numbers, with the soft-deleted ones.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Version> {
        self.versions.values().map(Arc::as_ref)
    }

    pub(crate) fn versions<'a>(&'a self, subject: &Subject) -> impl DoubleEndedIterator<Item = &'a Version> + use<'a> {
        self.versions.range((subject.clone(), i32::MIN)..=(subject.clone(), i32::MAX)).map(|(_, one)| &**one)
    }

    /// Those that are not deleted.
    pub(crate) fn live<'a>(&'a self, subject: &Subject) -> impl DoubleEndedIterator<Item = &'a Version> + use<'a> {
        self.versions(subject).filter(|one| !one.value.deleted)
    }

    /// Those of a subject, or of a whole context.
    pub(crate) fn within<'a>(&'a self, scope: &'a Subject) -> impl Iterator<Item = &'a Version> {
        let later = self.versions.range((scope.clone(), i32::MIN)..).map(|(_, one)| &**one);
        later.take_while(|one| one.subject.context == scope.context && (scope.name.is_empty() || one.subject == *scope))
    }

    pub(crate) fn version(&self, subject: &Subject, number: i32) -> Option<&Version> {
        self.versions.get(&(subject.clone(), number)).map(Arc::as_ref)
    }

    /// In all contexts.
    pub(crate) fn with_id(&self, id: i32) -> impl Iterator<Item = &Version> {
        self.listed_under(&self.by_id, id)
    }

    pub(crate) fn with_guid(&self, guid: Uuid) -> impl Iterator<Item = &Version> {
        self.listed_under(&self.by_guid, guid)
    }

    fn listed_under<'a, K: Copy + Ord>(
        &'a self,
        index: &'a OrdSet<(K, Place)>,
        key: K,
    ) -> impl Iterator<Item = &'a Version> {
        let later = index.range((key, (Subject::default(), i32::MIN))..);
        later.take_while(move |(other, _)| *other == key).map(|(_, place)| &*self.versions[place])
    }

    /// The versions that refer to a subject, each with the number that it names.
    pub(crate) fn referring_to<'a>(&'a self, subject: &'a Subject) -> impl Iterator<Item = (&'a Version, i32)> {
        self.all().flat_map(move |one| {
            let all = one.value.content.references.iter();
            all.filter(move |to| Subject::parse(&to.subject, &one.subject.context) == *subject)
                .map(move |to| (one, to.version))
        })
    }

    pub(crate) fn highest_id(&self, context: &str) -> i32 {
        self.highest_ids.get(context).copied().unwrap_or(0)
    }

    pub(crate) fn has_skipped_for(&self, context: &str, cause: &str) -> bool {
        self.skip_causes.get(context).is_some_and(|causes| causes.iter().any(|known| known == cause))
    }

    pub(crate) fn own_settings(&self, kind: Setting, scope: &Subject) -> Option<&Map<String, Value>> {
        self.settings.get(&(kind, scope.clone()))
    }

    /// Each field as a subject has it, or else its context, the whole registry, or Confluent's default.
    pub(crate) fn settings(&self, kind: Setting, subject: &Subject) -> Map<String, Value> {
        let (name, default) = match kind {
            Setting::Config => ("compatibilityLevel", "BACKWARD"),
            Setting::Mode => ("mode", "READWRITE"),
        };
        let scopes = [Subject::parse(":.__GLOBAL:", ""), Subject::default(), subject.whole_context(), subject.clone()];
        let mut fields = Map::from_iter([(name.to_owned(), default.into())]);
        for own in scopes.iter().filter_map(|scope| self.own_settings(kind, scope)) {
            if fields[name] != "READONLY_OVERRIDE" {
                fields.extend(own.clone());
            }
        }
        fields
    }

    pub(crate) fn tombstones(&self, key: &Key) -> Vec<Record> {
        let others = self.spellings.get(key).into_iter().flatten().cloned();
        others.chain([key.encode()]).map(|key| (key, None)).collect()
    }
}

impl Version {
    pub(crate) fn place(&self) -> Place {
        (self.subject.clone(), self.value.version)
    }

    pub(crate) fn key(&self) -> Key {
        Key::Schema(self.subject.clone(), self.value.version)
    }
}
