//! Chooses the partition for the record of the form in `send`, and turns the target's objections into the form's questions.

use super::record::RecordContent;
use super::subjects::subject_lookup;
use crate::console::submission::Submission;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use crate::tools::schema::Part;
use crate::tools::write::{self, Note, Objection, Place, Target};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::fmt::Display;

/// The checkbox that confirms a record without a schema.
pub(super) const PLAIN: &str = "plain";
/// The checkbox that overrides the other objections.
pub(super) const FORCE: &str = "force";
const CHOOSE_PARTITION: &str = "Search for the key and enter its partition, or tick “Send anyway”.";
/// The hidden field with the partition and the key of the record that is edited.
pub(super) const ORIGIN: &str = "origin";

/// Checks the record, and chooses its partition. `None` means any partition with a leader.
pub(super) fn admit(
    submission: &Submission,
    topic: &str,
    content: &RecordContent,
    place: Place,
) -> Result<Option<i32>, HttpError> {
    let request = &submission.request;
    let is_forced = submission.fields.has(FORCE);
    let is_read_denied = !request.allows(Operation::Read, Resource::Topic(topic));
    let options = write::Options {
        is_forced,
        is_read_denied,
        subjects: subject_lookup(request).filter(|_| !submission.fields.has(PLAIN)),
        ..write::Options::default()
    };
    let headers: Vec<_> = content.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect();
    let (key, value) = (content.key.as_deref(), content.value.as_deref());
    let record = write::Record { key, value, headers: &headers, timestamp: request.now().0, place };
    let looked_up = request.wait(Target::look_up(&request.admin, topic, request.now(), options));
    let mut target = looked_up.map_err(|error| HttpError::conflict(format!("Could not send the record: {error}.")))?;
    let partition = request.wait(target.admit(&record)).map_err(|objection| refusal(&objection))?;
    // The next page has no room for a warning, so the form asks where a command would warn.
    let is_placement_vital = target.is_compacted() == Some(true) && !is_read_denied && !is_forced;
    for note in target.take_notes() {
        match note {
            Note::RegistryFailed(_) => {
                return Err(question(PLAIN, &note, "Try again, or tick “Send without a schema”."));
            }
            Note::NoJsonSchema { part, .. } => return Err(question(PLAIN, &note, &choose_schema(part))),
            Note::Placement { is_doubtful: true, .. } if is_placement_vital => {
                return Err(question(FORCE, &note, CHOOSE_PARTITION));
            }
            Note::Placement { .. } | Note::Seconds(_) | Note::Negative(_) | Note::Expired { .. } => {}
        }
    }
    Ok(partition)
}

fn refusal(objection: &Objection) -> HttpError {
    match objection {
        Objection::NoSchema { part, .. } => question(PLAIN, objection, &choose_schema(*part)),
        Objection::UnplacedTombstone(_) => question(FORCE, objection, CHOOSE_PARTITION),
        Objection::SchemasTopic | Objection::ShorterRetention { .. } | Objection::ExpiresBeforeDelivery { .. } => {
            question(FORCE, objection, "To accept that, tick “Send anyway”.")
        }
    }
}

fn choose_schema(part: Part) -> String {
    format!("Enter a schema for the {}, or tick “Send without a schema”.", part.name())
}

/// An error that shows the form again with this checkbox.
fn question(checkbox: &'static str, cause: &impl Display, remedy: &str) -> HttpError {
    HttpError::invalid(checkbox, format!("The record was not sent: {cause}. {remedy}"))
}

/// The partition that was entered, or that of the edited record if its key is the same.
pub(super) fn place(submission: &Submission, key: Option<&[u8]>, partitions: usize) -> Result<Place, HttpError> {
    let edited = submission.fields.get(ORIGIN);
    let kept = edited.split(':').next().and_then(|index| index.parse().ok());
    match submission.number::<i32>("partition", "the partition")? {
        Some(index) if usize::try_from(index).is_ok_and(|index| index < partitions) => Ok(Place::Chosen(index)),
        Some(_) => Err(HttpError::invalid("partition", format!("Enter a partition from 0 to {}.", partitions - 1))),
        None => Ok(kept.filter(|index| origin(*index, key) == edited).map_or(Place::ByKey, Place::Origin)),
    }
}

/// Identifies the partition and the key of an edited record. It returns to that partition unless its key changes.
pub(super) fn origin(partition: i32, key: Option<&[u8]>) -> String {
    format!("{partition}:{}", key.map_or_else(|| "none".into(), |key| format!("={}", BASE64_STANDARD.encode(key))))
}
