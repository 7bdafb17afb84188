//! What the sender of a request may do with a subject.
//!
//! Invariants:
//! * the ACLs of topic `T` decide about `T-key` and `T-value`. Another subject counts as a topic with its own name;
//! * the rights on `_schemas` cover those other subjects too, and the settings of contexts;
//! * read access to a version includes the versions that it refers to, directly or indirectly.

use super::{Call, Right};
use crate::Error;
use crate::state::{Place, Version};
use crate::subject::Subject;
use std::collections::HashSet;

const OWN_TOPIC: &str = "_schemas";

impl<'a> Call<'a> {
    pub(super) fn authorize(&self, right: Right, subject: &Subject) -> Result<(), Error> {
        if self.allows(right, subject) { Ok(()) } else { Err(denial(right, subject)) }
    }

    pub(super) fn allows(&self, right: Right, subject: &Subject) -> bool {
        let allows = |topic: &str| (self.request.allows)(right, topic);
        if let Some(topic) = subject.topic() {
            return allows(topic);
        }
        // Where all that lacks an ACL is open, those of `_schemas` must still protect such a subject.
        allows(OWN_TOPIC)
            || (!subject.name.is_empty() && (self.request.has_acls)(&subject.name) && allows(&subject.name))
    }

    pub(super) fn may_read(&self, version: &Version) -> bool {
        self.allows(Right::Describe, &version.subject) || self.readable_references().contains(&version.place())
    }

    /// The version that `find` selects in a subject. Reveals nothing about versions that the client may not read.
    pub(super) fn read(
        &self,
        subject: &Subject,
        find: impl FnOnce(&Subject) -> Result<&'a Version, Error>,
    ) -> Result<&'a Version, Error> {
        let Err(denial) = self.authorize(Right::Describe, subject) else { return find(subject) };
        let has_some = self.readable_references().iter().any(|(other, _)| other == subject);
        has_some.then(|| find(subject).ok()).flatten().filter(|found| self.may_read(found)).ok_or(denial)
    }

    fn readable_references(&self) -> &HashSet<Place> {
        self.readable_references.get_or_init(|| {
            let referring = self.state.all().filter(|one| !one.value.content.references.is_empty());
            let mut pending = Vec::from_iter(referring.filter(|one| self.allows(Right::Describe, &one.subject)));
            let mut found = HashSet::new();
            while let Some(version) = pending.pop() {
                for reference in &version.value.content.references {
                    let subject = Subject::parse(&reference.subject, &version.subject.context);
                    let target = self.state.version(&subject, reference.version);
                    pending.extend(target.filter(|target| found.insert(target.place())));
                }
            }
            found
        })
    }
}

pub(super) fn denial(right: Right, subject: &Subject) -> Error {
    let own = Some(subject.name.as_str()).filter(|name| !name.is_empty());
    Error::Denied(right, subject.topic().or(own).unwrap_or(OWN_TOPIC).into())
}
