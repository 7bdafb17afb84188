//! Tips for words from other tools, for which the most similar name is a wrong suggestion.

use clap::error::{ContextKind, ContextValue};
use clap::{Command, Error};
use std::ffi::OsString;

/// Options of `kafka-consumer-groups.sh --reset-offsets`, and their equivalents.
const RESET_OPTIONS: [(&str, &str); 6] = [
    ("--to-earliest", "--to start"),
    ("--to-latest", "--to end"),
    ("--to-offset", "--to OFFSET"),
    ("--to-datetime", "--to @2026-12-24T18:30"),
    ("--shift-by", "--to stored+10"),
    ("--execute", "--yes"),
];

/// Replaces the suggestion in an error about the command line `words`, if there is a better one.
pub(super) fn with_tip(mut error: Error, root: &Command, words: &[OsString]) -> Error {
    let unexpected =
        [ContextKind::InvalidArg, ContextKind::InvalidSubcommand].into_iter().find_map(|kind| error.get(kind));
    let Some(ContextValue::String(word)) = unexpected else { return error };
    let Some(tip) = words.get(1).and_then(|first| tip(root, first.to_str()?, word)) else { return error };
    // The usage line includes a suggested option.
    for kind in [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand, ContextKind::Usage] {
        error.remove(kind);
    }
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

fn tip(root: &Command, first: &str, unexpected: &str) -> Option<String> {
    if first == unexpected {
        root.find_subcommand("topic")?.find_subcommand(first)?;
        return Some(format!("name the kind of resource first, as in 'klamm topic {first}'"));
    }
    let command = root.find_subcommand(first)?;
    if let Some(action) = unexpected.strip_prefix("--").and_then(|name| command.find_subcommand(name)) {
        return Some(format!("use 'klamm {first} {}'", action.get_name()));
    }
    if unexpected == "--topic" && ["topic", "config"].contains(&command.get_name()) {
        return Some(
            "write the name without --topic, as in 'klamm topic describe NAME' or 'klamm config show topic NAME'"
                .into(),
        );
    }
    let (_, instead) = RESET_OPTIONS.iter().find(|(option, _)| *option == unexpected && first.starts_with("group"))?;
    Some(format!("use '{instead}'"))
}
