//! Completes the names of topics, groups and profiles. The scripts of `klamm completion` run `klamm __complete LINE [WORD]`.
//!
//! Invariants:
//! * the exit code is 1 if the cursor is not at such a name; the script then completes commands and options. It cannot do that if a shared
//!   option precedes the command, so this module does;
//! * an unreachable cluster gives no names and no message;
//! * scripts insert names quoted and never evaluate them: any client of a cluster can name a group.

mod names;

use super::ConnectionOptions;
use super::word_order::shared_option;
use clap::{Arg, Args, Command, FromArgMatches};
use clap_complete::Shell;
use names::{NameKind, names};
use std::io::{self, Write};
use std::process::ExitCode;

/// The first argument that selects this module. It is not part of the help.
pub(super) const COMMAND: &str = "__complete";

const FUNCTION: &str = "_klamm() {\n";
const BASH: &str = r#"    local names name
    if names=$("$1" __complete "${COMP_LINE:0:COMP_POINT}" "$2" 2>/dev/null); then
        COMPREPLY=()
        compopt +o default +o bashdefault 2>/dev/null
        while IFS= read -r name; do
            [[ -n $name ]] && printf -v name %q "$name" && COMPREPLY+=("$name")
        done <<<"$names"
        return 0
    fi
"#;
const ZSH: &str = r#"    local names
    if names=$(${words[1]} __complete "${(j: :)words[1,CURRENT]}" 2>/dev/null); then
        compadd -- ${(f)names}
        return
    fi
"#;
const FISH: &str = r#"function __klamm_names
    set -l word (commandline -ct | string replace -r -- '^--[^=]*=' '')
    set -g __klamm_names (klamm __complete (commandline -cp | string collect) "$word" 2>/dev/null)
end
complete -c klamm -f -n __klamm_names -a '$__klamm_names'
complete -c klamm -s g -s G -s t -l group -l topic -l profile -x -n __klamm_names -a '$__klamm_names'
"#;

/// Adds the completion of names to a script that completes commands and options.
pub(super) fn with_names(shell: Shell, script: &str) -> String {
    match shell {
        Shell::Bash => script.replacen(FUNCTION, &format!("{FUNCTION}{BASH}"), 1),
        Shell::Zsh => script.replacen(FUNCTION, &format!("{FUNCTION}{ZSH}"), 1),
        Shell::Fish => format!("{script}{FISH}"),
        _ => script.to_owned(),
    }
}

/// Prints the names that complete the last word of `line`. Bash and fish replace only `replaced`, the part of that word after a colon or
/// `=`.
pub(super) fn run(mut root: Command, line: &str, replaced: Option<&str>) -> ExitCode {
    root.build();
    let mut words = split(line);
    let typed = words.pop().unwrap_or_default();
    let kept = replaced.and_then(|replaced| typed.strip_suffix(replaced)).map_or(0, str::len);
    let mut start = typed.as_str();
    if let Some((option, value)) = typed.split_once('=').filter(|_| typed.starts_with("--")) {
        words.push(option.to_owned());
        start = value;
    }
    let words = words.get(1..).unwrap_or_default();
    let option = &typed[..typed.len() - start.len()];
    let found =
        wanted(&root, words).filter(|_| !start.starts_with('-')).map(|(kind, connection)| names(&connection, kind));
    let Some(names) = found.or_else(|| after_shared_option(&root, words, &typed)) else { return ExitCode::FAILURE };
    let names = names.iter().filter(|name| name.starts_with(start) && !name.contains(char::is_control));
    // Internal topics are rarely meant.
    let names = names.filter(|name| !start.is_empty() || !name.starts_with("__"));
    let lines: String = names.map(|name| format!("{option}{name}\n").split_off(kept)).collect();
    if io::stdout().write_all(lines.as_bytes()).is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The kind of name that follows `words`, and the cluster that they select.
fn wanted(root: &Command, words: &[String]) -> Option<(NameKind, ConnectionOptions)> {
    let mut command = root;
    let mut positionals = Vec::new();
    let mut connection = vec!["klamm".to_owned()];
    let mut words = words.iter();
    let argument = loop {
        let Some(word) = words.next() else {
            let repeated = command.get_positionals().last().filter(|arg| takes_many(arg));
            break command.get_positionals().nth(positionals.len()).or(repeated)?;
        };
        if let Some((name, attached)) = shared_option(word) {
            let value = attached.or_else(|| words.next().map(String::as_str));
            match value {
                None => return (name == "--profile").then(|| (NameKind::Profile, ConnectionOptions::default())),
                Some(value) if !["-o", "--output"].contains(&name) => connection.push(format!("{name}={value}")),
                Some(_) => {}
            }
        } else if word.starts_with('-') {
            let option = command.get_arguments().find(|arg| is_named(arg, word) && arg.get_action().takes_values());
            if let Some(option) = option.filter(|_| words.next().is_none()) {
                break option;
            }
        } else if let Some(subcommand) = command.find_subcommand(word) {
            command = subcommand;
        } else {
            positionals.push(word);
        }
    };
    let kind = match (command.get_name(), argument.get_value_names()?.first()?.as_str(), positionals.first()) {
        ("create", _, _) if argument.is_positional() => return None,
        (_, "TOPIC" | "FROM", _) => NameKind::Topic,
        (_, "GROUP", _) => NameKind::Group,
        (_, "PROFILE", _) => NameKind::Profile,
        (_, "NAME", Some(kind)) if *kind == "topic" => NameKind::Topic,
        (_, "NAME", Some(kind)) if *kind == "group" => NameKind::Group,
        (_, "NAME", None) if argument.get_id() == "topic" => NameKind::Topic,
        (_, "NAME", None) if argument.get_id() == "group" => NameKind::Group,
        _ => return None,
    };
    let options = ConnectionOptions::augment_args(Command::new("klamm")).try_get_matches_from(connection).ok()?;
    Some((kind, ConnectionOptions::from_arg_matches(&options).ok()?))
}

/// The commands or options that can follow `words`, if these start with a shared option.
fn after_shared_option(root: &Command, words: &[String], typed: &str) -> Option<Vec<String>> {
    shared_option(words.first().filter(|_| !typed.contains('='))?)?;
    let mut command = root;
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match shared_option(word) {
            Some((_, None)) => _ = words.next()?,
            Some((_, Some(_))) => {}
            None => command = command.find_subcommand(word).unwrap_or(command),
        }
    }
    if typed.starts_with('-') {
        let options = command.get_arguments().filter(|arg| !arg.is_hide_set()).filter_map(Arg::get_long);
        return (command.get_name() != root.get_name()).then(|| options.map(|long| format!("--{long}")).collect());
    }
    command.has_subcommands().then(|| command.get_subcommands().map(|command| command.get_name().to_owned()).collect())
}

fn takes_many(arg: &Arg) -> bool {
    arg.get_num_args().is_some_and(|range| range.max_values() > 1)
}

fn is_named(arg: &Arg, word: &str) -> bool {
    let longs = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
    let shorts = arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
    longs.map(|long| format!("--{long}")).chain(shorts.map(|short| format!("-{short}"))).any(|name| name == word)
}

/// Splits a line as a shell does, without expanding anything. The last word is empty if the line ends with a blank.
fn split(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        match (letter, quote) {
            (' ' | '\t' | '\n', None) => words.extend(word.take()),
            ('\'' | '"', None) => (quote, _) = (Some(letter), word.get_or_insert_default()),
            (_, Some(open)) if letter == open => quote = None,
            ('\\', None | Some('"')) => word.get_or_insert_default().extend(letters.next()),
            _ => word.get_or_insert_default().push(letter),
        }
    }
    words.push(word.unwrap_or_default());
    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_position_decides_the_kind_of_name() {
        let mut root = crate::CommandLine::command();
        root.build();
        for (line, expected) in [
            ("consume", Some(NameKind::Topic)),
            ("-b a:1 consume a -o -1 -e", Some(NameKind::Topic)),
            ("consume a -g", Some(NameKind::Group)),
            ("consume a -f", None),
            ("produce", Some(NameKind::Topic)),
            ("produce a", None),
            ("topics rm a", Some(NameKind::Topic)),
            ("topic create", None),
            ("topic", None),
            ("group reset a --topic", Some(NameKind::Topic)),
            ("lag", Some(NameKind::Group)),
            ("config show group", Some(NameKind::Group)),
            ("acl create --topic", Some(NameKind::Topic)),
            ("--profile", Some(NameKind::Profile)),
            ("profile use", Some(NameKind::Profile)),
            ("serve --config", None),
        ] {
            assert_eq!(wanted(&root, &split(line)).map(|(kind, _)| kind), expected, "{line}");
        }
    }

    #[test]
    fn lines_are_split_like_in_a_shell() {
        assert_eq!(split(r#"a  'b c' "" d\ e 'f"#), ["a", "b c", "", "d e", "f"]);
        assert_eq!(split("a "), ["a", ""]);
    }
}
