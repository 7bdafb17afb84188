//! Collects the schemas that one refers to, and parses it with them.

use super::Call;
use crate::Error;
use crate::formats::{Budget, Parsed};
use crate::records::{Content, Reference};
use crate::state::Version;
use crate::subject::Subject;
use std::collections::HashMap;

/// For one schema, directly and indirectly. The decoder has the same limits.
const REFERENCES_MAX: usize = 100;
const TEXT_BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
pub(super) struct Collected<'a> {
    /// Each with its subject.
    names: HashMap<&'a str, &'a Subject>,
    /// Each name with its text, after those that it refers to.
    pub(super) texts: Vec<(String, String)>,
    bytes: usize,
}

impl<'a> Call<'a> {
    pub(super) fn parse_stored(&self, version: &Version, budget: &Budget) -> Result<Parsed, Error> {
        self.parse(&version.value.content, &version.subject.context, budget)
    }

    /// Parses the schema of a request. A reference to the version −1 becomes one to the latest.
    pub(super) fn parse_new(&self, content: &mut Content, context: &str, budget: &Budget) -> Result<Parsed, Error> {
        if content.references.len() > REFERENCES_MAX {
            return Err(too_many());
        }
        for reference in &mut content.references {
            let subject = Subject::parse(&reference.subject, context);
            let find = |subject: &Subject| {
                let found = match reference.version {
                    -1 => self.state.live(subject).next_back(),
                    number => self.state.version(subject, number),
                };
                found.ok_or_else(|| missing(reference))
            };
            reference.version = self.read(&subject, find)?.value.version;
        }
        self.parse(content, context, budget)
    }

    /// A new version may refer only to versions that are not deleted.
    pub(super) fn check_references(&self, content: &Content, context: &str) -> Result<(), Error> {
        content.references.iter().try_for_each(|reference| {
            if self.target(reference, context)?.value.deleted { Err(missing(reference)) } else { Ok(()) }
        })
    }

    fn parse(&self, content: &Content, context: &str, budget: &Budget) -> Result<Parsed, Error> {
        let collected = self.references(content, context)?;
        budget.read(content.schema.len() + collected.bytes)?;
        Parsed::new(content.format(), &content.schema, &collected.texts).map_err(Error::InvalidSchema)
    }

    /// All schemas that one refers to, directly or not.
    pub(super) fn references<'c>(&'c self, content: &'c Content, context: &str) -> Result<Collected<'c>, Error> {
        let mut collected = Collected::default();
        self.collect(content, context, &mut collected).map(|()| collected)
    }

    fn collect<'c>(&'c self, content: &'c Content, context: &str, all: &mut Collected<'c>) -> Result<(), Error> {
        for reference in &content.references {
            let Version { subject, value, .. } = self.target(reference, context)?;
            if let Some(other) = all.names.insert(&reference.name, subject) {
                // The names of Avro and Protobuf mean the same in each file.
                if other != subject && content.format() == "JSON" {
                    let name = &reference.name;
                    return Err(Error::InvalidSchema(format!(
                        "the reference {name} means both '{other}' and '{subject}'. Rename one"
                    )));
                }
                continue;
            }
            all.bytes += value.content.schema.len();
            if all.names.len() > REFERENCES_MAX || all.bytes > TEXT_BYTES_MAX {
                return Err(too_many());
            }
            self.collect(&value.content, &subject.context, all)?;
            all.texts.push((reference.name.clone(), value.content.schema.clone()));
        }
        Ok(())
    }

    fn target(&self, reference: &Reference, context: &str) -> Result<&'a Version, Error> {
        self.state
            .version(&Subject::parse(&reference.subject, context), reference.version)
            .ok_or_else(|| missing(reference))
    }
}

fn missing(Reference { subject, version, .. }: &Reference) -> Error {
    Error::InvalidSchema(format!(
        "it refers to version {version} of subject '{subject}', which does not exist. Register that first"
    ))
}

fn too_many() -> Error {
    Error::TooLarge(format!(
        "it has more than {REFERENCES_MAX} references, or more than {TEXT_BYTES_MAX} bytes of them"
    ))
}
