//! Questions about subjects, for hints and links. A registry that fails has no answer, and causes no error.

use super::{Registry, Tag, path_segment};
use serde_json::Value;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

/// Records without a schema do not need the registry, so they must not wait long for it.
const PATIENCE: Duration = Duration::from_secs(2);

impl Registry {
    /// Whether the subject has a version that is not deleted.
    pub fn has_subject(&self, subject: &str) -> bool {
        let versions = self.call("GET", &format!("/subjects/{}/versions", path_segment(subject)), "");
        versions.is_ok_and(|versions| versions.get(0).is_some())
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
