//! Puts the words of a command line into the order that its definition expects.
//!
//! Invariants:
//! * shared options that stand before or between the names of commands move behind the last name, in their order;
//! * all words after the first one that is neither such an option nor a command stay as they are, except for `--topic NAME`.

use clap::Command;
use std::ffi::OsString;

/// The options of all commands for clusters. Each takes a value.
const SHARED: [&str; 11] = [
    "-b",
    "--brokers",
    "--bootstrap-server",
    "--bootstrap-servers",
    "--broker-list",
    "-X",
    "--profile",
    "--client-config",
    "--command-config",
    "-o",
    "--output",
];

/// Reorders `words`, which start with the name of the program. Also expands `topics` to `topics list`, and accepts rpk's `topic produce`
/// and `topic consume`.
pub(super) fn reorder(root: &Command, words: Vec<OsString>) -> Vec<OsString> {
    let mut command = root;
    let mut path = words[..words.len().min(1)].to_vec();
    let mut shared = Vec::new();
    let mut at = path.len();
    while let Some(word) = words.get(at).and_then(|word| word.to_str()).filter(|_| command.has_subcommands()) {
        let is_rpk_command = command.get_name() == "topic" && ["produce", "consume"].contains(&word);
        if is_rpk_command {
            (command, _) = (root, path.pop());
        }
        if let Some(subcommand) = command.find_subcommand(word) {
            path.push(word.into());
            command = subcommand;
        } else if let Some((name, attached)) = shared_option(word) {
            let Some(value) = attached.map(OsString::from).or_else(|| words.get(at + 1).cloned()) else { return words };
            at += usize::from(attached.is_none());
            // `consume` has another `-o`.
            let mut option = OsString::from(if name == "-o" { "--output" } else { name });
            option.extend(["=".into(), value]);
            shared.push(option);
        } else {
            break;
        }
        at += 1;
    }
    if path.len() <= 1 {
        return words;
    }
    let is_plural = path.last().is_some_and(|word| *word == *format!("{}s", command.get_name()));
    let starts_with_option =
        |word: &OsString| word.to_string_lossy().starts_with('-') && word != "-h" && word != "--help";
    if is_plural && command.find_subcommand("list").is_some() && words.get(at).is_none_or(starts_with_option) {
        path.push("list".into());
    }
    [path, shared, topics_first(command, &words[at..])].concat()
}

/// Turns `--topic NAME` of Kafka's tools into the first argument, if the command expects a topic there.
fn topics_first(command: &Command, words: &[OsString]) -> Vec<OsString> {
    let takes_topic =
        command.get_positionals().next().is_some_and(|first| first.get_id().as_str().starts_with("topic"));
    if !takes_topic || command.get_arguments().any(|arg| arg.get_long() == Some("topic")) {
        return words.to_vec();
    }
    let mut topics = Vec::new();
    let mut others = Vec::new();
    let mut words = words.iter().cloned();
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        if text == "--" {
            others.push(word);
            break;
        } else if text == "--topic" {
            topics.extend(words.next());
        } else if let Some(name) = text.strip_prefix("--topic=") {
            topics.push(name.into());
        } else {
            others.push(word);
        }
    }
    topics.into_iter().chain(others).chain(words).collect()
}

/// The name of a shared option, and its value if that is part of the same word.
pub(super) fn shared_option(word: &str) -> Option<(&'static str, Option<&str>)> {
    SHARED.into_iter().find_map(|name| match word.strip_prefix(name)? {
        "" => Some((name, None)),
        rest if name.starts_with("--") => Some((name, Some(rest.strip_prefix('=')?))),
        rest => Some((name, Some(rest.strip_prefix('=').unwrap_or(rest)))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn reordered(line: &str) -> String {
        let words = reorder(&crate::CommandLine::command(), line.split(' ').map(OsString::from).collect());
        words.join(" ".as_ref()).into_string().unwrap()
    }

    #[test]
    fn shared_options_move_behind_the_command() {
        for (line, expected) in [
            ("k -b a:1 topic list", "k topic list -b=a:1"),
            ("k -Xa=b topic -X c=d ls -X e=f", "k topic ls -X=a=b -X=c=d -X e=f"),
            ("k --profile topic group list", "k group list --profile=topic"),
            ("k -o json consume a -o -1", "k consume --output=json a -o -1"),
            ("k config --bootstrap-server=a show topic b", "k config show --bootstrap-server=a topic b"),
            ("k topics -o json", "k topics list --output=json"),
            ("k topics --sizes", "k topics list --sizes"),
            ("k topic -b a consume b", "k consume -b=a b"),
        ] {
            assert_eq!(reordered(line), expected);
        }
    }

    #[test]
    fn everything_else_stays() {
        for line in ["k", "k --config topic", "k -b a", "k topic -b", "k topic", "k topics --help", "k consume -o -1 a"]
        {
            assert_eq!(reordered(line), line);
        }
    }

    #[test]
    fn the_list_has_all_shared_options() {
        let root = crate::CommandLine::command();
        let mut names = Vec::new();
        for option in root.find_subcommand("topic").unwrap().get_arguments().filter(|arg| arg.is_global_set()) {
            names.extend(option.get_short().map(|short| format!("-{short}")));
            let longs = option.get_long().into_iter().chain(option.get_all_aliases().unwrap_or_default());
            names.extend(longs.map(|long| format!("--{long}")));
        }
        assert_eq!(names, SHARED);
    }
}
