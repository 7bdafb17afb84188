//! A schema in a file, with the Protobuf imports beside it. Each import is a subject with its path as the name, as serializers have it.

use super::contents::{during, found};
use crate::tools::schema::{Error, ProtoFile, Registry, path_segment, read_imports, without_comments};
use crate::types::encoding;
use crate::{Failure, usage};
use clap::Args;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::io::Read;
use std::path::{Component, Path, PathBuf};

/// More than any registry takes.
const FILE_BYTES_MAX: u64 = 8 << 20;

#[derive(Args, Clone, Debug)]
pub(super) struct NewSchema {
    /// Name of the subject, such as orders-value.
    pub(super) subject: String,
    /// File with the schema.
    #[arg(required = true)]
    file: Option<PathBuf>,
    /// Format of the schema [default: by the file's ending, .avsc, .proto or .json]
    #[arg(long = "type", value_name = "FORMAT", value_parser = ["avro", "protobuf", "json"], ignore_case = true)]
    format: Option<String>,
    /// Take the type, import or $ref with this name from another subject [repeatable]
    #[arg(long, value_name = "NAME=SUBJECT:VERSION", value_parser = parse_reference)]
    reference: Vec<Value>,
    /// Ignore differences in order that have no meaning.
    #[arg(long)]
    normalize: bool,
}

/// The text of a schema and of its imports.
pub(super) struct Files<'a> {
    pub(super) options: &'a NewSchema,
    format: String,
    text: String,
    /// Names and texts, each after those that it imports.
    imports: Vec<(String, String)>,
}

/// The number of each import's version, by its name.
pub(super) type Versions<'a> = HashMap<&'a str, Value>;

impl NewSchema {
    pub(super) fn has_file(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn read(&self) -> Result<Files<'_>, Failure> {
        let path = self.file.as_deref().ok_or_else(|| usage("name the file with the schema"))?;
        let failure = |cause: &dyn std::fmt::Display| usage(format!("could not read {}: {cause}", path.display()));
        let mut bytes = Vec::new();
        let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
        if read.map_err(|error| failure(&error))? as u64 == FILE_BYTES_MAX {
            return Err(failure(&"it is too large for a schema"));
        }
        let text = encoding::decode(&bytes).map_err(|cause| failure(&cause))?;
        let format = self.format(path, &text)?;
        let imports =
            if format == "PROTOBUF" { read_imports(path, &text, |name| self.takes_file(name)) } else { Ok(Vec::new()) };
        let imports = imports.and_then(in_order).map_err(|cause| failure(&cause))?;
        Ok(Files { options: self, format, text, imports })
    }

    /// Whether an import comes from a file. A schema cannot make the command publish just any file.
    fn takes_file(&self, name: &str) -> bool {
        let is_below = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
        let is_given = self.reference.iter().any(|given| given["name"] == name);
        is_below && name.ends_with(".proto") && !is_given && !ProtoFile::is_built_in(name)
    }

    fn format(&self, path: &Path, text: &str) -> Result<String, Failure> {
        let is_avro =
            || serde_json::from_str(&without_comments(text)).is_ok_and(|json: Value| json["type"] == "record");
        let by_ending = match path.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
            Some("avsc") => Some("avro"),
            Some("proto") => Some("protobuf"),
            Some("json") => Some(if is_avro() { "avro" } else { "json" }),
            _ => None,
        };
        self.format
            .as_deref()
            .or(by_ending)
            .map(str::to_uppercase)
            .ok_or_else(|| usage("name the schema's format with --type"))
    }
}

impl Files<'_> {
    /// Returns the id of the schema.
    pub(super) fn register(&self, registry: &Registry) -> Result<Value, Error> {
        Ok(self.send(registry, &self.register_imports(registry)?, "", "")?["id"].take())
    }

    /// Posts the schema to `/subjects/S/versions`, between these parts of a path.
    pub(super) fn send(
        &self,
        registry: &Registry,
        versions: &Versions<'_>,
        before: &str,
        after: &str,
    ) -> Result<Value, Error> {
        let path = format!("{before}/subjects/{}/versions{after}", path_segment(&self.options.subject));
        let mut references = self.references(&self.text, versions);
        references.retain(|one| !self.options.reference.contains(one));
        self.post(registry, &path, &self.text, &[&self.options.reference[..], &references].concat())
    }

    /// The body of its registration, if it is a JSON Schema.
    pub(super) fn json_registration(&self) -> Option<Value> {
        (self.format == "JSON")
            .then(|| json!({"schemaType": self.format, "schema": self.text, "references": self.options.reference}))
    }

    /// The subjects that a registration would use.
    pub(super) fn subjects(&self) -> Vec<String> {
        let given = self.options.reference.iter().filter_map(|one| one["subject"].as_str());
        let imports = self.imports.iter().map(|(name, _)| name.as_str());
        given.chain(imports).chain([self.options.subject.as_str()]).map(str::to_owned).collect()
    }

    /// `None` unless each import is registered as its file has it.
    pub(super) fn find_imports(&self, registry: &Registry) -> Result<Option<Versions<'_>>, Error> {
        let mut versions = Versions::new();
        for (name, text) in &self.imports {
            let found = self.look_up(registry, name, text, &versions).map_err(during(&format!("import {name}")))?;
            let Some(version) = found else { return Ok(None) };
            versions.insert(name, version);
        }
        Ok(Some(versions))
    }

    pub(super) fn register_imports(&self, registry: &Registry) -> Result<Versions<'_>, Error> {
        let mut versions = Versions::new();
        for (name, text) in &self.imports {
            // An import that is registered needs no right to write. If the lookup fails, the registration says what is missing.
            let find_or_register = || {
                if let Ok(Some(version)) = self.look_up(registry, name, text, &versions) {
                    return Ok(version);
                }
                let path = format!("/subjects/{}/versions", path_segment(name));
                self.post(registry, &path, text, &self.references(text, &versions))?;
                self.look_up(registry, name, text, &versions)?
                    .ok_or_else(|| Error::NotFound(format!("subject '{name}'")))
            };
            let version = find_or_register().map_err(during(&format!("import {name}")))?;
            versions.insert(name, version);
        }
        Ok(versions)
    }

    fn look_up(
        &self,
        registry: &Registry,
        name: &str,
        text: &str,
        versions: &Versions<'_>,
    ) -> Result<Option<Value>, Error> {
        let path = format!("/subjects/{}", path_segment(name));
        let response = found(self.post(registry, &path, text, &self.references(text, versions)))?;
        Ok(response.map(|mut response| response["version"].take()))
    }

    /// Those for the imports of a text.
    fn references(&self, text: &str, versions: &Versions<'_>) -> Vec<Value> {
        let reference = |name: &String| {
            let given = self.options.reference.iter().find(|given| given["name"] == *name).cloned();
            given.or_else(|| Some(json!({"name": name, "subject": name, "version": versions.get(name.as_str())?})))
        };
        if self.imports.is_empty() {
            Vec::new()
        } else {
            ProtoFile::imports(text).iter().filter_map(reference).collect()
        }
    }

    fn post(&self, registry: &Registry, path: &str, text: &str, references: &[Value]) -> Result<Value, Error> {
        let body = json!({"schemaType": self.format, "schema": text, "references": references});
        registry.call("POST", &format!("{path}?verbose=true&normalize={}", self.options.normalize), &body.to_string())
    }
}

/// Puts each file after those that it imports.
fn in_order(files: Vec<(String, String)>) -> Result<Vec<(String, String)>, String> {
    let mut pending = Vec::from_iter(files.into_iter().map(|file| (ProtoFile::imports(&file.1), file)));
    let mut ordered = Vec::new();
    while let Some((_, (first, _))) = pending.first() {
        let is_ready = |imports: &[String]| pending.iter().all(|(_, (name, _))| !imports.contains(name));
        let next = pending.iter().position(|(imports, _)| is_ready(imports));
        let next = next.ok_or_else(|| format!("the imports of {first} form a cycle. Remove one of them"))?;
        ordered.push(pending.remove(next).1);
    }
    Ok(ordered)
}

fn parse_reference(text: &str) -> Result<Value, &'static str> {
    let parts = text.split_once('=').and_then(|(name, rest)| {
        let (subject, version) = rest.rsplit_once(':')?;
        Some(json!({"name": name, "subject": subject, "version": version.parse::<i32>().ok()?}))
    });
    parts.ok_or("write NAME=SUBJECT:VERSION, such as shop.Customer=customers-value:1")
}
