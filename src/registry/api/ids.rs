//! Chooses the id of a new schema.
//!
//! Records and running serializers can have ids that the topic lacks, as after a restore. If another schema got one of those, such records
//! would be decoded wrongly and without an error. So the first new id after each such event skips far ahead. The source of
//! a copy is similar: it gives out further ids until its clients have moved.
//!
//! The facts about ids are soft-deleted versions of a reserved subject, so that each other registry continues above them too.

use super::{Call, Decision, Right};
use crate::Error;
use crate::records::{Content, Key, Record, SchemaValue, context_record};
use crate::state::SKIP_VERSION;
use crate::subject::Subject;
use md5::{Digest, Md5};
use serde_json::json;

/// More ids than a registry gives out between two skips.
pub(super) const SKIP_MIN: i32 = 1_000_000;
/// Two registries whose next ids are this far apart never give out the same one.
pub const ID_DISTANCE_MIN: i32 = SKIP_MIN / 2;
/// The length of a skip varies by this much, because one backup can be restored twice.
const SKIP_SPREAD: u32 = 4_000_000;

impl Call<'_> {
    /// The id for a new schema of this subject, and the record of the skip before it.
    pub(super) fn next_id(&self, subject: &Subject) -> Result<(i32, Option<Record>), Error> {
        let highest = self.state.highest_id(&subject.context);
        let causes = self.request.skip_causes;
        let is_due = causes.iter().any(|cause| !self.state.has_skipped_for(&subject.context, cause));
        let hash = Md5::digest(causes.concat());
        let spread = u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]) % SKIP_SPREAD;
        let skipped = if is_due { (SKIP_MIN + spread as i32).min((i32::MAX - highest) / 2) } else { 0 };
        let next = (highest + skipped).checked_add(1);
        let next =
            next.ok_or_else(|| Error::NotPermitted("The context has used its last id. Use another context".into()))?;
        Ok((next, (skipped > 0).then(|| reserve(subject, SKIP_VERSION, highest + skipped, causes))))
    }

    /// The record that leaves the ids after an imported one to their source; `None` if an earlier one has left enough.
    pub(super) fn leave_ids_after(&self, subject: &Subject, imported: i32) -> Option<Record> {
        let left = SKIP_MIN.min((i32::MAX - imported) / 2);
        (self.state.highest_id(&subject.context) - imported < left / 2)
            .then(|| reserve(subject, 1, imported + left, &[]))
    }

    /// Moves the next ids of a context away from the highest id of another registry, which gives out the ids after it.
    pub(super) fn skip_ids_after(&self, id: &str) -> Result<Decision, Error> {
        self.authorize(Right::Alter, &Subject::default())?;
        let id: i32 = id.parse().ok().filter(|id| *id > 0).ok_or_else(|| Error::NoId(id.into()))?;
        let scope = Subject::parse(self.parameters("subject").next().unwrap_or_default(), self.context).whole_context();
        scope.check()?;
        // If a registry that is far below skipped too, two that copy from each other would use up their ids.
        let is_far_below = id - self.state.highest_id(&scope.context) >= ID_DISTANCE_MIN;
        let mut decision = Decision::from(json!({}));
        if let Some(skip) = self.leave_ids_after(&scope, id).filter(|_| !is_far_below) {
            self.writable_mode(&scope)?;
            decision.records.extend(self.new_context(&scope).into_iter().chain([skip]));
        }
        Ok(decision)
    }

    /// The record that must precede the first id in the context of a subject.
    pub(super) fn new_context(&self, subject: &Subject) -> Option<Record> {
        let is_new = !subject.context.is_empty() && self.state.highest_id(&subject.context) == 0;
        is_new.then(|| context_record(&subject.context))
    }

    /// After compaction, any registry would give the highest id out again. So a soft-deleted schema takes the next one.
    pub(super) fn keep_highest_id(&self, subject: &Subject) -> Record {
        reserve(subject, 1, self.state.highest_id(&subject.context).saturating_add(1), &[])
    }
}

fn reserve(subject: &Subject, version: i32, id: i32, causes: &[String]) -> Record {
    let reserved = subject.reserved();
    let schema = format!(r#"{{"type":"fixed","name":"KlammHighestId{id}","size":1,"causes":{}}}"#, json!(causes));
    let content = Content { schema, ..Content::default() };
    let value =
        SchemaValue { subject: reserved.to_string(), version, id, content, deleted: true, ..SchemaValue::default() };
    Key::Schema(reserved, version).with(&value)
}
