//! The requests that read schemas and subjects. A list has only those that its sender may describe.

use super::ids::SKIP_MIN;
use super::rights::denial;
use super::{Call, Decision, Right};
use crate::Error;
use crate::formats::Budget;
use crate::records::SchemaValue;
use crate::state::Version;
use crate::subject::Subject;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

impl<'a> Call<'a> {
    pub(super) fn contexts(&self) -> Value {
        let used = self
            .state
            .all()
            .filter(|one| self.allows(Right::Describe, &one.subject))
            .map(|one| one.subject.context.as_str());
        self.page(BTreeSet::from_iter(used.chain([""])).iter().map(|context| format!(".{context}")))
    }

    pub(super) fn schemas(&self) -> Value {
        let mut versions = self.with_prefix();
        versions.retain(|one| self.is_listed(one));
        if self.flag("latestOnly") {
            versions =
                versions.chunk_by(|one, next| one.subject == next.subject).map(|all| all[all.len() - 1]).collect();
        }
        self.page(versions.iter().map(|one| to_json(&one.value, one.guid)))
    }

    pub(super) fn subject_names(&self, mut versions: Vec<&Version>) -> Value {
        versions.retain(|one| self.is_listed(one));
        versions.dedup_by_key(|one| &one.subject);
        versions.retain(|one| !self.flag("deletedOnly") || self.state.live(&one.subject).next().is_none());
        self.page(versions.iter().map(|one| one.subject.to_string()))
    }

    pub(super) fn places(&self, versions: Vec<&Version>) -> Value {
        let listed = versions.into_iter().filter(|one| self.is_listed(one));
        self.page(listed.map(|one| json!({"subject": one.subject.to_string(), "version": one.value.version})))
    }

    pub(super) fn version_numbers(&self, subject: &Subject) -> Result<Value, Error> {
        self.version(subject, "latest", self.flag("deleted") || self.flag("deletedOnly"))?;
        Ok(self.page(self.state.versions(subject).filter(|one| self.is_listed(one)).map(|one| one.value.version)))
    }

    pub(super) fn referrers(&self, version: &Version) -> Value {
        let all = self.state.referring_to(&version.subject);
        let live = all.filter(|(one, number)| *number == version.value.version && !one.value.deleted);
        self.page(BTreeSet::from_iter(live.map(|(one, _)| one.value.id)).into_iter())
    }

    /// The versions whose subjects begin with `subjectPrefix`.
    pub(super) fn with_prefix(&self) -> Vec<&'a Version> {
        let text = self.parameters("subjectPrefix").next().unwrap_or(if self.context.is_empty() { ":*:" } else { "" });
        let prefix = Subject::parse(text, self.context);
        let matches = |Subject { context, name }: &Subject| match text.strip_prefix(":*:") {
            Some(in_any_context) => name.starts_with(in_any_context),
            None => *context == prefix.context && name.starts_with(&prefix.name),
        };
        self.state.all().filter(|one| matches(&one.subject) && self.allows(Right::Describe, &one.subject)).collect()
    }

    /// At least one version. A subject without a context selects the first context in which it has this id.
    pub(super) fn with_id(&self, id: &str) -> Result<Vec<&'a Version>, Error> {
        let text = self.parameters("subject").next().unwrap_or_default();
        let hint = Subject::parse(text, self.context);
        let mut versions = Vec::from_iter(self.state.with_id(id.parse().map_err(|_| Error::NoId(id.into()))?));
        let is_open = self.context.is_empty() && !text.starts_with(":.");
        let found = versions.iter().copied().find(|one| is_open && one.subject.name == hint.name);
        let context = found.map_or(&hint.context, |one| &one.subject.context);
        versions.retain(|one| one.subject.context == *context);
        // Every registry begins with the same ids.
        let is_ambiguous = versions.iter().all(|one| one.subject.name != hint.name && one.value.id < SKIP_MIN);
        let readable = self.readable(id, versions)?;
        if is_ambiguous && self.allows(Right::Describe, &hint) && hint.topic().is_some_and(self.request.is_foreign) {
            return Err(Error::NotPermitted(format!(
                "The topic was mirrored without _schemas, and id {id} belongs to another subject here. Use the source's registry"
            )));
        }
        Ok(readable)
    }

    pub(super) fn with_guid(&self, guid: &str) -> Result<&'a Version, Error> {
        let versions = self.state.with_guid(guid.parse().map_err(|_| Error::NoId(guid.into()))?);
        self.readable(guid, versions.collect()).map(|versions| versions[0])
    }

    /// The latest version with each `key` and `value` among its properties.
    pub(super) fn with_metadata(&self, subject: &Subject) -> Result<&'a Version, Error> {
        let wanted = || self.parameters("key").zip(self.parameters("value"));
        let has_all = |one: &Version| wanted().all(|(key, value)| one.value.content.property(key) == Some(value));
        self.version(subject, "latest", self.flag("deleted"))?;
        self.state.versions(subject).rfind(|one| self.is_listed(one) && has_all(one)).ok_or(Error::NoSchema)
    }

    pub(super) fn describe(&self, version: &Version) -> Result<Value, Error> {
        let mut described = to_json(&version.value, version.guid);
        described["schema"] = self.text(version)?.into();
        Ok(described)
    }

    /// Without its subject and number.
    pub(super) fn describe_schema(&self, version: &Version) -> Result<Value, Error> {
        let mut described = json!(version.value.content);
        described["schema"] = self.text(version)?.into();
        described["guid"] = version.guid.to_string().into();
        if !version.subject.context.is_empty() {
            // Its references are relative to that context.
            described["subject"] = version.subject.to_string().into();
        }
        if self.flag("fetchMaxId") {
            described["maxId"] = self.state.highest_id(&version.subject.context).into();
        }
        Ok(described)
    }

    pub(super) fn only_text(&self, version: &Version) -> Result<Decision, Error> {
        Ok(Decision { records: Vec::new(), body: self.text(version)? })
    }

    fn text(&self, version: &Version) -> Result<String, Error> {
        let content = &version.value.content;
        let format = self.parameters("format").next().unwrap_or_default();
        if !matches!((content.format(), format), ("PROTOBUF", "serialized") | ("AVRO", "resolved")) {
            return Ok(content.schema.clone());
        }
        self.parse_stored(version, &Budget::default())?.in_other_format()
    }

    fn readable(&self, id: &str, mut versions: Vec<&'a Version>) -> Result<Vec<&'a Version>, Error> {
        let first = *versions.first().ok_or_else(|| Error::NoId(id.into()))?;
        versions.retain(|one| self.may_read(one));
        match (versions.first(), first.subject.topic()) {
            (Some(_), _) => Ok(versions),
            // The names of topics stay hidden.
            (None, Some(_)) => Err(Error::Forbidden(format!(
                "Schema {id} needs the permission Describe on its topic. Grant it with `klamm acl create`"
            ))),
            (None, None) => Err(denial(Right::Describe, &first.subject)),
        }
    }

    fn is_listed(&self, version: &Version) -> bool {
        if self.flag("deletedOnly") { version.value.deleted } else { !version.value.deleted || self.flag("deleted") }
    }

    fn page(&self, items: impl Iterator<Item = impl Serialize>) -> Value {
        let number = |name| self.parameters(name).next().and_then(|text| text.parse().ok());
        items
            .skip(number("offset").unwrap_or(0))
            .take(number("limit").unwrap_or(usize::MAX))
            .map(|one| json!(one))
            .collect()
    }
}

pub(super) fn to_json(value: &SchemaValue, guid: uuid::Uuid) -> Value {
    let mut described = json!(value.content);
    described["subject"] = json!(value.subject);
    described["version"] = json!(value.version);
    described["id"] = json!(value.id);
    described["guid"] = json!(guid.to_string());
    if value.deleted {
        described["deleted"] = json!(true);
    }
    described
}
