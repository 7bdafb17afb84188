//! Downloads all records that match a search, as JSON lines or CSV.
//!
//! Invariant: a download that is incomplete breaks off, so that the client reports a failure.

use super::columns::{self, Cell};
use super::permit::Permit;
use super::query::whole_search;
use super::record::{Detail, Record};
use super::search::SearchEvent;
use super::searches::SearchSlot;
use super::stream::Stream;
use crate::console::html::text::iso_time;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use axum::extract::Path;
use axum::http::header::CONTENT_DISPOSITION;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;
use std::io;

/// Lines are sent in chunks of this size.
const CHUNK_BYTES: usize = 64 << 10;
/// Without it, Excel does not read CSV as UTF-8.
const BYTE_ORDER_MARK: &str = "\u{feff}";

type Line = fn(&Record, &str) -> String;

pub(super) async fn download(request: PageRequest, Path(topic): Path<String>) -> Result<Response, HttpError> {
    request.blocking(move |request| respond(request, topic)).await
}

fn respond(request: &PageRequest, topic: String) -> Result<Response, HttpError> {
    let slot = SearchSlot::take(request)?;
    let search = whole_search(request, &topic, &request.address.query, Detail::Whole)?;
    search.presenter.check_visible("download them")?;
    let format = request.param("format");
    let (content_type, start, line): (_, _, Line) = match format {
        "jsonl" => {
            ("application/jsonl", String::new(), |record, topic| format!("{}\n", Value::from(record.to_json(topic))))
        }
        "csv" => {
            let heads = ["partition", "offset", "time", "key", "value", "headers"]
                .into_iter()
                .chain(columns::names(request.param("columns")));
            ("text/csv; charset=utf-8", BYTE_ORDER_MARK.to_owned() + &csv_line(heads), |record, _| csv_record(record))
        }
        _ => return Err(HttpError::invalid("format", "Choose a format: jsonl or csv.")),
    };
    let file = [(CONTENT_DISPOSITION, format!("attachment; filename=\"{topic}.{format}\""))];
    let mut chunk = String::new();
    let permit = Permit::new(request, &topic);
    let response = Stream { slot, permit, search, content_type, start }.respond(move |event| match event {
        SearchEvent::Found(record) => {
            chunk += &line(record, &topic);
            Ok(if chunk.len() < CHUNK_BYTES { String::new() } else { std::mem::take(&mut chunk) })
        }
        SearchEvent::Unreadable(unreadable) => Err(io::Error::other(unreadable.to_string())),
        SearchEvent::Refused(cause) => Err(io::Error::other(cause.clone())),
        SearchEvent::Ended { next_start: Some(_), .. } => Err(io::ErrorKind::TimedOut.into()),
        SearchEvent::Progress(_) | SearchEvent::Idle | SearchEvent::Ended { .. } => Ok(std::mem::take(&mut chunk)),
    });
    Ok((file, response?).into_response())
}

fn csv_record(record: &Record) -> String {
    let text = |bytes: &Option<Vec<u8>>| {
        let bytes = bytes.as_deref().unwrap_or_default();
        let text = std::str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        text.map_or_else(|| format!("base64:{}", BASE64_STANDARD.encode(bytes)), str::to_owned)
    };
    let mut cells =
        vec![record.partition.to_string(), record.offset.to_string(), iso_time(record.time).unwrap_or_default()];
    if let Some(content) = &record.content {
        let headers: Vec<String> = content
            .headers
            .iter()
            .map(|(name, value)| format!("{}: {}", String::from_utf8_lossy(name), text(value)))
            .collect();
        cells.extend([text(&content.key), text(&content.value), headers.join("\n")]);
    }
    cells.extend(record.cells.iter().map(|cell| cell.as_ref().map_or_else(String::new, Cell::text)));
    csv_line(cells.iter().map(String::as_str))
}

/// A line as in RFC 4180. A text that a spreadsheet would run as a formula gets an apostrophe in front.
///
/// So does every part after a semicolon, tab or line break: a spreadsheet that splits there ignores quotes in the middle of its cells.
fn csv_line<'a>(cells: impl Iterator<Item = &'a str>) -> String {
    let is_number = |text: &str| text.parse::<f64>().is_ok_and(f64::is_finite);
    let cell = |text: &str| {
        if is_number(text) {
            return text.to_owned();
        }
        let mut guarded = String::from(if text.starts_with(['\t', '\r']) { "'" } else { "" });
        for part in text.split_inclusive([';', '\t', '\r', '\n']) {
            let start = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
            // An indented array has a number in each line.
            if start.starts_with(['=', '+', '-', '@']) && !is_number(part.trim().trim_end_matches(',')) {
                guarded.push('\'');
            }
            guarded += part;
        }
        if text.contains([',', ';', '"', '\t', '\r', '\n']) {
            format!("\"{}\"", guarded.replace('"', "\"\""))
        } else {
            guarded
        }
    };
    cells.map(cell).collect::<Vec<_>>().join(",") + "\r\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_in_csv_stays_text() {
        let line = csv_line(["a", "b,\"c\"\n", "=1+1", " @x", "-1.5", "-1+cmd", "x;=1", ""].into_iter());
        assert_eq!(line, "a,\"b,\"\"c\"\"\n\",'=1+1,' @x,-1.5,'-1+cmd,\"x;'=1\",\r\n");
        assert_eq!(csv_line(["[\n -1,\n -2.5\n]"].into_iter()), "\"[\n -1,\n -2.5\n]\"\r\n");
        assert_eq!(csv_line(["a\n=1\t\"@b"].into_iter()), "\"a\n'=1\t'\"\"@b\"\r\n");
    }
}
