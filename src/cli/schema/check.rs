//! `klamm schema check`.
//!
//! Invariant: it changes nothing in the registry. If an import is new or has changed, a copy of the subjects in memory decides.

use super::contents::found;
use super::copy;
use super::file::{Files, NewSchema, Versions};
use super::records::{self, Rules};
use crate::client::Cluster;
use crate::output::{Output, Table, cells};
use crate::tools::schema::{Error, Part, Registry, Transport, path_segment};
use crate::types::most_similar;
use crate::{ConnectionOptions, FAILED, Failure, printable};
use clap::Args;
use klamm_config::Checks;
use klamm_registry::{Request, State};
use serde_json::{Value, json};
use std::process::ExitCode;
use std::sync::Mutex;

const NO_SUBJECT: u64 = 40401;
const INCOMPATIBLE: u64 = 409;

/// Arguments of `klamm schema check`.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("file", |file| file.required(false).required_unless_present("topic")))]
#[command(
    after_help = "With --topic and a JSON Schema in FILE, each record must match that file. Otherwise, it must match the
version that it names, or as plain JSON the latest one. The table has the first record for each rule."
)]
pub(super) struct Arguments {
    #[command(flatten)]
    new: NewSchema,
    /// Also exit with 1 if the subject does not exist.
    #[arg(long)]
    require_subject: bool,
    /// Also test the stored records of this topic: their keys if the subject ends with -key, or else their values.
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
}

/// A registry in memory.
#[derive(Default)]
struct Scratch(Mutex<State>);

/// Says so if a subject does not exist, and names a similar one.
pub(super) fn absence(registry: &Registry, subject: &str) -> Result<Option<String>, Error> {
    let versions = found(registry.call("GET", &format!("/subjects/{}/versions", path_segment(subject)), ""))?;
    if versions.is_some_and(|versions| versions.get(0).is_some()) {
        return Ok(None);
    }
    let all = registry.call("GET", "/subjects", "").unwrap_or_default();
    let names = || all.as_array().into_iter().flatten().filter_map(Value::as_str);
    // Many give the name of the topic.
    let of_topic = names().find(|name| name.strip_suffix("-value") == Some(subject));
    let similar = of_topic.or_else(|| most_similar(subject, names()));
    let suggestion = similar.map(|similar| format!("; the most similar subject is {similar}")).unwrap_or_default();
    Ok(Some(format!("subject {subject} does not exist{suggestion}")))
}

pub(super) async fn run(
    Arguments { new, require_subject, topic }: &Arguments,
    registry: &Registry,
    connection: &ConnectionOptions,
    output: Output,
) -> Result<ExitCode, Failure> {
    let files = new.has_file().then(|| new.read()).transpose()?;
    let draft = files.as_ref().and_then(Files::json_registration);
    if let Some(absence) = absence(registry, &new.subject)? {
        if *require_subject || (topic.is_some() && draft.is_none()) {
            return Err(Error::Refused(NO_SUBJECT, absence).into());
        }
        eprintln!(
            "klamm: warning: {}. Any valid schema passes; to fail instead, add --require-subject",
            printable(absence)
        );
    }
    let mut tables = Vec::new();
    let mut has_passed = true;
    if let Some(files) = &files {
        let table;
        (table, has_passed) = test_compatibility(registry, files)?;
        tables.push(("schema", table));
    }
    if let Some(topic) = topic {
        let part = if new.subject.ends_with("-key") { Part::Key } else { Part::Value };
        let rules = match draft {
            Some(draft) => Rules::Draft(part, registry.draft_checker(draft)?),
            None => Rules::Subject(registry.subject_rules(&new.subject, part, Checks { id: false, content: true })?),
        };
        let (table, is_valid) = records::test(&Cluster::connect(connection.settings()?).await?, topic, rules).await?;
        tables.push(("broken rules", table));
        has_passed &= is_valid;
    }
    let printed = if topic.is_some() { output.print_all(&tables) } else { output.print(&tables[0].1) };
    // A reader that closes the pipe early must not turn the result into a success.
    if has_passed { printed.map(|()| ExitCode::SUCCESS) } else { Ok(ExitCode::from(FAILED)) }
}

fn test_compatibility(registry: &Registry, files: &Files<'_>) -> Result<(Table, bool), Failure> {
    let result = match files.find_imports(registry)? {
        Some(versions) => test(registry, files, &versions)?,
        None => test_in_copy(registry, files)?,
    };
    let is_compatible = result["is_compatible"] == true;
    let causes = Vec::from_iter(result["messages"].as_array().into_iter().flatten().filter_map(Value::as_str));
    let mut table = Table::new(&["subject", "compatible", "cause"]);
    table.row(cells![&*files.options.subject, is_compatible, causes.join("; ")]);
    Ok((table, is_compatible))
}

fn test(registry: &Registry, files: &Files<'_>, versions: &Versions<'_>) -> Result<Value, Error> {
    let result = match files.send(registry, versions, "/compatibility", "") {
        // Some registries test only against a single version.
        Err(Error::Refused(404 | 405, _)) => files.send(registry, versions, "/compatibility", "/latest"),
        other => other,
    };
    match result {
        Err(Error::Refused(NO_SUBJECT, _)) => Ok(json!({"is_compatible": true})),
        other => other,
    }
}

fn test_in_copy(registry: &Registry, files: &Files<'_>) -> Result<Value, Error> {
    let scratch = Registry::built_in(Scratch::default());
    copy::copy_subjects(registry, &scratch, files.subjects())?;
    match files.register_imports(&scratch) {
        Err(Error::Refused(INCOMPATIBLE, cause)) => Ok(json!({"is_compatible": false, "messages": [cause]})),
        versions => test(&scratch, files, &versions?),
    }
}

impl Transport for Scratch {
    fn send(&self, method: &str, path: &str, body: &str) -> Result<(u16, String), String> {
        let mut state = self.0.lock().map_err(|error| error.to_string())?;
        let decision = match state.answer(Request::new(method, path, body)) {
            Ok(decision) => decision,
            Err(error) => return Ok((error.status(), error.to_json().to_string())),
        };
        for (key, value) in &decision.records {
            state.apply(0, key.as_bytes(), value.as_deref().map(str::as_bytes)).map_err(|error| error.to_string())?;
        }
        Ok((200, decision.body))
    }
}

impl std::fmt::Debug for Scratch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Scratch")
    }
}
