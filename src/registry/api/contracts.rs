//! The versions of a subject, for the contract of its topic.

use super::{Call, Request};
use crate::State;
use crate::state::Version;
use crate::subject::Subject;
use klamm_tools::schema::{Checker, Format, SchemaId, SubjectVersion, Tag};
use std::cell::OnceCell;
use std::sync::Arc;

impl State {
    /// The versions of a subject of the default context that are not deleted, without their checkers. An alias is not followed.
    pub fn live_versions(&self, subject: &str) -> Vec<SubjectVersion> {
        let describe = |version: &Version| {
            let id = u32::try_from(version.value.id).ok().map(|id| Tag::Id(SchemaId(id)));
            let tags = id.into_iter().chain(version.value.guids().into_iter().map(Tag::Guid)).collect();
            SubjectVersion { number: version.value.version, tags, format: format_of(version), checker: None }
        };
        self.live(&Subject::parse(subject, "")).map(describe).collect()
    }

    /// Compiles one of these with its references. The error says why it cannot be enforced.
    pub fn compile(&self, subject: &str, number: i32) -> Arc<Result<Checker, String>> {
        let request = Request::new("GET", "", "");
        let call = Call { state: self, request, context: "", query: Vec::new(), readable_references: OnceCell::new() };
        let compile = || {
            let version = self.version(&Subject::parse(subject, ""), number).ok_or("it does not exist")?;
            let references = call.references(&version.value.content, "").map_err(|error| error.to_string())?;
            Checker::compile(format_of(version), &version.value.content.schema, &references.texts)
        };
        Arc::new(compile())
    }
}

/// A schema of an unknown type does not compile.
fn format_of(version: &Version) -> Format {
    match version.value.content.format() {
        "JSON" => Format::Json,
        "PROTOBUF" => Format::Protobuf,
        _ => Format::Avro,
    }
}
