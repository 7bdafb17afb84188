//! The records of `_schemas`, in Confluent's format. Keys and values are JSON.
//!
//! Invariant: a key has its fields in Confluent's order, because compaction compares bytes.

use crate::subject::Subject;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// A key, and a value unless it is a tombstone.
pub type Record = (String, Option<String>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    Schema(Subject, i32),
    Setting(Setting, Subject),
    /// Soft-deletes all versions up to the one in its value.
    DeleteSubject(Subject),
    /// Drops the soft-deleted versions.
    ClearSubject(Subject),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Setting {
    Config,
    Mode,
}

/// A schema, apart from where it is registered.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Content {
    /// `None` is Avro.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) schema_type: Option<String>,
    #[serde(default, deserialize_with = "null_as_default", skip_serializing_if = "Vec::is_empty")]
    pub(crate) references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) metadata: Option<Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rule_set: Option<Map<String, Value>>,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) schema: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) version: i32,
}

/// The value of a [`Key::Schema`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SchemaValue {
    pub(crate) subject: String,
    pub(crate) version: i32,
    pub(crate) id: i32,
    #[serde(flatten)]
    pub(crate) content: Content,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) deleted: bool,
    /// What other registries have added.
    #[serde(flatten)]
    pub(crate) unknown: Map<String, Value>,
}

impl Key {
    /// `None` for the types that do not concern Klamm.
    pub(crate) fn parse(key: &Value) -> Option<Key> {
        let subject = Subject::parse(key["subject"].as_str().unwrap_or_default(), "");
        Some(match key["keytype"].as_str()? {
            "SCHEMA" => Key::Schema(subject, key["version"].as_i64()?.try_into().ok()?),
            "CONFIG" => Key::Setting(Setting::Config, subject),
            "MODE" => Key::Setting(Setting::Mode, subject),
            "DELETE_SUBJECT" => Key::DeleteSubject(subject),
            "CLEAR_SUBJECT" => Key::ClearSubject(subject),
            _ => return None,
        })
    }

    pub(crate) fn encode(&self) -> String {
        let (kind, subject) = match self {
            Key::Schema(subject, version) => {
                let subject = json!(subject.to_string());
                return format!(r#"{{"keytype":"SCHEMA","subject":{subject},"version":{version},"magic":1}}"#);
            }
            Key::Setting(Setting::Config, subject) => ("CONFIG", subject),
            Key::Setting(Setting::Mode, subject) => ("MODE", subject),
            Key::DeleteSubject(subject) => ("DELETE_SUBJECT", subject),
            Key::ClearSubject(subject) => ("CLEAR_SUBJECT", subject),
        };
        let subject = json!(Some(subject.to_string()).filter(|text| !text.is_empty()));
        format!(r#"{{"keytype":"{kind}","subject":{subject},"magic":0}}"#)
    }

    pub(crate) fn with(&self, value: &impl Serialize) -> Record {
        (self.encode(), Some(serde_json::to_string(value).expect("a value is valid JSON")))
    }
}

/// The record from which Confluent's server lists a context.
pub(crate) fn context_record(context: &str) -> Record {
    let fields = format!(r#""tenant":"default","context":{}"#, json!(format!(".{context}")));
    (format!(r#"{{"keytype":"CONTEXT",{fields},"magic":0}}"#), Some(format!("{{{fields}}}")))
}

impl Content {
    pub(crate) fn format(&self) -> &str {
        self.schema_type.as_deref().unwrap_or("AVRO")
    }

    /// A value among the `properties` of its metadata.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.get("properties")?[name].as_str()
    }

    /// Drops the fields that say what their absence would.
    pub(crate) fn drop_defaults(&mut self) {
        self.schema_type.take_if(|format| format == "AVRO");
    }
}

fn null_as_default<'de, D: serde::Deserializer<'de>, T: Deserialize<'de> + Default>(from: D) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// Deletes the versions of a subject softly, up to this one.
pub(crate) fn subject_deletion(subject: &Subject, version: i32) -> Record {
    Key::DeleteSubject(subject.clone()).with(&json!({"subject": subject.to_string(), "version": version}))
}
