//! What the commands that write add to [`tools::write`](crate::tools::write): their registry, and the remedies in their messages.

use super::encoding::RegistryOption;
use crate::client::Settings;
use crate::tools::schema::Part;
use crate::tools::write::{self, Note, Objection, SubjectLookup, Target};
use crate::{Failure, printable, usage};
use std::sync::{Arc, OnceLock};

/// Asks the registry that the settings name, or else that of the cluster. It connects at the first question.
pub(crate) fn subject_lookup(settings: &Settings) -> SubjectLookup {
    let settings = settings.clone();
    let registry = OnceLock::new();
    Arc::new(move |subject: &str| {
        let open = || RegistryOption::default().open_any(&settings).map_err(|failure| failure.to_string());
        match registry.get_or_init(open) {
            Ok(Some(registry)) => registry.subject_format(subject).map_err(|error| error.to_string()),
            Ok(None) => Ok(None),
            Err(cause) => Err(cause.clone()),
        }
    })
}

/// Prints the notes that a target has made since the last call.
pub(crate) fn report_notes(target: &mut Target) {
    for note in target.take_notes() {
        let remedy = match &note {
            Note::Placement { .. } => "; --partitioner chooses another".to_owned(),
            Note::Expired { topic, .. } => format!("; {}", keep_records(topic)),
            Note::NoJsonSchema { part, .. } => format!("; {}", encode(*part)),
            Note::RegistryFailed(_) | Note::Seconds(_) | Note::Negative(_) => String::new(),
        };
        let kind = if matches!(note, Note::Placement { is_doubtful: false, .. }) { "" } else { "warning: " };
        eprintln!("klamm: {kind}{}", printable(format!("{note}{remedy}")));
    }
}

impl From<Objection> for Failure {
    fn from(objection: Objection) -> Failure {
        let remedy = match &objection {
            Objection::SchemasTopic => "to change schemas, use `klamm schema`".to_owned(),
            Objection::NoSchema { part, .. } => encode(*part),
            Objection::ShorterRetention { topic, .. } | Objection::ExpiresBeforeDelivery { topic, .. } => {
                keep_records(topic)
            }
            Objection::UnplacedTombstone(_) => {
                "find the key with `klamm consume --where key=KEY`, and send it with `klamm produce --partition`"
                    .to_owned()
            }
        };
        usage(format!("{objection}; {remedy}. To write anyway, add --force"))
    }
}

impl From<write::Error> for Failure {
    fn from(error: write::Error) -> Failure {
        match error {
            write::Error::Objection(objection) => objection.into(),
            write::Error::Client(error) => error.into(),
        }
    }
}

fn keep_records(topic: &str) -> String {
    format!("to keep them, run `klamm topic alter {topic} retention.ms=-1`")
}

fn encode(part: Part) -> String {
    let option = if part == Part::Key { "--key-schema" } else { "--schema" };
    format!("to encode it, use `klamm produce {option}`")
}
