//! The subjects of the built-in registry, and what a version of one has changed.

use super::address::Address;
use super::html::layout::{Head, Section, empty, name_filter};
use super::html::table::{Column, paged, table};
use super::html::text::{FormattedBytes, name};
use super::page::Page;
use super::request::PageRequest;
use crate::error::HttpError;
use crate::tools::schema::path_segment;
use crate::wire::extensions::schemas::RestRequest;
use axum::http::StatusCode;
use maud::{Html, html};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use similar::ChangeTag;
use similar::algorithms::{Capture, Replace, myers};
use std::time::{Duration, Instant};

/// Afterwards, the differences are coarser than they could be.
const DIFF_TIME_MAX: Duration = Duration::from_millis(500);

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Schemas {
    List { subjects: Vec<Version> },
    Subject { versions: Vec<i32>, compatibility: String, shown: Version, previous: Option<Box<Version>> },
}

#[derive(Serialize, Deserialize)]
pub(super) struct Version {
    subject: String,
    version: i32,
    id: i32,
    #[serde(rename(deserialize = "schemaType"), default = "avro")]
    format: String,
    schema: String,
    #[serde(default)]
    references: Vec<serde_json::Value>,
}

pub(super) fn build(request: &PageRequest) -> Result<Schemas, HttpError> {
    let subject = path_segment(request.address.query.get("subject"));
    if subject.is_empty() {
        let (mut subjects, is_wanted): (Vec<Version>, _) =
            (get(request, "/schemas?latestOnly=true".into())?, request.name_filter());
        subjects.retain(|latest| is_wanted(&latest.subject));
        return Ok(Schemas::List { subjects });
    }
    let read = |number: &str| get::<Version>(request, format!("/subjects/{subject}/versions/{}", path_segment(number)));
    let shown =
        read(Some(request.address.query.get("version")).filter(|number| !number.is_empty()).unwrap_or("latest"))?;
    let versions: Vec<i32> = get(request, format!("/subjects/{subject}/versions"))?;
    let previous = versions.iter().rfind(|number| **number < shown.version).map(|number| read(&number.to_string()));
    let config: serde_json::Value = get(request, format!("/config/{subject}?defaultToGlobal=true"))?;
    let compatibility = config["compatibilityLevel"].as_str().unwrap_or_default().into();
    Ok(Schemas::Subject { previous: previous.transpose()?.map(Box::new), versions, compatibility, shown })
}

fn get<T: DeserializeOwned>(request: &PageRequest, target: String) -> Result<T, HttpError> {
    let off = || HttpError::new(StatusCode::NOT_FOUND, "The schema registry is off. Set listen under [registry].");
    let registry = request.running.context.registry.as_ref().ok_or_else(off)?;
    let call = RestRequest { method: "GET".into(), target, body: String::new() };
    let body = request.wait(registry.answer(call, request.viewer.clone().into())).map_err(|error| {
        HttpError::new(StatusCode::from_u16(error.status()).expect("each error has a valid status"), error.to_string())
    })?;
    serde_json::from_str(&body).map_err(HttpError::conflict)
}

impl Page for Schemas {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(
            Section::Schemas,
            if let Schemas::Subject { shown, .. } = self { name(&shown.subject) } else { "Schemas".into() },
        )
    }

    fn render(&self, request: &PageRequest) -> Html {
        match self {
            Schemas::List { subjects } => list(request, subjects),
            Schemas::Subject { versions, compatibility, shown, previous } => html! {
                p { "Compatibility: " (compatibility) ". Versions:" @for number in versions {
                    " " @if *number == shown.version { strong { (number) } } @else {
                        a href=(shown.address().with("version", &number.to_string())) { (number) }
                    }
                } }
                h2 { "Version " (shown.version) }
                p {
                    (shown.format) ", schema " (shown.id) "."
                    @if let Some(previous) = previous { " The marked lines differ from version " (previous.version) "." }
                }
                (differences(&previous.as_deref().unwrap_or(shown).lines(), &shown.lines()))
            },
        }
    }
}

impl Version {
    fn address(&self) -> Address {
        Address::new("schemas").with("subject", &self.subject)
    }

    /// Its references, and its text with a line for each attribute.
    fn lines(&self) -> String {
        let references = self
            .references
            .iter()
            .map(|one| format!("reference {}: {} version {}\n", one["name"], one["subject"], one["version"]));
        references
            .chain([FormattedBytes::new(self.schema.as_bytes()).text().trim_end().to_owned(), "\n".into()])
            .collect()
    }
}

fn list(request: &PageRequest, subjects: &[Version]) -> Html {
    const COLUMNS: [Column; 4] =
        [Column::text("Subject"), Column::text("Format"), Column::number("Version"), Column::number("Schema")];
    let (rows, links) = paged(&request.address, subjects);
    html! {
        (name_filter(&request.address, "schemas", html! {}))
        @if rows.is_empty() { (empty(&request.address, "subject", html! { "No schema is registered." })) } @else {
            (table("Subjects", &COLUMNS, html! { @for row in rows { tr {
                th.name scope="row" { a href=(row.address()) { (name(&row.subject)) } }
                td { (row.format) }
                td.number { (row.version) }
                td.number { (row.id) }
            } } }))
        }
        (links)
    }
}

fn differences(old: &str, new: &str) -> Html {
    let [old, new] = [old, new].map(|text| Vec::from_iter(text.split_inclusive('\n')));
    // `TextDiff` would compile all algorithms, each for several types.
    let (mut steps, deadline) = (Replace::new(Capture::new()), Instant::now() + DIFF_TIME_MAX);
    let Ok(()) = myers::diff_deadline_raw(&mut steps, &old, 0..old.len(), &new, 0..new.len(), Some(deadline));
    let steps = steps.into_inner().into_ops();
    html! { pre.diff { @for change in steps.iter().flat_map(|step| step.iter_changes(&old, &new)) {
        @match change.tag() {
            ChangeTag::Equal => { "  " (change.value()) }
            ChangeTag::Delete => { del { "- " (change.value()) } }
            ChangeTag::Insert => { ins { "+ " (change.value()) } }
        }
    } } }
}

fn avro() -> String {
    "AVRO".into()
}
