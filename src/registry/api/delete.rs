//! Deletes versions and subjects: first softly, so that their ids still decode records, and then permanently.

use super::{Call, Decision};
use crate::Error;
use crate::records::{Key, Record, SchemaValue, Setting, subject_deletion};
use crate::state::Version;
use crate::subject::Subject;
use serde_json::json;

impl Call<'_> {
    pub(super) fn delete_subject(&self, subject: &Subject) -> Result<Decision, Error> {
        let last = self.version(subject, "latest", true)?.value.version;
        let live = Vec::from_iter(self.state.live(subject));
        let versions = match (self.flag("permanent"), live.is_empty()) {
            (true, true) => self.state.versions(subject).collect(),
            (false, false) => live,
            (true, false) => return Err(Error::SubjectNotDeleted(subject.to_string())),
            (false, true) => return Err(Error::SubjectDeleted(subject.to_string())),
        };
        let soft = subject_deletion(subject, last);
        let mut records = self.delete(subject, &versions, soft)?;
        for kind in [Setting::Config, Setting::Mode]
            .into_iter()
            .filter(|kind| self.state.own_settings(*kind, subject).is_some())
        {
            records.extend(self.state.tombstones(&Key::Setting(kind, subject.clone())));
        }
        Ok(Decision { records, ..json!(Vec::from_iter(versions.iter().map(|one| one.value.version))).into() })
    }

    pub(super) fn delete_version(&self, subject: &Subject, number: &str) -> Result<Decision, Error> {
        let is_permanent = self.flag("permanent");
        let version = self.version(subject, number, is_permanent || !["latest", "-1"].contains(&number))?;
        let number = version.value.version;
        match (is_permanent, version.value.deleted) {
            (true, false) => return Err(Error::VersionNotDeleted(subject.to_string(), number)),
            (false, true) => return Err(Error::VersionDeleted(subject.to_string(), number)),
            (true, true) | (false, false) => {}
        }
        let soft = version.key().with(&SchemaValue { deleted: true, ..version.value.clone() });
        Ok(Decision { records: self.delete(subject, &[version], soft)?, ..json!(number).into() })
    }

    /// `versions` are in their order. `soft` is the record of their soft deletion.
    fn delete(&self, subject: &Subject, versions: &[&Version], soft: Record) -> Result<Vec<Record>, Error> {
        self.writable_mode(subject)?;
        let is_permanent = self.flag("permanent");
        let goes = |number: i32| versions.binary_search_by_key(&number, |one| one.value.version).is_ok();
        // A soft-deleted schema still needs its references to decode records.
        let stays = |one: &Version| {
            (is_permanent || !one.value.deleted) && !(one.subject == *subject && goes(one.value.version))
        };
        if let Some((user, number)) = self.state.referring_to(subject).find(|(one, number)| goes(*number) && stays(one))
        {
            return Err(Error::Referenced(subject.to_string(), number, user.value.id));
        }
        if !is_permanent {
            return Ok(vec![soft]);
        }
        let has_highest = versions.iter().any(|one| one.value.id == self.state.highest_id(&subject.context));
        let tombstones = versions.iter().flat_map(|one| self.state.tombstones(&one.key()));
        Ok(has_highest.then(|| self.keep_highest_id(subject)).into_iter().chain(tombstones).collect())
    }
}
