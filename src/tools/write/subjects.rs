//! Finds records without a schema in a topic that has a subject. Consumers that expect a schema fail at such a record.

use super::{Note, Objection, Record};
use crate::config::Contract;
use crate::schema::{Format, Part, Tagged, ask_briefly};
use std::sync::Arc;

/// Returns the language of a subject's latest version, or `None` if there is no such subject. The error says why the registry has not
/// answered. It runs on its own thread, and may block.
pub type SubjectLookup = Arc<dyn Fn(&str) -> Result<Option<Format>, String> + Send + Sync>;

/// Checks the records for one topic.
#[derive(Clone)]
pub(super) struct SubjectCheck {
    topic: String,
    contract: Option<Contract>,
    /// `None` once the registry has failed, so that it costs one timeout and one note.
    lookup: Option<SubjectLookup>,
    /// For keys and for values.
    verdicts: [Verdict; 2],
}

/// What happens to a key or value without a schema.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    NotAsked,
    Accepted,
    Refused(Format),
}

impl SubjectCheck {
    pub(super) fn new(topic: &str, contract: Option<Contract>, lookup: Option<SubjectLookup>) -> SubjectCheck {
        SubjectCheck { topic: topic.to_owned(), contract, lookup, verdicts: [Verdict::NotAsked; 2] }
    }

    pub(super) fn check(&mut self, record: &Record<'_>, notes: &mut Vec<Note>) -> Result<(), Objection> {
        // A tombstone passes with any key, because it is the only way to delete a key that was written without a schema.
        let Some(value) = record.value else { return Ok(()) };
        self.check_part(Part::Value, value, record, notes)?;
        record.key.map_or(Ok(()), |key| self.check_part(Part::Key, key, record, notes))
    }

    fn check_part(
        &mut self,
        part: Part,
        bytes: &[u8],
        record: &Record<'_>,
        notes: &mut Vec<Note>,
    ) -> Result<(), Objection> {
        let verdict = match self.verdicts[part as usize] {
            Verdict::Accepted => return Ok(()),
            _ if Tagged::find(part, bytes, record.headers.iter().copied()).is_some() => return Ok(()),
            Verdict::NotAsked => self.ask(part, notes),
            refused @ Verdict::Refused(_) => refused,
        };
        self.verdicts[part as usize] = verdict;
        let Verdict::Refused(format) = verdict else { return Ok(()) };
        Err(Objection::NoSchema { part, subject: part.subject(&self.topic), format })
    }

    fn ask(&mut self, part: Part, notes: &mut Vec<Note>) -> Verdict {
        let Some(lookup) = self.lookup.clone() else { return Verdict::Accepted };
        let subject = part.subject(&self.topic);
        let asked = subject.clone();
        let answer = ask_briefly(move || lookup(&asked));
        // Such a contract is made for plain JSON.
        let checks = self.contract.map(|contract| if part == Part::Key { contract.key } else { contract.value });
        match answer.unwrap_or_else(|| Err("the schema registry has not answered in time".into())) {
            Ok(None) => {}
            Ok(Some(Format::Json)) if checks.is_some_and(|checks| checks.content && !checks.id) => {}
            Ok(Some(Format::Json)) => notes.push(Note::NoJsonSchema { part, subject }),
            Ok(Some(format @ (Format::Avro | Format::Protobuf))) => return Verdict::Refused(format),
            Err(cause) => {
                self.lookup = None;
                notes.push(Note::RegistryFailed(cause));
            }
        }
        Verdict::Accepted
    }
}
