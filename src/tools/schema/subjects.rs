//! Questions about subjects, for checks before a write, and for hints and links.

use super::{Checker, Error, Format, Part, Registry, SubjectRules, SubjectVersion, Tag, path_segment};
use crate::config::Checks;
use serde_json::Value;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

/// Records without a schema do not need the registry, so they must not wait long for it.
const PATIENCE: Duration = Duration::from_secs(2);
/// The error codes for a missing route, subject and version.
const NOT_FOUND: [u64; 3] = [404, 40401, 40402];

impl Registry {
    /// The language of a subject's latest version; `None` if it has no version that is not deleted.
    ///
    /// # Errors
    /// The registry is unavailable, or refuses the question.
    pub fn subject_format(&self, subject: &str) -> Result<Option<Format>, Error> {
        let latest = match self.call("GET", &format!("/subjects/{}/versions/latest", path_segment(subject)), "") {
            Err(Error::Refused(code, _)) if NOT_FOUND.contains(&code) => return Ok(None),
            latest => latest?,
        };
        Ok(latest["schema"].is_string().then(|| match latest["schemaType"].as_str() {
            Some("AVRO") | None => Format::Avro,
            Some("PROTOBUF") => Format::Protobuf,
            Some(_) => Format::Json,
        }))
    }

    /// The rules that a contract with these checks would take from a subject.
    ///
    /// # Errors
    /// The registry is unavailable, or refuses a question.
    pub fn subject_rules(&self, subject: &str, part: Part, checks: Checks) -> Result<SubjectRules, Error> {
        let path = format!("/subjects/{}/versions", path_segment(subject));
        let numbers = match self.call("GET", &path, "") {
            Err(Error::Refused(code, _)) if NOT_FOUND.contains(&code) => Vec::new(),
            listed => serde_json::from_value(listed?).map_err(|_| Error::NotFound(format!("list for {subject}")))?,
        };
        let read = |number: i32| {
            let source = self.api.version(subject, &number.to_string())?;
            let guid =
                self.call("GET", &format!("{path}/{number}"), "")?["guid"].as_str().and_then(|text| text.parse().ok());
            let tags = guid.map(Tag::Guid).into_iter().chain([source.tag]).collect();
            let checker = checks.content.then(|| Arc::new(source.checker()));
            Ok(SubjectVersion { number, tags, format: source.format, checker })
        };
        Ok(SubjectRules::new(
            subject.into(),
            part,
            checks,
            numbers.into_iter().map(read).collect::<Result<_, Error>>()?,
        ))
    }

    /// Compiles a schema that is not registered. `body` is that of a registration.
    ///
    /// # Errors
    /// A reference is not available, or the schema cannot be enforced.
    pub fn draft_checker(&self, body: Value) -> Result<Checker, Error> {
        self.api
            .draft(body)?
            .checker()
            .map_err(|cause| Error::Config(format!("the schema cannot be enforced: {cause}")))
    }

    /// A subject that has this schema, if possible the `usual` one, and the number of that version.
    pub fn find_version(&self, tag: Tag, usual: &str) -> Option<(String, i64)> {
        let subject = path_segment(usual);
        let path = match tag {
            Tag::Id(id) => format!("/schemas/ids/{id}/versions?subject={subject}"),
            Tag::Guid(_) => format!("/schemas?subjectPrefix={subject}"),
        };
        let listed = self.call("GET", &path, "").ok()?;
        let has_schema = |one: &&Value| matches!(tag, Tag::Id(_)) || one["guid"].as_str() == Some(&tag.to_string());
        let found = listed.as_array()?.iter().filter(has_schema).min_by_key(|one| one["subject"] != usual)?;
        Some((found["subject"].as_str()?.to_owned(), found["version"].as_i64()?))
    }
}

/// The answer to a question that blocks; `None` if it takes too long for a hint.
pub fn ask_briefly<T: Send + 'static>(question: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (sender, answer) = sync_channel(1);
    std::thread::Builder::new().spawn(move || drop(sender.send(question()))).ok()?;
    answer.recv_timeout(PATIENCE).ok()
}
