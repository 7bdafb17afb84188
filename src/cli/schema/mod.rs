//! `klamm schema`: the subjects of Klamm's registry, or of any other with Confluent's API.

mod check;
mod contents;
mod copy;
mod file;
mod gaps;
mod list;
mod lists;
mod records;
mod tunnel;

pub(crate) use tunnel::built_in_registry;

use super::{ClusterCommand, Confirmation, ConnectionOptions, run_to_end};
use crate::input::encoding::RegistryOption;
use crate::output::{Output, Table, cells, report_done};
use crate::tools::schema::{Error, Registry, RegistryConfig, path_segment};
use crate::{Failure, printable, usage};
use clap::{Args, Subcommand};
use file::NewSchema;
use klamm_registry::LEVELS;
use serde_json::{Value, json};
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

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
    /// Add a version to a subject, with the files that it imports, and print its id.
    Register(NewSchema),
    /// Test whether a schema is compatible with a subject, and whether a topic's records match it; exit with 1 if not.
    Check(check::Arguments),
    /// Show or set the compatibility level of a subject.
    Level {
        /// Name of the subject.
        subject: String,
        /// The new level.
        #[arg(value_parser = LEVELS, ignore_case = true)]
        level: Option<String>,
    },
    /// Show or set the mode of a subject; READONLY pins its versions.
    Mode {
        /// Name of the subject.
        subject: String,
        /// The new mode.
        #[arg(value_parser = ["READONLY", "READWRITE"], ignore_case = true)]
        mode: Option<String>,
    },
    /// Copy all subjects to another registry, with their IDs, versions and levels.
    #[command(
        after_help = "Each registry is a profile, or a URL that can contain USER:PASSWORD@. A conflict stops the copy
before it writes. A target with other subjects keeps its global level."
    )]
    Copy {
        /// Registry to read.
        source: String,
        /// Registry to write [default: that of the other commands]
        target: Option<String>,
    },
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

pub(super) fn run(Arguments { call, registry }: &Arguments) -> ExitCode {
    run_to_end(async {
        let own = || open(registry, &call.connection);
        match &call.command {
            Command::List { subject } => list::run(&own()?.with_long_lists(), subject.as_deref(), call.output)?,
            Command::Show { subject, version } => show(&read(&own()?, subject, version)?, call.output)?,
            Command::Register(new) => {
                let mut table = Table::new(&["subject", "id"]);
                table.row(cells![&*new.subject, new.read()?.register(&own()?)?]);
                call.output.print(&table)?;
            }
            Command::Check(arguments) => return check::run(arguments, &own()?, &call.connection, call.output).await,
            Command::Mode { subject, mode } => set_mode(&own()?, subject, mode.as_deref(), call.output)?,
            Command::Level { subject, level } => set_level(&own()?, subject, level.as_deref(), call.output)?,
            Command::Copy { source, target } => {
                let (source, target) = (open_named(source)?, target.as_deref().map_or_else(own, open_named)?);
                return copy::run(&source.patient(), &target.patient(), call.output);
            }
            Command::Delete { subject, version, permanent, confirmation } => {
                let registry = own()?;
                let what =
                    version.map_or(format!("subject {subject}"), |number| format!("version {number} of {subject}"));
                let effect = if *permanent { "can no longer be decoded" } else { "can still be decoded" };
                let mut preview = format!("Records with the schemas of {what} {effect}.");
                if !*permanent && ["-key", "-value"].iter().any(|ending| subject.ends_with(ending)) {
                    preview += " If its topic has a contract, new ones will break that.";
                }
                if confirmation.confirm(&preview, "Delete it?")? {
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

fn open(option: &RegistryOption, connection: &ConnectionOptions) -> Result<Registry, Failure> {
    let missing =
        || usage("the broker has no schema registry. Set listen under [registry], or name one with --registry URL");
    option.open_any(&connection.settings()?)?.ok_or_else(missing)
}

/// The registry at a URL, or that of a profile. Neither gets the login of another.
fn open_named(name: &str) -> Result<Registry, Failure> {
    if name.contains([':', '/', '@']) {
        return Ok(Registry::new(&RegistryConfig { url: name.into(), ..RegistryConfig::default() })?);
    }
    open(&RegistryOption::default(), &ConnectionOptions::for_profile(name))
}

fn read(registry: &Registry, subject: &str, version: &str) -> Result<Value, Error> {
    registry.call("GET", &format!("/subjects/{}/versions/{}", path_segment(subject), path_segment(version)), "")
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

fn check_subject(registry: &Registry, subject: &str) -> Result<(), Failure> {
    if subject.is_empty() {
        return Err(usage("the name of the subject is empty"));
    }
    if let Some(absence) = check::absence(registry, subject)? {
        eprintln!("klamm: warning: {}", printable(absence));
    }
    Ok(())
}

/// Without a new mode, it only prints the present one.
fn set_mode(registry: &Registry, subject: &str, mode: Option<&str>, output: Output) -> Result<(), Failure> {
    check_subject(registry, subject)?;
    let path = format!("/mode/{}", path_segment(subject));
    if let Some(mode) = mode {
        registry.call("PUT", &path, &json!({"mode": mode.to_uppercase()}).to_string())?;
    }
    let mut table = Table::new(&["subject", "mode"]);
    table.row(cells![subject, registry.call("GET", &format!("{path}?defaultToGlobal=true"), "")?["mode"].take()]);
    output.print(&table)
}

/// Without a new level, it only prints the present one.
fn set_level(registry: &Registry, subject: &str, level: Option<&str>, output: Output) -> Result<(), Failure> {
    check_subject(registry, subject)?;
    if let Some(level) = level {
        let body = json!({"compatibility": level.to_uppercase()}).to_string();
        registry.call("PUT", &format!("/config/{}", path_segment(subject)), &body)?;
    }
    let mut table = Table::new(&["subject", "level"]);
    table.row(cells![subject, contents::config(registry, subject)?["compatibilityLevel"].take()]);
    output.print(&table)
}
