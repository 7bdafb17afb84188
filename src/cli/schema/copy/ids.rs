//! Keeps the ids of two registries apart after a copy.
//!
//! The source gives out further ids until its clients have moved. If the target gave one of them to another schema, it would decode the
//! source's records wrongly and without an error. So the target must continue far from the source's highest id, in each context.

use super::{Transfer, mode};
use crate::schema::contents::found;
use crate::schema::gaps::Gaps;
use crate::tools::schema::{Error, context_of, path_segment};
use klamm_registry::ID_DISTANCE_MIN;
use std::collections::BTreeMap;

const FREEZE_SOURCE: &str = "Set the mode READONLY in the source with PUT /mode";

impl Transfer<'_> {
    /// Makes the target leave the next ids to the source, and adds a gap where ids can still collide.
    pub(super) fn separate_ids(&self, gaps: &mut Gaps) -> Result<(), Error> {
        let mut highest = BTreeMap::new();
        for ((subject, _), version) in &self.wanted {
            let entry = highest.entry(context_of(subject)).or_insert((version.id, subject));
            *entry = (*entry).max((version.id, subject));
        }
        for (id, subject) in highest.into_values() {
            let failure = "could not compare the next ids of the two registries";
            let collision = gaps.tolerate(&[self.source, self.target], failure, self.find_collision(subject, id))?;
            gaps.0.extend(collision.flatten());
        }
        Ok(())
    }

    /// `listed` is the highest id that was read in the context of `subject`, which has it.
    fn find_collision(&self, subject: &str, listed: i64) -> Result<Option<String>, Error> {
        // The source can be further, as after a permanent deletion, or if it has left ids to a source of its own.
        let query = format!("?subject={}", path_segment(subject));
        let schema = found(self.source.call("GET", &format!("/schemas/ids/{listed}{query}&fetchMaxId=true"), ""))?;
        let highest = schema.and_then(|schema| schema["maxId"].as_i64()).unwrap_or_default().max(listed);
        // Only Klamm has this route.
        let skipped = self.target.call("POST", &format!("/schemas/ids/{highest}/skip{query}"), "");
        let next_ids = highest.saturating_add(1)..highest.saturating_add(ID_DISTANCE_MIN.into());
        let in_context = self.present.iter().filter(|((name, _), _)| context_of(name) == context_of(subject));
        let taken = in_context.map(|((name, _), there)| (there.id, name)).filter(|(id, _)| next_ids.contains(id)).min();
        let collision = match (taken, skipped) {
            (Some((id, owner)), _) => format!(
                "the source will give out the id {id}, which belongs to a schema of {owner} in the target. {FREEZE_SOURCE}"
            ),
            (None, Err(error)) if mode(self.target, "/mode")?.is_none_or(|mode| mode != "IMPORT") => format!(
                "both registries can give out the ids above {highest}, because the target did not skip them ({error}). \
                 {FREEZE_SOURCE}, or IMPORT in the target"
            ),
            (None, _) => return Ok(None),
        };
        let is_frozen = mode(self.source, "/mode")?.is_some_and(|mode| mode.starts_with("READONLY"));
        Ok((!is_frozen).then_some(collision))
    }
}
