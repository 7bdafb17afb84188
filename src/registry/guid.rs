//! The GUIDs of schemas, by which the header of a record can name its schema.
//!
//! Invariant: a GUID that a client has ever got for a stored schema still finds it, because records keep it.

use crate::records::{Content, Reference, SchemaValue};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use md5::{Digest, Md5};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The field in which Confluent's server stores a GUID that does not follow from the record, as when it has encrypted a property.
const STORED_GUID: &str = "md5";

impl SchemaValue {
    /// The GUID that responses show.
    pub(crate) fn guid(&self) -> Uuid {
        let field = |name| self.unknown.get(name).and_then(Value::as_str);
        let as_text = field("guid").and_then(|text| text.parse().ok());
        let as_bytes = || Uuid::from_slice(&BASE64_STANDARD.decode(field(STORED_GUID)?).ok()?).ok();
        as_text.or_else(as_bytes).unwrap_or_else(|| self.content.guid())
    }

    /// All GUIDs that find it.
    pub(crate) fn guids(&self) -> BTreeSet<Uuid> {
        [self.guid(), self.content.guid()].into_iter().chain(self.content.former_guid()).collect()
    }

    /// Lets it keep the GUID that it has in another registry, whose text can differ in blanks.
    pub(crate) fn keep_guid(&mut self, guid: Uuid) {
        if !self.guids().contains(&guid) {
            self.unknown.insert(STORED_GUID.into(), BASE64_STANDARD.encode(guid).into());
        }
    }
}

impl Content {
    /// The GUID that Confluent's server gives it: an MD5 of the text, the references, the metadata and the rules, without separators.
    pub(crate) fn guid(&self) -> Uuid {
        let mut hash = self.hash_text_and_references();
        if let Some(metadata) = &self.metadata {
            hash.update([1]);
            hash_fields(&mut hash, metadata, &["tags", "properties", "sensitive"]);
        }
        if let Some(rule_set) = &self.rule_set {
            hash.update([1]);
            let lists = ["migrationRules", "domainRules", "encodingRules"].map(|name| rule_set.get(name)?.as_array());
            for rule in lists.into_iter().flatten().flatten() {
                hash_rule(&mut hash, rule);
            }
            hash_fields(&mut hash, rule_set, &["enableAt"]);
        }
        Uuid::from_bytes(hash.finalize().into())
    }

    /// The GUID that earlier releases of Klamm gave it, if that differs. They hashed the metadata and the rules as JSON.
    fn former_guid(&self) -> Option<Uuid> {
        self.metadata.as_ref().or(self.rule_set.as_ref())?;
        let mut hash = self.hash_text_and_references();
        self.metadata.iter().chain(&self.rule_set).for_each(|fields| hash.update(json!(fields).to_string()));
        Some(Uuid::from_bytes(hash.finalize().into()))
    }

    fn hash_text_and_references(&self) -> Md5 {
        let mut hash = Md5::new_with_prefix(&self.schema);
        for Reference { name, subject, version } in &self.references {
            hash.update([name.as_bytes(), subject.as_bytes(), &version.to_be_bytes()].concat());
        }
        hash
    }
}

fn hash_rule(hash: &mut Md5, rule: &Value) {
    let Some(fields) = rule.as_object() else { return };
    hash_fields(hash, fields, &["name", "doc"]);
    hash.update(rule["kind"].as_str().unwrap_or("TRANSFORM"));
    hash.update(rule["mode"].as_str().unwrap_or("WRITEREAD"));
    hash_fields(hash, fields, &["type", "tags", "params", "expr", "onSuccess", "onFailure"]);
    if rule["disabled"] == true {
        hash.update([1]);
    }
}

fn hash_fields(hash: &mut Md5, fields: &Map<String, Value>, names: &[&str]) {
    names.iter().filter_map(|name| fields.get(*name)).for_each(|value| hash_value(hash, value));
}

/// Confluent's server keeps an object as a sorted map, and an array as a sorted set of strings. Java sorts strings by UTF-16 code units.
fn hash_value(hash: &mut Md5, value: &Value) {
    let java_order = |one: &str, other: &str| one.encode_utf16().cmp(other.encode_utf16());
    match value {
        Value::Object(fields) => {
            let mut entries = Vec::from_iter(fields);
            entries.sort_by(|one, other| java_order(one.0, other.0));
            for (name, value) in entries {
                hash.update(name);
                hash_value(hash, value);
            }
        }
        Value::Array(items) => {
            let mut texts = Vec::from_iter(items.iter().map(as_text));
            texts.sort_by(|one, other| java_order(one, other));
            texts.dedup();
            hash.update(texts.concat());
        }
        scalar => hash.update(as_text(scalar)),
    }
}

fn as_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
