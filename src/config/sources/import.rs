//! Converts a `server.properties` to a TOML file.
//!
//! Invariants:
//! * it converts whatever [`BrokerConfig::check`] accepts. A file that is TOML already stays as it is;
//! * [`BrokerConfig::parse`] accepts the result, which configures the same as the properties. Otherwise there is no result;
//! * comments stay where they are. Settings without effect and unknown names become comments with the reason;
//! * as in Kafka, unknown names cause a warning;
//! * the importer reports all errors, not only the first.

use super::assignment::{Assignment, Layer};
use super::environment::Environment;
use super::file::{self, File};
use super::flags::Flags;
use super::properties::{self, Line};
use super::properties_file::{has_its_name, read};
use super::{references, text};
use crate::BrokerConfig;
use crate::error::{Error, Warning};
use crate::tables::setting::Setting;
use crate::tables::value::Value;
use crate::types::text::without_login;
use std::path::Path;

/// The result of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    /// The text of the TOML file.
    pub text: String,
    /// Ignored lines, with the reasons.
    pub warnings: Vec<Warning>,
}

/// Defaults that differ from Kafka's.
const DIFFERENT_DEFAULTS: &[(&str, &str)] = &[
    ("listeners", "listeners is not set: Kafka would listen on all addresses, Klamm listens on 127.0.0.1:9092."),
    ("log.dirs", "log.dirs is not set: Kafka would write to /tmp/kafka-logs, Klamm writes to ./klamm-data."),
];

/// Converts a `server.properties` to TOML.
///
/// # Errors
/// The file could not be read, or all errors in it, each with its location.
pub fn import_file(path: &Path) -> Result<Imported, Vec<Error>> {
    let name = path.display().to_string();
    let bytes = std::fs::read(path).map_err(|error| vec![Error::Read { file: name.clone(), error }])?;
    let text = text::decode_properties(&name, &bytes).map_err(|error| vec![error])?;
    if (properties::has_sections(&text) || !has_its_name(path))
        && let Ok(file) = file::parse(&name, &text)
    {
        return Ok(Imported { warnings: resolve(file)?.warnings, text });
    }
    import_properties(&name, &text)
}

/// Converts the text of a `server.properties`; `file` is the file's name in messages.
///
/// # Errors
/// All errors, each with its location.
pub fn import_properties(file: &str, text: &str) -> Result<Imported, Vec<Error>> {
    let lines = properties::parse(text);
    let pairs = read(file, &lines)?;
    let known: Vec<Assignment> = pairs.iter().filter_map(|pair| pair.as_ref().ok().cloned()).collect();
    let config = resolve(File { layer: Layer { verbatim: known.clone(), typed: Vec::new() }, ..File::default() })?;
    let has_effect =
        |Assignment { setting, text, .. }: &Assignment| !config.ignores(setting) || setting.changes_nothing(text);
    let mut warnings = [&config.notes[..], &config.warnings].concat();
    warnings.extend(pairs.iter().filter_map(|pair| pair.as_ref().err().cloned()));

    let mut out = String::new();
    for (name, sentence) in DIFFERENT_DEFAULTS {
        let is_set = |given: &Assignment| given.setting.family.names(given.setting.name).contains(name);
        if !known.iter().any(is_set) {
            out.push_str(&comment(&format!(" {sentence}")));
        }
    }
    out.push_str("[kafka]\n");
    let mut pairs = pairs.iter();
    for line in &lines {
        match line {
            Line::Blank => out.push('\n'),
            Line::Comment(text) => out.push_str(&comment(text)),
            Line::Pair(pair) => out.push_str(&match pairs.next().expect("each pair was read") {
                Ok(given) if pairs.clone().flatten().any(|later| later.name() == given.name()) => {
                    comment(" Set again below.") + &comment(&format!(" {}", written(given)))
                }
                Ok(given) if has_effect(given) => written(given) + "\n",
                Ok(given) => {
                    let why = given.setting.why_ignored();
                    comment(&format!(" No effect: {why}")) + &comment(&format!(" {}", written(given)))
                }
                Err(warning) => {
                    let value =
                        if is_secret(&pair.name) { "[hidden]".into() } else { without_login(&pair.name, &pair.value) };
                    let line = format!(" {} = {}", toml_string(&pair.name), toml_string(&value));
                    comment(&format!(" Left out: {}", warning.message)) + &comment(&line)
                }
            }),
        }
    }
    Ok(Imported { text: out, warnings })
}

/// The configuration of a file on its own.
fn resolve(file: File) -> Result<BrokerConfig, Vec<Error>> {
    BrokerConfig::layered(file, &Environment::default(), &Flags::default()).map_err(|error| vec![error])
}

/// Whether an unknown name may stand for a secret. The new file may have other readers, so it does not repeat the value.
fn is_secret(name: &str) -> bool {
    ["credential", "jaas", "key", "license", "password", "secret", "token"].iter().any(|word| name.contains(word))
}

fn written(given: &Assignment) -> String {
    format!("{} = {}", toml_string(&given.name()), toml_value(given.setting, &given.text))
}

fn toml_value(setting: &Setting, text: &str) -> String {
    if references::are_in(text) {
        return toml_string(text);
    }
    match setting.parse(text) {
        Ok(Value::Number(number)) => number.to_string(),
        Ok(Value::Boolean(boolean)) => boolean.to_string(),
        // The values were checked, so an error means a number with a unit, such as `7d`.
        Ok(Value::Fraction(_) | Value::String(_) | Value::List(_)) | Err(_) => toml_string(text.trim()),
    }
}

fn toml_string(text: &str) -> String {
    toml::Value::String(text.into()).to_string()
}

/// A comment line without the characters that TOML forbids.
fn comment(text: &str) -> String {
    let printable: String =
        text.trim_end().chars().map(|c| if c.is_control() && c != '\t' { ' ' } else { c }).collect();
    format!("#{printable}\n")
}
