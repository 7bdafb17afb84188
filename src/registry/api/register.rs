//! Looks a schema up, tests its compatibility, and registers it.
//!
//! Invariant: a request can be repeated. A schema that its subject has is neither checked nor stored again.

use super::read::to_json;
use super::{Call, Decision, Right};
use crate::Error;
use crate::formats::{Budget, Defaults, Form, Mismatch, Parsed, Rules};
use crate::records::{Content, Key, SchemaValue, Setting};
use crate::state::Version;
use crate::subject::Subject;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The body of these requests.
#[derive(Deserialize)]
struct Submission {
    #[serde(flatten)]
    content: Content,
    id: Option<i32>,
    version: Option<i32>,
}

/// A parsed submission.
struct Candidate<'s> {
    subject: &'s Subject,
    /// With the text as it was sent.
    content: Content,
    id: Option<i32>,
    version: Option<i32>,
    parsed: Parsed,
    form: Form,
    config: Value,
    budget: Budget,
}

impl<'a> Call<'a> {
    pub(super) fn look_up(&self, subject: &Subject) -> Result<&'a Version, Error> {
        self.version(subject, "latest", self.flag("deleted"))?;
        let mut candidate = self.candidate(subject)?;
        let mut equal = self.equal_versions(&candidate);
        if candidate.content.format() == "PROTOBUF" && !spells_map_entries(&candidate.content) {
            // Python sends a descriptor, and has no other way to find a schema that was registered from its file.
            candidate.parsed.hide_map_entries();
            equal.extend(self.equal_versions(&candidate));
        }
        equal.into_iter().find(|one| self.flag("deleted") || !one.value.deleted).ok_or(Error::NoSchema)
    }

    /// Tests against one version, or as a registration would.
    pub(super) fn test_compatibility(&self, subject: &Subject, number: Option<&str>) -> Result<Value, Error> {
        let chosen = match number.map(|number| self.version(subject, number, false)) {
            Some(Err(Error::NoSubject(_))) => match number.and_then(|number| number.parse().ok()) {
                Some(number @ 1..) => return Err(Error::NoVersion(number)),
                _ => None,
            },
            other => other.transpose()?,
        };
        let candidate = self.candidate(subject)?;
        let equal = self.equal_versions(&candidate);
        let is_known = equal.iter().any(|one| !one.value.deleted);
        if !is_known {
            self.check(&candidate, equal.first().copied())?;
        }
        let conflict = if is_known && chosen.is_none() { None } else { self.find_conflict(&candidate, chosen)? };
        let mut response = json!({"is_compatible": conflict.is_none()});
        if self.flag("verbose") {
            response["messages"] = conflict.into_iter().collect();
        }
        Ok(response)
    }

    pub(super) fn register(&self, subject: &Subject) -> Result<Decision, Error> {
        let candidate = self.candidate(subject)?;
        let equal = self.equal_versions(&candidate);
        let is_same = |one: &&&Version| {
            let SchemaValue { id, version, deleted, .. } = one.value;
            !deleted
                && candidate.id.is_none_or(|given| given == id)
                && candidate.version.is_none_or(|given| given == version)
        };
        if let Some(known) = equal.iter().find(is_same) {
            return Ok(self.describe(known)?.into());
        }
        if subject.context.is_empty() && (self.request.is_contract)(&subject.name) {
            // A producer must not loosen its own contract.
            self.authorize(Right::Alter, subject)?;
        }
        subject.check().ok().filter(|()| !subject.name.is_empty()).ok_or(Error::InvalidSubject)?;
        let last = self.state.versions(subject).next_back().map_or(0, |last| last.value.version);
        let next =
            last.checked_add(1).ok_or_else(|| Error::NotPermitted("The subject has used its last version".into()));
        let version = candidate.version.map_or(next.clone(), Ok)?;
        let mut left_to_source = None;
        let mut source_guid = None;
        let (id, content) = if self.writable_mode(subject)? == "IMPORT" {
            let (id, content) = self.import(&candidate, version)?;
            left_to_source = self.leave_ids_after(subject, id).filter(|_| self.flag("skipIds"));
            source_guid = self.parameters("guid").find_map(|guid| guid.parse().ok());
            (Some(id), content)
        } else if candidate.id.is_some() || Ok(version) != next {
            return Err(Error::NotPermitted(format!(
                "Subject {subject} is not in import mode. Send no id and no version"
            )));
        } else {
            self.admit(candidate, equal.first().copied())?
        };
        let (id, skip) = id.map_or_else(|| self.next_id(subject), |id| Ok((id, None)))?;
        let mut value = SchemaValue { subject: subject.to_string(), version, id, content, ..SchemaValue::default() };
        if let Some(guid) = source_guid {
            value.keep_guid(guid);
        }
        let mut records = Vec::from_iter(self.new_context(subject));
        records.extend(skip.or(left_to_source));
        records.push(Key::Schema(subject.clone(), version).with(&value));
        Ok(Decision { records, ..to_json(&value, value.guid()).into() })
    }

    fn candidate<'s>(&self, subject: &'s Subject) -> Result<Candidate<'s>, Error> {
        let Submission { mut content, id, version } = self.body()?;
        content.drop_defaults();
        let changes_only_metadata =
            content.schema.is_empty() && (content.metadata.is_some() || content.rule_set.is_some());
        if let Some(latest) = self.state.live(subject).next_back().filter(|_| changes_only_metadata) {
            content =
                Content { metadata: content.metadata, rule_set: content.rule_set, ..latest.value.content.clone() };
        }
        let config = Value::from(self.state.settings(Setting::Config, subject));
        let form = if self.flag("normalize") || config["normalize"] == true { Form::Normalized } else { Form::Plain };
        let budget = Budget::default();
        let mut parsed = self.parse_new(&mut content, &subject.context, &budget)?;
        if self.flag("normalize") && spells_map_entries(&content) {
            // Java's serializer spells the entries out, but takes its indexes from the normalized schema.
            parsed.hide_map_entries();
        }
        // Clients send 0 or −1 for none.
        let [id, version] = [id, version].map(|number| number.filter(|number| *number > 0));
        Ok(Candidate { subject, content, id, version, parsed, form, config, budget })
    }

    /// Exact matches first, then the newest, with the deleted ones.
    fn equal_versions(&self, candidate: &Candidate<'_>) -> Vec<&'a Version> {
        self.select_equal(candidate, self.state.versions(candidate.subject).rev())
    }

    fn select_equal(&self, new: &Candidate<'_>, versions: impl Iterator<Item = &'a Version>) -> Vec<&'a Version> {
        let forms = new.parsed.forms();
        let references = BTreeSet::from_iter(&new.content.references);
        let mut equal = Vec::new();
        let mut sorted = Vec::new();
        for version in versions {
            let old = &version.value.content;
            // Java's serializer sends the types of references in their place.
            let may_be_inlined = old.format() == "AVRO" && references.is_empty() && !version.value.deleted;
            let has_same_parts = old.format() == new.content.format()
                && (may_be_inlined || BTreeSet::from_iter(&old.references) == references)
                && (new.content.metadata.is_none() || new.content.metadata == old.metadata)
                && (new.content.rule_set.is_none() || new.content.rule_set == old.rule_set);
            // Each version is parsed for this only once, so it does not count for the request.
            let parse = || self.parse_stored(version, &Budget::default()).ok().map(|parsed| parsed.forms());
            match has_same_parts.then(|| version.forms.get_or_init(parse)) {
                Some(Some(old)) if old.equal(&forms, new.form) => equal.push(version),
                Some(Some(old)) if old.is_normalized_from(&forms) => sorted.push(version),
                _ => {}
            }
        }
        [equal, sorted].concat()
    }

    /// The checks that only a new schema must pass. `earlier` is an equal one in its subject.
    fn check(&self, new: &Candidate<'_>, earlier: Option<&Version>) -> Result<(), Error> {
        let is_stored = || earlier.is_some() || self.state.with_guid(new.content.guid()).next().is_some();
        if matches!(new.parsed, Parsed::Edition(_)) && is_stored() {
            return Ok(());
        }
        let setting = &new.config["validateNewSchemas"];
        new.parsed.check(if *setting == false || *setting == "false" { Defaults::Unchecked } else { Defaults::Checked })
    }

    /// Checks a new version, and returns its stored form, with its id if that exists. `earlier` is an equal one in its subject.
    fn admit(&self, mut new: Candidate<'_>, earlier: Option<&Version>) -> Result<(Option<i32>, Content), Error> {
        let context = &new.subject.context;
        self.check(&new, earlier)?;
        self.check_references(&new.content, context)?;
        if let Some(conflict) = self.find_conflict(&new, None)? {
            return Err(Error::Incompatible(new.subject.to_string(), conflict));
        }
        new.content.schema = new.parsed.print(new.form);
        if let Some(latest) = self.state.live(new.subject).next_back().map(|latest| &latest.value.content) {
            new.content.metadata = new.content.metadata.or_else(|| latest.metadata.clone());
            new.content.rule_set = new.content.rule_set.or_else(|| latest.rule_set.clone());
        }
        // Clients must be able to read what is stored.
        self.parse_new(&mut new.content, context, &Budget::default())?;
        let mut others = self.state.with_guid(new.content.guid());
        match earlier.or_else(|| others.find(|one| one.subject.context == *context && one.value.content == new.content))
        {
            Some(equal) => Ok((Some(equal.value.id), equal.value.content.clone())),
            None => Ok((None, new.content)),
        }
    }

    /// The ids belong to all subjects, so only an administrator may choose one.
    fn import(&self, new: &Candidate<'_>, version: i32) -> Result<(i32, Content), Error> {
        self.authorize(Right::Alter, &Subject::default())?;
        let subject = new.subject;
        let id =
            new.id.ok_or_else(|| Error::NotPermitted(format!("Subject {subject} is in import mode. Send an id")))?;
        if self.state.version(subject, version).is_some_and(|old| old.value.id != id) {
            return Err(Error::NotPermitted(format!(
                "Subject {subject} already has another schema as version {version}"
            )));
        }
        let Some(owner) = self.state.with_id(id).find(|one| one.subject.context == subject.context) else {
            return Ok((id, new.content.clone()));
        };
        if self.select_equal(new, [owner].into_iter()).is_empty() {
            return Err(Error::NotPermitted(format!("Another schema already has the id {id}")));
        }
        Ok((id, owner.value.content.clone()))
    }

    /// Why the subject's level refuses a schema, and the remedy. It is compared with `chosen`, or else with what the level demands.
    fn find_conflict(&self, new: &Candidate<'_>, chosen: Option<&Version>) -> Result<Option<String>, Error> {
        let level = new.config["compatibilityLevel"].as_str().unwrap_or_default();
        let group = new.config["compatibilityGroup"].as_str().filter(|_| new.content.metadata.is_some());
        let is_in_group =
            |old: &&Version| group.is_none_or(|name| old.value.content.property(name) == new.content.property(name));
        let count = if level.ends_with("_TRANSITIVE") { usize::MAX } else { 1 };
        let earlier = self.state.live(new.subject).rev().filter(is_in_group).take(count);
        let rules = Rules { budget: &new.budget, is_lenient: new.config["compatibilityPolicy"] == "LENIENT" };
        for old in chosen.map_or_else(|| earlier.collect(), |one| vec![one]).into_iter().filter(|_| level != "NONE") {
            let name = format!("version {}", old.value.version);
            let parsed = match self.parse_stored(old, &new.budget) {
                Err(Error::InvalidSchema(cause)) => {
                    return Ok(Some(format!("{name} cannot be compared: {cause}. Delete it, or set the level NONE")));
                }
                other => other?,
            };
            let (new_side, old_side) = ((&new.parsed, "the new schema"), (&parsed, name.as_str()));
            for (skipped_by, reader, writer) in [("FORWARD", new_side, old_side), ("BACKWARD", old_side, new_side)] {
                if level.starts_with(skipped_by) {
                    continue;
                }
                let result = reader.0.can_read(writer.0, rules);
                new.budget.check()?;
                if let Err(Mismatch { path, text }) = result {
                    return Ok(Some(format!(
                        "{} (the reader) cannot read {} (the writer), as {level} requires. At {path}: {text}",
                        reader.1, writer.1
                    )));
                }
            }
        }
        Ok(None)
    }
}

/// A descriptor has the entries too, but in base64.
fn spells_map_entries(content: &Content) -> bool {
    content.schema.contains("map_entry")
}
