//! Downloads all records that match a search, as JSON lines or CSV.
//!
//! Invariant: a download that is incomplete is refused, or breaks off if it has begun, so that the client reports a failure.

use super::columns::{self, Cell};
use super::gaps::gap_error;
use super::query::Query;
use super::record::{Detail, Record};
use super::running_page::unbuffered;
use super::search::{Ending, Halted, Output};
use super::searches::SearchSlot;
use super::stream::{BodyReceiver, BodySender, channel};
use crate::console::html::text::iso_time;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::tools::scan::{Cursor, Gap, Progress, Verdict};
use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::CONTENT_DISPOSITION;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::time::{Duration, Instant};

/// Lines are sent in chunks of this size.
const CHUNK_BYTES: usize = 64 << 10;
/// A smaller chunk is sent after this time. Until the first one, a failure can still say why.
const CHUNK_TIME: Duration = Duration::from_secs(15);
/// Without it, Excel does not read CSV as UTF-8.
const BYTE_ORDER_MARK: &str = "\u{feff}";

#[derive(Clone, Copy)]
enum FileFormat {
    JsonLines,
    Csv,
}

/// The output of a search for a file.
struct Download {
    request: PageRequest,
    topic: String,
    format: FileFormat,
    body: BodySender,
    chunk: Vec<u8>,
    sent_at: Instant,
}

pub(super) async fn download(request: PageRequest, Path(topic): Path<String>) -> Result<Response, HttpError> {
    let file = format!("attachment; filename=\"{topic}.{}\"", request.param("format"));
    let (format, body) = request.blocking(move |request| start(request, topic)).await?;
    let content_type = match format {
        FileFormat::JsonLines => "application/jsonl",
        FileFormat::Csv => "text/csv; charset=utf-8",
    };
    Ok(([(CONTENT_DISPOSITION, file)], unbuffered(content_type, body.begun().await?)).into_response())
}

fn start(request: &PageRequest, topic: String) -> Result<(FileFormat, BodyReceiver), HttpError> {
    let slot = SearchSlot::take(request)?;
    let search = Query::parse(request, &topic, &request.address.query)?.whole_search(request, None, Detail::Whole)?;
    search.examiner.presenter.check_visible("download them")?;
    let (format, chunk) = match request.param("format") {
        "jsonl" => (FileFormat::JsonLines, String::new()),
        "csv" => {
            let heads = ["partition", "offset", "time", "key", "value", "headers"]
                .into_iter()
                .chain(columns::names(request.param("columns")));
            (FileFormat::Csv, BYTE_ORDER_MARK.to_owned() + &csv_line(heads))
        }
        _ => return Err(HttpError::invalid("format", "Choose a format: jsonl or csv.")),
    };
    let (body, receiver) = channel();
    let download =
        Download { request: request.clone(), topic, format, body, chunk: chunk.into(), sent_at: Instant::now() };
    search.spawn(request, slot, download)?;
    Ok((format, receiver))
}

impl Download {
    fn send_chunk(&mut self) -> Result<(), Halted> {
        self.sent_at = Instant::now();
        self.body.send(std::mem::replace(&mut self.chunk, Vec::with_capacity(2 * CHUNK_BYTES)))
    }
}

impl Output for Download {
    fn record(&mut self, record: Record) -> Result<(), Halted> {
        match self.format {
            FileFormat::JsonLines => {
                record.write_json(&self.topic, &mut self.chunk);
                self.chunk.push(b'\n');
            }
            FileFormat::Csv => self.chunk.extend_from_slice(csv_record(&record).as_bytes()),
        }
        if self.chunk.len() < CHUNK_BYTES { Ok(()) } else { self.send_chunk() }
    }

    fn checkpoint(&mut self, _: Progress, _: &Cursor) -> Result<(), Halted> {
        if self.sent_at.elapsed() < CHUNK_TIME { self.body.send(String::new()) } else { self.send_chunk() }
    }

    fn gap(&mut self, gap: &Gap) -> Result<(), Halted> {
        Err(self.body.fail(gap_error(&self.request, gap)))
    }

    fn end(mut self, ending: Ending) {
        let Ok(verdict) = ending.verdict else { return };
        if verdict == Verdict::Complete {
            // If the browser has disconnected, nobody needs the rest.
            let _ = self.send_chunk();
            return;
        }
        let stopped = || {
            let sentence = "The download was stopped, or took too long. Select fewer records, or use klamm consume.";
            HttpError::new(StatusCode::SERVICE_UNAVAILABLE, sentence)
        };
        self.body.fail(verdict.gaps().first().map_or_else(stopped, |gap| gap_error(&self.request, gap)));
    }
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

/// A line as in RFC 4180. A cell that a spreadsheet would run as a formula gets an apostrophe in front; the rest of it stays as it is.
fn csv_line<'a>(cells: impl Iterator<Item = &'a str>) -> String {
    let cell = |text: &str| {
        let is_number = text.parse::<f64>().is_ok_and(f64::is_finite);
        let is_formula = text.starts_with(['\t', '\r']) || text.trim_start().starts_with(['=', '+', '-', '@']);
        let guard = if is_formula && !is_number { "'" } else { "" };
        if text.contains([',', ';', '"', '\t', '\r', '\n']) {
            format!("\"{guard}{}\"", text.replace('"', "\"\""))
        } else {
            format!("{guard}{text}")
        }
    };
    cells.map(cell).collect::<Vec<_>>().join(",") + "\r\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_start_of_a_cell_is_guarded() {
        let line = csv_line(["a", "b,\"c\"\n", "=1+1", " @x", "-1.5", "-1+cmd", "x; -5%", "\t1", ""].into_iter());
        assert_eq!(line, "a,\"b,\"\"c\"\"\n\",'=1+1,' @x,-1.5,'-1+cmd,\"x; -5%\",\"'\t1\",\r\n");
        assert_eq!(csv_line(["[\n -1,\n -2.5\n]"].into_iter()), "\"[\n -1,\n -2.5\n]\"\r\n");
    }
}
