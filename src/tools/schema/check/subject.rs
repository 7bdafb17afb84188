//! The versions of a subject, as the rules for the keys or the values of a topic.
//!
//! | a key or value that | with `id` | with `content` |
//! |---|---|---|
//! | is null | passes | passes |
//! | names a schema | passes if that is a version | must also match that version |
//! | names none | fails | must be JSON that matches the latest version |

use super::{Checker, Violation};
use crate::config::Checks;
use crate::record::RecordView;
use crate::schema::{Format, Part, Tag, Tagged};
use std::sync::Arc;

/// The versions of a subject that are not deleted.
#[derive(Debug)]
pub struct SubjectRules {
    name: String,
    part: Part,
    checks: Checks,
    /// The latest comes last.
    versions: Vec<SubjectVersion>,
    /// Sorted, each with a position in `versions`.
    tags: Vec<(Tag, usize)>,
}

/// A version of a subject.
#[derive(Clone, Debug)]
pub struct SubjectVersion {
    pub number: i32,
    /// Its id and its GUIDs.
    pub tags: Vec<Tag>,
    pub format: Format,
    /// The schema, or why it cannot be enforced. `None` if only ids are checked.
    pub checker: Option<Arc<Result<Checker, String>>>,
}

/// How a record breaks a contract.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// A clause about this record.
    pub message: String,
    /// The same without what differs between records that break the same rule: an id, or a position in an array.
    pub rule: String,
}

impl SubjectRules {
    /// `versions` are in the order of their numbers.
    pub fn new(name: String, part: Part, checks: Checks, versions: Vec<SubjectVersion>) -> SubjectRules {
        let tags = versions.iter().enumerate().flat_map(|(at, version)| version.tags.iter().map(move |tag| (*tag, at)));
        let mut tags = Vec::from_iter(tags);
        tags.sort_unstable();
        SubjectRules { name, part, checks, versions, tags }
    }

    /// Its versions, for the next rules of this subject.
    pub fn versions(&self) -> &[SubjectVersion] {
        &self.versions
    }

    /// Why the records that a producer would write today cannot pass.
    pub fn obstacle(&self) -> Option<String> {
        let Some(latest) = self.versions.last() else { return Some(self.absence()) };
        Some(self.describe_obstacle(latest, latest.checker.as_deref()?.as_ref().err()?))
    }

    /// Checks the key or the value of a record.
    ///
    /// # Errors
    /// [`Breach`].
    pub fn check(&self, record: &RecordView<'_>) -> Result<(), Breach> {
        let field = if self.part == Part::Key { record.key } else { record.value };
        let Some(bytes) = field else { return Ok(()) };
        let Some(latest) = self.versions.last() else { return Err(Breach::of_all(self.absence())) };
        match Tagged::find(self.part, bytes, record.headers) {
            Some(Tagged { tag, data }) => match self.tags.binary_search_by_key(&tag, |(tag, _)| *tag) {
                Ok(found) => self.check_content(&self.versions[self.tags[found].1], &data),
                Err(_) => Err(self.unknown(tag)),
            },
            None if self.checks.id || latest.format != Format::Json => Err(self.without_schema()),
            None => self.check_content(latest, bytes),
        }
    }

    fn check_content(&self, version: &SubjectVersion, data: &[u8]) -> Result<(), Breach> {
        match version.checker.as_deref() {
            None => Ok(()),
            Some(Ok(checker)) => checker.check(data).map_err(|violation| {
                Breach::of_violation(self.part, &format!("version {} of {}", version.number, self.name), &violation)
            }),
            Some(Err(cause)) => Err(Breach::of_all(self.describe_obstacle(version, cause))),
        }
    }

    fn absence(&self) -> String {
        format!("subject {} does not exist", self.name)
    }

    fn describe_obstacle(&self, version: &SubjectVersion, cause: &str) -> String {
        format!("version {} of {} cannot be enforced: {cause}", version.number, self.name)
    }

    #[cold]
    fn unknown(&self, tag: Tag) -> Breach {
        let describe =
            |schema: &str| format!("the {} names {schema}, which is no version of {}", self.part.name(), self.name);
        Breach { message: describe(&format!("schema {tag}")), rule: describe("a schema") }
    }

    #[cold]
    fn without_schema(&self) -> Breach {
        Breach::of_all(format!("the {} lacks the id of a schema of {}", self.part.name(), self.name))
    }
}

impl Breach {
    /// For a key or value that does not match `schema`, which names a version or a file.
    #[cold]
    pub fn of_violation(part: Part, schema: &str, violation: &Violation) -> Breach {
        let describe = |violation: &Violation| format!("the {} does not match {schema}: {violation}", part.name());
        Breach { message: describe(violation), rule: describe(&violation.for_any_item()) }
    }

    fn of_all(message: String) -> Breach {
        Breach { rule: message.clone(), message }
    }
}
