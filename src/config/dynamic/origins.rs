//! What DescribeConfigs cannot express, for the console: where a value was set, and Klamm's own keys.
//!
//! Invariant: neither an origin nor an entry contains a secret.

use crate::error::Place;
use crate::tables::example_keys::example_keys;
use crate::tables::native_table::{Form, KEYS, NativeKey};
use crate::tables::units::with_unit;
use crate::{BrokerConfig, SyncMode};
use std::path::Path;

/// Where a value of the broker's configuration comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The name of the file without its directory, and the line.
    File(String, usize),
    /// The name of the environment variable.
    Variable(String),
    /// The name of the flag.
    Flag(String),
    /// Nobody has set the value. It follows from other settings, such as the number of voters.
    Implied,
}

impl Origin {
    fn from_place(place: &Place) -> Option<Origin> {
        let without_value = |text: &str| text.split(['=', ' ']).next().unwrap_or_default().to_owned();
        match place {
            Place::File { file, line, .. } => {
                Some(Origin::File(Path::new(file).file_name()?.to_string_lossy().into_owned(), *line))
            }
            Place::Variable(text) => Some(Origin::Variable(without_value(text))),
            Place::Flag(text) => Some(Origin::Flag(without_value(text))),
            Place::Key(_) | Place::RunTime => None,
        }
    }
}

/// One of Klamm's own keys that has no name in Kafka.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NativeEntry {
    /// `section.key`.
    pub name: String,
    /// `None` for a secret.
    pub value: Option<String>,
    /// `None` for the default.
    pub origin: Option<Origin>,
    /// What the key does.
    pub documentation: &'static str,
}

/// Where one of Kafka's settings was set, apart from changes at run time. `None`: it has its default.
pub fn origin(broker: &BrokerConfig, name: &str) -> Option<Origin> {
    let given = broker.settings.assigned(name)?;
    if broker.settings.is_explicit(name) { Origin::from_place(&given.place) } else { Some(Origin::Implied) }
}

/// The keys without a name in Kafka, with their values.
pub fn native_entries(broker: &BrokerConfig) -> Vec<NativeEntry> {
    KEYS.iter().filter(|key| key.setting().is_none()).map(|key| native_entry(broker, key)).collect()
}

fn native_entry(broker: &BrokerConfig, key: &NativeKey) -> NativeEntry {
    let name = format!("{}.{}", key.section, key.key);
    let mut examples = example_keys().iter().filter(|example| example.section.trim_matches(['[', ']']) == key.section);
    let example = examples.find(|example| example.name == key.key).expect("the example file has every key");
    let given = broker.native_texts.get(&name);
    let value = match given {
        Some((text, _)) => readable(key, text),
        // The file has the default of Linux.
        None if name == "storage.sync" && broker.storage.sync == SyncMode::Background => "background".to_owned(),
        None => example.default.to_owned(),
    };
    NativeEntry {
        value: (value.is_empty() || !key.is_sensitive()).then_some(value),
        origin: given.and_then(|(_, place)| Origin::from_place(place)),
        documentation: &example.description,
        name,
    }
}

/// Durations and sizes are stored as milliseconds and bytes, which the name of a key does not reveal.
fn readable(key: &NativeKey, text: &str) -> String {
    let unit = match key.form {
        Form::Duration => "ms",
        Form::Size => "bytes",
        Form::Number | Form::String | Form::Limit | Form::Truth | Form::Word(_) => return text.to_owned(),
    };
    text.parse().ok().and_then(|number| with_unit(unit, number)).unwrap_or_else(|| text.to_owned())
}
