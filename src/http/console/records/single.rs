//! The page of one record, and its value as a download.

use super::outcomes::Outcomes;
use super::presenter::Presenter;
use super::read::{find_partition, with_record};
use super::record::{Detail, Record};
use crate::console::html::layout::{Head, Precision, moment, tile};
use crate::console::html::text::bytes;
use crate::console::page::{self, Page};
use crate::console::quota::Quota;
use crate::console::request::PageRequest;
use crate::console::topics;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use crate::types::Offset;
use axum::extract::Path;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use maud::{Html, html};
use serde::{Serialize, Serializer};
use std::ops::Range;

/// A topic, a partition and an offset.
type Location = (String, i32, i64);

struct RecordPage {
    topic: String,
    record: Record,
    offsets: Range<Offset>,
    /// Whether the viewer may see the stored bytes.
    is_unchanged: bool,
}

impl Serialize for RecordPage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.record.to_page_json(&self.topic).serialize(serializer)
    }
}

pub(super) async fn show(request: PageRequest, Path((topic, index, offset)): Path<Location>) -> Response {
    let build = move |request: &PageRequest| {
        let partition = find_partition(request, &topic, index)?.reaching(request, Offset(offset));
        let presenter = Presenter::new(request, &topic);
        let (mut record, outcome) =
            with_record(&Quota::for_read(request)?, &partition, Offset(offset), |batch, stored| {
                let record = presenter.present(stored, |shown| {
                    Record::new(index, batch, shown, Detail::Page).with_subjects(shown, &presenter.subjects)
                });
                (record, Outcomes::default().find(&partition, batch, batch.size_bytes as usize))
            })?;
        record.outcome = outcome?;
        let is_unchanged = !presenter.hides_records && !presenter.has_masks();
        Ok(RecordPage { topic, record, offsets: partition.offsets(), is_unchanged })
    };
    page::show(request, build).await
}

impl Page for RecordPage {
    fn head(&self, request: &PageRequest) -> Head {
        topics::head(request, &self.topic, "Records")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let (topic, Record { partition, offset, .. }) = (&self.topic, &self.record);
        let address = |offset: i64| format!("topics/{topic}/{partition}/{offset}");
        html! {
            dl.tiles {
                (tile("Partition", partition))
                (tile("Offset", offset))
                (tile("Time", moment(self.record.time, Precision::Millisecond)))
                (tile("Size of the value", bytes(self.record.value_bytes as u64)))
                @if let Some(outcome) = self.record.outcome { (tile("Transaction", outcome.name())) }
            }
            nav.actions aria-label="Record" {
                @if *offset > self.offsets.start.0 { a.button.secondary rel="prev" href=(address(offset - 1)) { "← Previous" } }
                @if offset + 1 < self.offsets.end.0 { a.button.secondary rel="next" href=(address(offset + 1)) { "Next →" } }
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
        let partition = find_partition(request, &topic, index)?;
        Presenter::new(request, &topic).check_unchanged("download the stored value")?;
        let value = with_record(&Quota::for_read(request)?, &partition, Offset(offset), |_, record| {
            record.value.map(<[u8]>::to_vec)
        })?;
        value.ok_or_else(|| HttpError::not_found("value at this offset"))
    };
    // Sent as a download, because a browser might execute a value that contains HTML.
    let headers = [(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, "attachment; filename=\"value\"")];
    Ok((headers, request.blocking(read).await?).into_response())
}
