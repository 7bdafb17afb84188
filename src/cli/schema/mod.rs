//! `klamm schema`: the subjects of Klamm's registry, or of any other with Confluent's API.

mod tunnel;

pub(crate) use tunnel::built_in_registry;

use super::{ClusterCommand, Confirmation, run_to_end};
use crate::input::encoding::RegistryOption;
use crate::output::{Output, Table, cells, report_done};
use crate::tools::schema::{Error, Registry, path_segment};
use crate::{FAILED, Failure, printable, usage};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use std::io::{self, IsTerminal, Read, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// More than any registry takes.
const FILE_BYTES_MAX: u64 = 8 << 20;
const NO_SUBJECT: u64 = 40401;

/// Arguments of `klamm schema`.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("registry", |option| option.global(true)))]
pub(super) struct Arguments {
    #[command(flatten)]
    call: ClusterCommand<Command>,
    #[command(flatten)]
    registry: RegistryOption,
}

#[derive(Subcommand, Clone, Debug)]
enum Command {
    /// List the subjects, or the versions of one.
    List {
        /// Name of a subject, such as orders-value.
        subject: Option<String>,
    },
    /// Print a schema.
    #[command(alias = "get")]
    Show {
        /// Name of the subject.
        subject: String,
        /// Number of the version.
        #[arg(id = "number", value_name = "VERSION", default_value = "latest")]
        version: String,
    },
    /// Add a version to a subject, and print the id of its schema.
    Register(NewSchema),
    /// Test whether a subject would accept a schema; exit with 1 if not.
    Check(NewSchema),
    /// Delete a subject or one version. Its schemas still decode records.
    Delete {
        /// Name of the subject.
        subject: String,
        /// Number of the version [default: all]
        #[arg(id = "number", value_name = "VERSION")]
        version: Option<u32>,
        /// Remove what was deleted before. Records with these schemas become unreadable.
        #[arg(long)]
        permanent: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

#[derive(Args, Clone, Debug)]
struct NewSchema {
    /// Name of the subject, such as orders-value.
    subject: String,
    /// File with the schema.
    file: PathBuf,
    /// Format of the schema [default: by the file's ending, .avsc, .proto or .json]
    #[arg(long = "type", value_name = "FORMAT", value_parser = ["avro", "protobuf", "json"], ignore_case = true)]
    format: Option<String>,
    /// Take the type, import or $ref with this name from another subject [repeatable]
    #[arg(long, value_name = "NAME=SUBJECT:VERSION", value_parser = parse_reference)]
    reference: Vec<Value>,
    /// Ignore differences in order that have no meaning.
    #[arg(long)]
    normalize: bool,
}

pub(super) fn run(Arguments { call, registry }: &Arguments) -> ExitCode {
    run_to_end(async {
        let missing =
            || usage("the broker has no schema registry. Set listen under [registry], or name one with --registry URL");
        let registry = registry.open_any(&call.connection.settings()?)?.ok_or_else(missing)?;
        match &call.command {
            Command::List { subject } => list(&registry, subject.as_deref(), call.output)?,
            Command::Show { subject, version } => show(&read(&registry, subject, version)?, call.output)?,
            Command::Register(new) => {
                let mut table = Table::new(&["subject", "id"]);
                table.row(cells![&*new.subject, new.send(&registry, "", "")?["id"].take()]);
                call.output.print(&table)?;
            }
            Command::Check(new) => return check(&registry, new, call.output),
            Command::Delete { subject, version, permanent, confirmation } => {
                let what =
                    version.map_or(format!("subject {subject}"), |number| format!("version {number} of {subject}"));
                let effect = if *permanent { "can no longer be decoded" } else { "can still be decoded" };
                if confirmation.confirm(&format!("Records with the schemas of {what} {effect}."), "Delete it?")? {
                    let version = version.map(|number| format!("/versions/{number}")).unwrap_or_default();
                    registry.call(
                        "DELETE",
                        &format!("/subjects/{}{version}?permanent={permanent}", path_segment(subject)),
                        "",
                    )?;
                    report_done(format_args!("deleted {}", printable(what)));
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn read(registry: &Registry, subject: &str, version: &str) -> Result<Value, Error> {
    registry.call("GET", &format!("/subjects/{}/versions/{}", path_segment(subject), path_segment(version)), "")
}

fn list(registry: &Registry, subject: Option<&str>, output: Output) -> Result<(), Failure> {
    let path = subject.map_or("/subjects".into(), |subject| format!("/subjects/{}/versions", path_segment(subject)));
    let mut table = Table::new(&["subject", "version", "id", "format"]);
    for item in registry.call("GET", &path, "")?.as_array().into_iter().flatten() {
        let (name, version) =
            subject.map_or((item.as_str().unwrap_or_default(), "latest".into()), |name| (name, item.to_string()));
        let found = read(registry, name, &version)?;
        table.row(cells![
            name,
            found["version"].clone(),
            found["id"].clone(),
            found["schemaType"].as_str().unwrap_or("AVRO")
        ]);
    }
    output.print(&table)
}

fn show(version: &Value, output: Output) -> Result<(), Failure> {
    let text =
        if output.is_json() { version.to_string() } else { version["schema"].as_str().unwrap_or_default().to_owned() };
    let mut out = io::stdout();
    let escapes = out.is_terminal();
    Ok(text
        .lines()
        .try_for_each(|line| if escapes { writeln!(out, "{}", printable(line)) } else { writeln!(out, "{line}") })?)
}

fn check(registry: &Registry, new: &NewSchema, output: Output) -> Result<ExitCode, Failure> {
    let result = match new.send(registry, "/compatibility", "") {
        // Some registries test only against a single version.
        Err(Failure::Schema(Error::Refused(404 | 405, _))) => new.send(registry, "/compatibility", "/latest"),
        other => other,
    };
    let result = match result {
        Err(Failure::Schema(Error::Refused(NO_SUBJECT, _))) => json!({"is_compatible": true}),
        other => other?,
    };
    let is_compatible = result["is_compatible"] == true;
    let causes = Vec::from_iter(result["messages"].as_array().into_iter().flatten().filter_map(Value::as_str));
    let mut table = Table::new(&["subject", "compatible", "cause"]);
    table.row(cells![&*new.subject, is_compatible, causes.join("; ")]);
    let printed = output.print(&table);
    // A reader that closes the pipe early must not turn the result into a success.
    if is_compatible { printed.map(|()| ExitCode::SUCCESS) } else { Ok(ExitCode::from(FAILED)) }
}

impl NewSchema {
    /// Posts it to `/subjects/S/versions`, between these parts of a path.
    fn send(&self, registry: &Registry, before: &str, after: &str) -> Result<Value, Failure> {
        let path = format!(
            "{before}/subjects/{}/versions{after}?verbose=true&normalize={}",
            path_segment(&self.subject),
            self.normalize
        );
        let text = self.text()?;
        let body = json!({"schemaType": self.format(&text)?, "schema": text, "references": self.reference});
        Ok(registry.call("POST", &path, &body.to_string())?)
    }

    fn text(&self) -> Result<String, Failure> {
        let failure = |cause: &dyn std::fmt::Display| usage(format!("could not read {}: {cause}", self.file.display()));
        let mut bytes = Vec::new();
        let read = std::fs::File::open(&self.file).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
        if read.map_err(|error| failure(&error))? as u64 == FILE_BYTES_MAX {
            return Err(failure(&"it is too large for a schema"));
        }
        let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        Ok(text.ok_or_else(|| failure(&"it is not UTF-8. Save it as UTF-8"))?.trim_start_matches('\u{feff}').to_owned())
    }

    fn format(&self, text: &str) -> Result<String, Failure> {
        let is_avro = || serde_json::from_str(text).is_ok_and(|json: Value| json["type"] == "record");
        let by_ending = match self.file.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
            Some("avsc") => Some("avro"),
            Some("proto") => Some("protobuf"),
            Some("json") => Some(if is_avro() { "avro" } else { "json" }),
            _ => None,
        };
        self.format
            .as_deref()
            .or(by_ending)
            .map(str::to_uppercase)
            .ok_or_else(|| usage("name the schema's format with --type"))
    }
}

fn parse_reference(text: &str) -> Result<Value, &'static str> {
    let parts = text.split_once('=').and_then(|(name, rest)| {
        let (subject, version) = rest.rsplit_once(':')?;
        Some(json!({"name": name, "subject": subject, "version": version.parse::<i32>().ok()?}))
    });
    parts.ok_or("write NAME=SUBJECT:VERSION, such as shop.Customer=customers-value:1")
}
