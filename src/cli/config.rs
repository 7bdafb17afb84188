//! `klamm config`: checks and imports configuration files without a broker, and shows and changes settings of a running cluster.
//!
//! Invariants:
//! * the exit code is 0 if a file is valid, with or without warnings; otherwise it is 2 and each error is reported with its position;
//! * `import` writes nothing if the source has errors, and never overwrites a file. Its file is private unless the source is public.

use super::{USAGE, printable, settings};
use crate::client::security::Tls;
use crate::system;
use clap::{Args, Subcommand};
use klamm_config::{ADMIN, BrokerConfig, Warning, import_file};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Args, Clone, Debug)]
pub(super) struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Clone, Debug)]
enum Command {
    /// Check a configuration file, and open the files that it names.
    #[command(
        after_help = "Exits with 0 if the file is valid, and with 2 if not. Most errors and warnings name a line."
    )]
    Check {
        /// Configuration file.
        file: PathBuf,
    },
    /// Convert a server.properties of Apache Kafka to a configuration file of Klamm.
    Import {
        /// The server.properties.
        file: PathBuf,
        /// Write to this new file instead of standard output.
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// Show the current settings of a topic, broker or group.
    #[command(visible_alias = "get", alias = "describe")]
    Show(settings::Show),
    /// Change settings of a topic, broker or group at run time.
    #[command(alias = "alter")]
    Set(settings::Set),
}

/// Runs `klamm config`.
pub(super) fn run(arguments: &Arguments) -> ExitCode {
    match &arguments.command {
        Command::Check { file } => check(file),
        Command::Import { file, output } => import(file, output.as_deref()),
        Command::Show(arguments) => settings::show(arguments),
        Command::Set(arguments) => settings::set(arguments),
    }
}

fn check(file: &Path) -> ExitCode {
    match BrokerConfig::check(file) {
        Err(errors) => refuse(&errors),
        Ok(config) => {
            for mirror in &config.mirrors {
                if let Err(error) = klamm_services::mirror::client_settings(mirror) {
                    return refuse(&[format!("{}: mirror {}: {error}", file.display(), mirror.name)]);
                }
            }
            config.notes.iter().for_each(|note| eprintln!("note: {}", printable(note)));
            warn(&config.warnings);
            check_files(&config);
            // Scripts may look for the second form.
            let verdict = if io::stdout().is_terminal() { "is valid" } else { "is taken" };
            print(&format!("{} {verdict}\n", file.display()))
        }
    }
}

/// These are only warnings, because the check may run on another machine, or as another user.
fn check_files(config: &BrokerConfig) {
    let unreadable = config.unreadable_files();
    warn(&unreadable);
    if !unreadable.is_empty() {
        return;
    }
    let listeners = config.listeners.iter().map(|listener| (listener.name.as_str(), &listener.tls));
    for (name, tls) in listeners.chain([(ADMIN, &config.admin.tls)]) {
        if let Some(Err(error)) = tls.clone().map(Tls::load) {
            eprintln!("warning: {}", printable(format_args!("listener {name}: {error}")));
        }
    }
}

fn import(file: &Path, output: Option<&Path>) -> ExitCode {
    let imported = match import_file(file) {
        Err(errors) => return refuse(&errors),
        Ok(imported) => imported,
    };
    warn(&imported.warnings);
    let Some(output) = output else { return print(&imported.text) };
    // It may have passwords.
    let mut options = if system::is_public(file) { File::options() } else { system::private_file() };
    match options
        .write(true)
        .create_new(true)
        .open(output)
        .and_then(|mut file| file.write_all(imported.text.as_bytes()))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            refuse(&[format!("{} exists already; remove it, or choose another name", output.display())])
        }
        Err(error) => refuse(&[format!("{}: {error}", output.display())]),
    }
}

fn print(text: &str) -> ExitCode {
    match io::stdout().write_all(text.as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => refuse(&[format!("standard output: {error}")]),
    }
}

fn warn(warnings: &[Warning]) {
    for warning in warnings {
        eprintln!("warning: {}", printable(warning));
    }
}

fn refuse(errors: &[impl Display]) -> ExitCode {
    for error in errors {
        eprintln!("klamm: {}", printable(error));
    }
    ExitCode::from(USAGE)
}
