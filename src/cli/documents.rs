//! `klamm completion` and `klamm man`: completion scripts and manual pages, generated from the command line's definition.

use super::CommandLine;
use super::completion::with_names;
use super::failure::exit_code;
use clap::{Args, CommandFactory};
use clap_complete::Shell;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// Arguments of `klamm completion`.
#[derive(Args, Clone, Copy, Debug)]
#[command(after_help = "In bash, zsh and fish, the script also completes the names of topics, groups and profiles.

Example:\n  source <(klamm completion bash)")]
pub(super) struct Completion {
    /// Shell that will run the script.
    shell: Shell,
}

/// Arguments of `klamm man`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  klamm man --output man1")]
pub(super) struct Manual {
    /// Write the pages of all commands to this directory.
    #[arg(long, value_name = "DIRECTORY")]
    output: Option<PathBuf>,
}

/// Prints the completion script.
pub(super) fn complete(arguments: Completion) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut CommandLine::command(), "klamm", &mut script);
    exit_code(io::stdout().write_all(with_names(arguments.shell, &String::from_utf8_lossy(&script)).as_bytes()))
}

/// Prints the page of `klamm`, or writes the pages of all commands.
pub(super) fn manual(arguments: &Manual) -> ExitCode {
    let command = CommandLine::command();
    exit_code(match &arguments.output {
        None => clap_mangen::Man::new(command).render(&mut io::stdout()),
        Some(directory) => {
            std::fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(command, directory))
        }
    })
}
