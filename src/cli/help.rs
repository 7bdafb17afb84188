//! Lays out the help: commands in groups, a short form for `-h`, and lines that fit the terminal.

use super::terminal;
use clap::{Arg, Command};
use std::ffi::OsString;

/// Every command is in one group.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Everyday commands", &["topic", "produce", "consume", "group", "lag", "schema", "redrive", "profile"]),
    ("Broker commands", &["dev", "serve", "health", "config", "format"]),
    ("Cluster commands", &["cluster", "user", "acl", "quota", "client", "txn", "bench"]),
    ("Storage commands", &["backup", "restore", "tier", "log"]),
    ("Migration commands", &["mirror", "migrate", "adopt", "release"]),
    ("Other commands", &["debug", "completion", "man"]),
];
/// The column in which the description of a command begins.
const INDENT: usize = 14;

/// The definition that prints the help for this command line.
pub(super) fn lay_out(root: Command, words: &[OsString]) -> Command {
    let width = terminal::width();
    let mut template = format!("{{about}}\n\n{{usage-heading}} {{usage}}{}", command_list(&root, width));
    let root = if words.iter().any(|word| word == "-h") {
        shorten(root)
    } else {
        template += &format!("{}\n{{options}}", heading(&root, "Options"));
        if width.is_some() { join_lines(root) } else { root }
    };
    root.help_template(template + "{after-help}").term_width(width.unwrap_or(0))
}

fn command_list(root: &Command, width: Option<usize>) -> String {
    let style = root.get_styles().get_literal();
    let mut list = String::new();
    for (title, names) in GROUPS {
        list += &heading(root, title);
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            list += &format!("\n  {style}{:1$}{style:#}", command.get_name(), INDENT - 3);
            let mut column = INDENT;
            for word in command.get_about().unwrap_or_default().to_string().split(' ') {
                if column > INDENT && width.is_some_and(|width| column + word.len() > width) {
                    list.extend(["\n", &" ".repeat(INDENT - 1)]);
                    column = INDENT;
                }
                list.extend([" ", word]);
                column += word.len() + 1;
            }
        }
    }
    list
}

fn heading(root: &Command, title: &str) -> String {
    let style = root.get_styles().get_header();
    format!("\n\n{style}{title}:{style:#}")
}

/// Leaves out the notes, and the options that have a heading of their own, except for `--brokers`.
fn shorten(command: Command) -> Command {
    let hide =
        |arg: Arg| if arg.get_help_heading().is_some() && arg.get_id() != "brokers" { arg.hide(true) } else { arg };
    command.mut_args(hide).after_help("For all options, notes and examples, use --help.").mut_subcommands(shorten)
}

/// Puts each paragraph of the notes on one line, for clap to break. Lists and examples are indented, and stay.
fn join_lines(mut command: Command) -> Command {
    if let Some(notes) = command.get_after_help().map(ToString::to_string) {
        let join = |text: &str| if text.contains("\n ") { text.to_owned() } else { text.replace('\n', " ") };
        command = command.after_help(notes.split("\n\n").map(join).collect::<Vec<_>>().join("\n\n"));
    }
    command.mut_subcommands(join_lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let root = crate::definition();
        let mut commands: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }
}
