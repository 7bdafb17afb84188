//! The contents of `_schemas` up to some offset.
//!
//! Invariant: compaction of the topic does not change the state, so a deletion has a tombstone for each spelling of its key.

use crate::formats::Forms;
use crate::records::{Key, Record, SchemaValue, Setting, subject_deletion};
use crate::subject::Subject;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};
use uuid::Uuid;

const RANGES: u128 = 1000;
pub(crate) const IDS_PER_RANGE: i32 = 1_000_000;

/// A subject and the number of one of its versions.
type Place = (Subject, i32);

/// All schemas and settings.
#[derive(Clone, Default)]
pub struct State {
    versions: BTreeMap<Place, Arc<Version>>,
    by_id: HashMap<i32, BTreeSet<Place>>,
    by_guid: HashMap<Uuid, BTreeSet<Place>>,
    /// By context.
    highest_ids: HashMap<String, i32>,
    /// New ids are above this one.
    skipped_ids: i32,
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

impl State {
    /// An empty state for a cluster whose records may carry ids that the topic lacks. `seed` selects a range of ids far from those.
    pub fn beside_unknown_ids(seed: u128) -> State {
        State { skipped_ids: (1 + (seed % RANGES) as i32) * IDS_PER_RANGE, ..State::default() }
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
    /// Its value is invalid, and was skipped.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), serde_json::Error> {
        let text = str::from_utf8(key).unwrap_or_default();
        let Some(key) = Key::parse(text) else { return Ok(()) };
        if key.encode() != text {
            self.spellings.entry(key.clone()).or_default().insert(text.to_owned());
        }
        let value = value.filter(|bytes| !bytes.is_empty()).map(serde_json::from_slice::<Map<_, _>>).transpose()?;
        match (key, value) {
            (Key::Schema(subject, number), Some(value)) => self.insert((subject, number), value)?,
            (Key::Schema(subject, number), None) => self.remove(&(subject, number)),
            (Key::Setting(kind, subject), Some(mut fields)) => {
                fields.retain(|name, value| !value.is_null() && !["subject", "offset", "ts"].contains(&name.as_str()));
                self.settings.insert((kind, subject), fields);
            }
            (Key::Setting(kind, subject), None) => drop(self.settings.remove(&(kind, subject))),
            (Key::DeleteSubject(subject), Some(mut value)) => {
                let last = serde_json::from_value(value.remove("version").unwrap_or_default())?;
                for (_, version) in self.versions.range_mut((subject.clone(), i32::MIN)..=(subject, last)) {
                    Arc::make_mut(version).value.deleted = true;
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
        // Even a value that is otherwise invalid has used its id.
        let id = serde_json::from_value(value.get("id").cloned().unwrap_or_default())?;
        let highest = self.highest_ids.entry(place.0.context.clone()).or_default();
        *highest = i32::max(*highest, id);
        if place.0.is_reserved() {
            return Ok(());
        }
        let mut value = SchemaValue { version: place.1, ..serde_json::from_value(value.into())? };
        value.content.drop_defaults();
        let stored_guid = value.unknown.get("guid").and_then(|guid| guid.as_str()?.parse().ok());
        let guid = stored_guid.unwrap_or_else(|| value.content.guid());
        self.remove(&place);
        self.by_id.entry(id).or_default().insert(place.clone());
        self.by_guid.entry(guid).or_default().insert(place.clone());
        let version = Version { subject: place.0.clone(), value, guid, forms: OnceLock::new() };
        self.versions.insert(place, Arc::new(version));
        Ok(())
    }

    fn remove(&mut self, place: &Place) {
        let Some(old) = self.versions.remove(place) else { return };
        self.by_id.entry(old.value.id).or_default().remove(place);
        self.by_guid.entry(old.guid).or_default().remove(place);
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
        self.by_id.get(&id).into_iter().flatten().map(|place| &*self.versions[place])
    }

    pub(crate) fn with_guid(&self, guid: Uuid) -> impl Iterator<Item = &Version> {
        self.by_guid.get(&guid).into_iter().flatten().map(|place| &*self.versions[place])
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

    /// The highest id that a record may carry.
    pub(crate) fn used_ids(&self, context: &str) -> i32 {
        self.highest_id(context).max(self.skipped_ids)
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
