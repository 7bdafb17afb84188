//! The page of one record, and its value as a download.

use super::lookup::Lookup;
use super::presenter::Presenter;
use super::record::{Detail, Record};
use crate::console::html::layout::{Head, Precision, moment, tile};
use crate::console::html::text::bytes;
use crate::console::page::{self, Page};
use crate::console::request::{Format, PageRequest};
use crate::console::topics;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use axum::extract::Path;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use maud::{Html, html};
use serde::{Serialize, Serializer};

/// A topic, a partition and an offset.
type Location = (String, i32, i64);

struct RecordPage {
    topic: String,
    record: Record,
    /// The offset in the address. If it has no record, the page shows the next one.
    asked: i64,
    /// The offsets of its neighbours.
    previous: Option<i64>,
    next: Option<i64>,
    /// Whether the viewer may see the stored bytes.
    is_unchanged: bool,
}

impl Serialize for RecordPage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.record.to_page_json(&self.topic).serialize(serializer)
    }
}

pub(super) async fn show(request: PageRequest, Path((topic, index, offset)): Path<Location>) -> Response {
    page::show(request, move |request| build(request, &topic, index, offset)).await
}

fn build(request: &PageRequest, topic: &str, index: i32, asked: i64) -> Result<RecordPage, HttpError> {
    let lookup = Lookup::new(request, topic, index)?;
    let presenter = Presenter::new(request, topic);
    let record = lookup.at_or_after(asked, |record| {
        presenter.present(record.stored, |shown| {
            Record::new(record, shown, Detail::Page).with_subjects(shown, &presenter.subjects)
        })
    })?;
    let record = record.ok_or_else(|| HttpError::not_found("record at or after this offset"))?;
    let is_unchanged = !presenter.hides_records && !presenter.has_masks();
    let offset = record.offset;
    let mut page = RecordPage { topic: topic.to_owned(), record, asked, previous: None, next: None, is_unchanged };
    if request.format == Format::Html {
        // If a neighbour cannot be read, its page says why.
        page.previous = lookup.offset_before(offset).unwrap_or((offset > 0).then_some(offset - 1));
        page.next = lookup.at_or_after(offset + 1, |record| record.offset).unwrap_or(Some(offset + 1));
    }
    Ok(page)
}

impl Page for RecordPage {
    fn head(&self, request: &PageRequest) -> Head {
        topics::head(request, &self.topic, "Records")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let (topic, Record { partition, offset, .. }) = (&self.topic, &self.record);
        let address = |offset: i64| format!("topics/{topic}/{partition}/{offset}");
        html! {
            @if self.asked != *offset {
                p.diagnosis role="status" {
                    "Offset " (self.asked) " has no record: it was deleted or compacted, or is the marker of a transaction. This is the next record."
                }
            }
            dl.tiles {
                (tile("Partition", partition))
                (tile("Offset", offset))
                (tile("Time", moment(self.record.time, Precision::Millisecond)))
                (tile("Size of the value", bytes(self.record.value_bytes as u64)))
                @if let Some(outcome) = self.record.outcome { (tile("Transaction", outcome.name())) }
            }
            nav.actions aria-label="Record" {
                @if let Some(previous) = self.previous { a.button.secondary rel="prev" href=(address(previous)) { "← Previous" } }
                @if let Some(next) = self.next { a.button.secondary rel="next" href=(address(next)) { "Next →" } }
                @if self.is_unchanged {
                    a.button.secondary href=(address(*offset) + "/value") { "Download value" }
                    @if request.may_change(Operation::Write, Resource::Topic(topic)) {
                        a.button.secondary href=(format!("topics/{topic}/send?partition={partition}&offset={offset}")) { "Edit and resend" }
                    }
                }
            }
            (self.record.schema_badge())
            (self.record.render_content())
        }
    }
}

/// The stored value of a record.
pub(super) async fn value(
    request: PageRequest,
    Path((topic, index, offset)): Path<Location>,
) -> Result<Response, HttpError> {
    let read = move |request: &PageRequest| {
        let lookup = Lookup::new(request, &topic, index)?;
        Presenter::new(request, &topic).check_unchanged("download the stored value")?;
        lookup.content(offset)?.value.ok_or_else(|| HttpError::not_found("value at this offset"))
    };
    // Sent as a download, because a browser might execute a value that contains HTML.
    let headers = [(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, "attachment; filename=\"value\"")];
    Ok((headers, request.blocking(read).await?).into_response())
}
