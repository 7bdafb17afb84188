//! The defaults and descriptions of Klamm's own keys, read from `config/klamm.toml`. The manual and the console show them.

use std::sync::LazyLock;

/// A key in `config/klamm.toml`, with the comment above it.
#[derive(Debug)]
pub struct ExampleKey {
    /// With its brackets.
    pub section: &'static str,
    pub name: &'static str,
    pub default: &'static str,
    /// The setting of Kafka's that the comment names.
    pub kafka_name: Option<String>,
    pub description: String,
}

/// The keys in the order of the file.
pub fn example_keys() -> &'static [ExampleKey] {
    static KEYS: LazyLock<Vec<ExampleKey>> = LazyLock::new(|| parse(include_str!("../../../config/klamm.toml")));
    &KEYS
}

fn parse(text: &'static str) -> Vec<ExampleKey> {
    let mut keys = Vec::new();
    let mut section = "";
    let mut comment = Vec::new();
    for line in text.lines() {
        if let Some(words) = line.strip_prefix("# ") {
            comment.push(words);
            continue;
        }
        let whole = std::mem::take(&mut comment).join(" ");
        if line.starts_with('[') {
            section = line;
        } else if let Some((name, default)) = line.split_once(" = ") {
            let parts = whole.strip_suffix(").").and_then(|rest| rest.rsplit_once(" (Kafka: "));
            keys.push(ExampleKey {
                section,
                name: name.trim_start_matches('#'),
                default: default.trim_matches('"'),
                kafka_name: parts.map(|(_, kafka_name)| kafka_name.to_owned()),
                description: parts.map_or_else(|| whole.clone(), |(sentence, _)| format!("{sentence}.")),
            });
        }
    }
    keys
}
