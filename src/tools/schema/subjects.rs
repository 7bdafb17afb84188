//! Questions about subjects, for checks before a write, and for hints and links.

use super::{Error, Format, Registry, Tag, path_segment};
use serde_json::Value;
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
