//! `klamm profile`: named client settings, one set for each cluster.
//!
//! Invariants:
//! * only the user can read a file that this command writes, and a failed write leaves the old file;
//! * a change keeps the comments and other settings of a file;
//! * no password is printed.

use super::connection::options::{VARIABLES, named_protocol};
use super::connection::profile_files;
use super::input::password_input;
use super::output::secrets::{HIDDEN, is_secret, without_credentials};
use super::output::{Table, cells, report_done};
use super::{ClusterCommand, Confirmation, Failure, run_to_end, usage};
use crate::client::Settings;
use clap::Subcommand;
use klamm_config::{Property, read_properties, read_text, to_number};
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

const BROKERS: [&str; 2] = ["bootstrap.servers", "metadata.broker.list"];

/// The subcommands of `klamm profile`.
#[derive(Subcommand, Clone, Debug)]
pub(super) enum Command {
    /// List profiles with their brokers.
    #[command(visible_alias = "ls")]
    List,
    /// Show the settings of a profile, without passwords.
    #[command(alias = "describe")]
    Show {
        /// Profile to show [default: the current one]
        #[arg(value_name = "PROFILE")]
        name: Option<String>,
    },
    /// Create or change a profile.
    #[command(
        aliases = ["create", "add"],
        after_help = "The profile gets the brokers of -b, and the settings of -X and --client-config. If you give only the
name of a secret setting, such as sasl.password, the command prompts for the value to keep it out of the
shell's history. A value can also refer to an environment variable: '${env:NAME}'.

Example:
  klamm profile set staging -b kafka.example.com:9093 security.protocol=SSL"
    )]
    Set {
        /// Profile to create or change.
        #[arg(value_name = "PROFILE")]
        name: String,
        /// Client settings; NAME= removes one.
        #[arg(value_name = "NAME=VALUE")]
        changes: Vec<String>,
    },
    /// Select the profile that commands use unless --profile or KLAMM_PROFILE names another.
    Use {
        /// Profile to select, or default.
        #[arg(value_name = "PROFILE")]
        name: String,
    },
    /// Delete a profile.
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        /// Profile to delete.
        #[arg(value_name = "PROFILE")]
        name: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

pub(super) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    run_to_end(async {
        match &arguments.command {
            Command::List => arguments.output.print(&list(&arguments.connection.profile()))?,
            Command::Show { name } => {
                let mut table = Table::new(&["setting", "value"]);
                for Property { name, value, .. } in properties(&name.clone().unwrap_or(arguments.connection.profile()))?
                {
                    let value = if is_secret(&name) { HIDDEN.into() } else { without_credentials(&value) };
                    table.row(cells![name, value]);
                }
                arguments.output.print(&table)?;
            }
            Command::Set { name, changes } => {
                set(name, &[arguments.connection.as_settings()?, changes.clone()].concat())?
            }
            Command::Use { name } => {
                profile_files::find(name)?;
                write(&profile_files::selection_path()?, &format!("{name}\n"))?;
                report_done(format_args!("commands now use profile {name}"));
                if profile_files::current() != *name {
                    eprintln!("klamm: KLAMM_PROFILE overrides this selection");
                }
                for (variable, setting) in VARIABLES {
                    if std::env::var_os(variable).is_some_and(|value| !value.is_empty()) {
                        eprintln!("klamm: {variable} overrides {setting} of this profile");
                    }
                }
            }
            Command::Delete { name, confirmation } => delete(name, *confirmation)?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn properties(name: &str) -> Result<Vec<Property>, Failure> {
    let Some(path) = profile_files::find(name)? else { return Ok(Vec::new()) };
    read_properties(&path).map_err(|error| usage(error.to_string()))
}

fn list(current: &str) -> Table {
    let mut table = Table::new(&["profile", "brokers", "current"]);
    for name in profile_files::all() {
        let brokers = properties(&name).ok().map(|properties| {
            let found = properties.into_iter().rfind(|property| BROKERS.contains(&property.name.as_str()));
            found.map_or_else(|| Settings::default().brokers.join(","), |property| property.value)
        });
        table.row(cells![name.as_str(), brokers, name == current]);
    }
    table
}

fn set(profile: &str, changes: &[String]) -> Result<(), Failure> {
    let path = profile_files::path(profile)?;
    if changes.is_empty() {
        return Err(usage("nothing to set: add -b HOST:PORT or NAME=VALUE"));
    }
    let mut changes: Vec<(String, Option<String>)> =
        changes.iter().map(|text| change(text)).collect::<Result<_, _>>()?;
    // As a setting of its own, the protocol also applies to other addresses. It comes first, so that an explicit one replaces it.
    if let Some((_, Some(brokers))) = changes.iter().rfind(|(name, _)| BROKERS.contains(&name.as_str()))
        && let Some(protocol) = named_protocol(brokers.split(','))?
    {
        changes.insert(0, ("security.protocol".into(), Some(protocol)));
    }
    let (text, existing) = if path.exists() {
        (read_text(&path).map_err(|error| usage(error.to_string()))?, properties(profile)?)
    } else {
        Default::default()
    };
    let is_changed = |name: &str| changes.iter().any(|(changed, _)| changed.eq_ignore_ascii_case(name));
    let mut result = String::new();
    let mut is_dropped = false;
    for (number, line) in (1..).zip(text.lines()) {
        is_dropped |= existing.iter().any(|property| property.line == number && is_changed(&property.name));
        if !is_dropped {
            result += &format!("{line}\n");
        }
        // An odd number of backslashes continues the setting in the next line.
        is_dropped &= (line.len() - line.trim_end_matches('\\').len()) % 2 == 1;
    }
    for (at, (name, value)) in changes.iter().enumerate() {
        if let Some(value) = value.as_ref().filter(|_| changes[at + 1..].iter().all(|(later, _)| later != name)) {
            result += &format!("{name}={}\n", value.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r"));
        }
    }
    write(&path, &result)?;
    report_done(format_args!("saved profile {profile} in {}", path.display()));
    Ok(())
}

/// The name of a setting, and its checked value unless it is to be removed.
fn change(text: &str) -> Result<(String, Option<String>), Failure> {
    let (name, value) = match text.split_once('=') {
        Some((name, "")) => return Ok((name.trim().to_ascii_lowercase(), None)),
        Some((name, value)) => (name.trim().to_ascii_lowercase(), value.to_owned()),
        None if !is_secret(text) => return Err(usage(format!("'{}': expected NAME=VALUE", without_credentials(text)))),
        None => (text.to_owned(), password_input::read(&format!("{text}: "))?),
    };
    let mut value = to_number(&name, &value).unwrap_or(value);
    // A reference is resolved when the profile is used.
    let is_reference = value.contains("${");
    if !name.starts_with("config.providers") {
        match Settings::default().set(&name, if is_reference { "" } else { &value }) {
            Err(error) if !is_reference || error.to_string().starts_with("unknown") => return Err(error.into()),
            Ok(()) | Err(_) => {}
        }
    }
    if name.ends_with(".location") && !is_reference {
        // Most shells do not expand a tilde after `NAME=`.
        let in_home = value.trim().strip_prefix("~/").and_then(|rest| Some(std::env::home_dir()?.join(rest)));
        value = std::path::absolute(in_home.unwrap_or_else(|| value.trim().into()))?.display().to_string();
    }
    Ok((name, Some(value)))
}

fn delete(name: &str, confirmation: Confirmation) -> Result<(), Failure> {
    let path = profile_files::find(name)?.ok_or_else(|| usage("the default profile has no file"))?;
    if confirmation.confirm(&format!("This deletes {}.", path.display()), "Delete this profile?")? {
        std::fs::remove_file(path)?;
        if profile_files::selected().as_deref() == Some(name) {
            std::fs::remove_file(profile_files::selection_path()?)?;
        }
        report_done(format_args!("deleted profile {name}"));
    }
    Ok(())
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    let replace = || {
        // The file may be a link into a repository of dotfiles.
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let directory = path.parent().unwrap_or(Path::new("."));
        std::fs::create_dir_all(directory)?;
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path).map(drop).map_err(|error| error.error)
    };
    replace().map_err(|error| io::Error::new(error.kind(), format!("could not write {}: {error}", path.display())))
}
