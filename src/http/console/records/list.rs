//! The page that browses, searches and tails the records of a topic.

use super::columns;
use super::permit::Permit;
use super::presenter::Presenter;
use super::query::{RECORDS_DEFAULT, continue_at, missing_partitions, page_search};
use super::read::with_record;
use super::record::Record;
use super::running_page::{HTML, RESULTS, split_page, stop_form};
use super::search::{Search, SearchEvent, SearchProgress, StartAt};
use super::searches::SearchSlot;
use super::stream::Stream;
use super::timeline::Timeline;
use crate::console::address::Address;
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::{Precision, moment};
use crate::console::html::text::{bytes, count, counted, iso_time, line};
use crate::console::page::{status, whole};
use crate::console::request::{Format, PREVIEWED, PageRequest};
use crate::console::topics;
use crate::error::HttpError;
use crate::metadata::Topic;
use crate::security::Operation;
use crate::types::Offset;
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use maud::{Html, html};
use serde_json::json;

/// The options of “Show”, by their value in the form.
const BEGINNINGS: [(&str, &str); 5] = [
    ("newest", "newest first"),
    ("oldest", "oldest first"),
    ("offset", "from an offset"),
    ("time", "from a time"),
    ("now", "new records, live"),
];
/// Conditions on single parts of a record. The form shows them if the address has them.
const PARTS: [(&str, &str); 4] =
    [("key", "Key contains"), ("value", "Value contains"), ("path", "At JSONPath"), ("header", "Header contains")];

pub(super) async fn show(request: PageRequest, Path(topic): Path<String>) -> Result<Response, HttpError> {
    request.blocking(move |request| respond(request, &topic)).await
}

pub(super) fn respond(request: &PageRequest, topic: &str) -> Result<Response, HttpError> {
    let source = topics::find(request, topic, Operation::Read)?;
    let partitions = source.partitions.len();
    let slot = SearchSlot::take(request)?;
    let search = match page_search(request, topic, &request.address.query) {
        Ok(search) => search,
        Err(error) if request.format == Format::Json => return Err(error),
        Err(error) => {
            let request = request.clone().rejected("search", request.address.query.clone(), error);
            let form = search_form(&request, topic, partitions);
            return Ok(
                (status(&request), whole(&request, &topics::head(&request, topic, "Records"), &form)).into_response()
            );
        }
    };
    let timeline = Timeline::new(&search.partitions, request.param("span"), request.now());
    // An age or a time of day would mean another end on the next page.
    let until = search.until.time.and_then(iso_time);
    let address = until.map_or_else(|| request.address.clone(), |until| request.address.with("until", &until));
    let name = topic.to_owned();
    let permit = Permit::new(request, topic);
    let missing = missing_partitions(request, topic, &address.query, &search);
    if request.format == Format::Json {
        let errors = missing.map(|missing| format!(r#""errors":{},"#, json!([missing]))).unwrap_or_default();
        let start = format!(
            r#"{{{errors}"topic":{},"timeline":{},"fields":{},"records":["#,
            json!(topic),
            json!(timeline),
            json!(offered_columns(&search))
        );
        return Stream { slot, permit, search, content_type: "application/json", start }
            .respond(json_events(name, address));
    }
    let content = html! {
        (search_form(request, topic, partitions))
        @if let Some(timeline) = &timeline {
            (timeline.render(&address, if let StartAt::Time(at) = search.start_at { Some(at) } else { None }))
        }
        @if let Some(missing) = &missing { p.problem { (missing) } }
        (actions(request, &source, &search))
        (results(&address, &search, &slot))
    };
    let (start, end) = split_page(request, &topics::head(request, topic, "Records"), &content);
    let mut found = 0;
    let has_content = !search.presenter.hides_records;
    let stream = Stream { slot, permit, search, content_type: HTML, start };
    let response = stream.respond(move |event| {
        found += usize::from(matches!(event, SearchEvent::Found(_)));
        let text = render_event(event, (&name, has_content), &address, found).into_string();
        Ok(if event.is_last() { text + &end } else { text })
    });
    Ok((status(request), response?).into_response())
}

fn search_form(request: &PageRequest, topic: &str, partitions: usize) -> Html {
    let form = Form::new(request, "search");
    let query = &request.address.query;
    let field = |name, label| form.field(name, label).value(query.get(name));
    // The positions where a previous page ended mean nothing to a user.
    let at = Some(query.get("at"))
        .filter(|at| query.get("from") == "time" || !at.contains(':') || at.contains([' ', '-']))
        .unwrap_or_default();
    let shows_records = !Presenter::new(request, topic).hides_records;
    let conditions: Vec<&str> = query.all("where").filter(|condition| !condition.trim().is_empty()).collect();
    form.get(
        &format!("topics/{topic}/messages"),
        html! {
            @if shows_records {
                (field("text", "Text").hint("anywhere in a record").text())
                @for (number, condition) in conditions.iter().chain([&""]).enumerate() {
                    @let (label, hint, class) = match number {
                    0 => ("Where", "such as status=paid and total > 100", "widest code"),
                    _ => ("and", "such as key=abc", "code"),
                };
                (form.field("where", label).repeated(condition).hint(hint).class(class).text())
                }
                @for (name, label) in PARTS { @if !query.get(name).is_empty() { (field(name, label).text()) } }
            }
            (field("from", "Show").select(BEGINNINGS))
            @if shows_records { (field("keys", "Of each key").select([("", "all records"), ("latest", "only the latest")])) }
            (field("at", "Offset or time").value(at).hint("2026-12-24 18:30").class("time").text())
            (field("until", "Until").hint("18:45").class("time").text())
            (field("partition", "Partition").hint(&format!("all {partitions}")).class("narrow").text())
            (field("limit", "Records").hint(&RECORDS_DEFAULT.to_string()).class("narrow").text())
            @if shows_records { (field("columns", "Columns").hint("id, customer.name").class("code").text()) }
            @if query.has("span") { (hidden("span", query.get("span"))) }
            button { "Search" }
        },
    )
}

/// The fields of a recent value.
fn offered_columns(search: &Search) -> Vec<String> {
    let mut filled = search.partitions.iter().map(|partition| (partition, partition.offsets()));
    let recent = filled.find(|(_, offsets)| !offsets.is_empty());
    let Some((partition, offsets)) = recent.filter(|_| !search.presenter.hides_records) else { return Vec::new() };
    // The last offset may be that of a transaction's marker.
    let read = |back: i64| {
        with_record(&search.quota, partition, Offset(offsets.end.0 - back), |_, stored| {
            search.presenter.present(stored, |shown| columns::offered(shown.searched.value.unwrap_or_default()))
        })
    };
    read(1).or_else(|_| read(2)).unwrap_or_default()
}

/// Links that add and remove columns, downloads, and the form that copies the matching records.
fn actions(request: &PageRequest, source: &Topic, search: &Search) -> Html {
    let topic = source.name.as_str();
    let address = &request.address;
    let chosen = columns::names(request.param("columns"));
    let toggled = |name: &str| {
        let others = chosen.iter().copied().filter(|other| *other != name);
        address.with("columns", &others.chain((!chosen.contains(&name)).then_some(name)).collect::<Vec<_>>().join(", "))
    };
    let offered = offered_columns(search);
    let is_live = search.start_at == StartAt::Now;
    let download = |format| address.at(format!("topics/{topic}/download")).with("format", format);
    let copy = Form::new(request, "copy");
    html! {
        div.toolbar {
            div.chips {
                @if !offered.is_empty() { span.note { "Columns" } }
                @for name in &offered { a href=(toggled(name)) aria-current=[chosen.contains(&name.as_str()).then_some("true")] { (name) } }
            }
            @if !search.presenter.hides_records && !is_live {
                div.downloads {
                    span.note { "Download all matches" }
                    a.button.secondary href=(download("jsonl")) download { "JSON lines" }
                    a.button.secondary href=(download("csv")) download { "CSV" }
                }
            }
            @if request.services().config.admin.may_write && !is_live && !search.presenter.has_masks() {
                (copy.panel("Copy to a topic", copy.post(&format!("topics/{topic}/copy"), html! {
                    (hidden("question", address.to_string().split_once('?').map_or("", |(_, query)| query)))
                    (copy.previewed(PREVIEWED, &topics::previewed_state(source)))
                    p.whole { "Copies all matching records, oldest first, without those of aborted transactions and up to the first open one. They keep their timestamps, and their partitions if both topics have equally many." }
                    (copy.field("to", "Target topic").class("wide").required().text())
                    (copy.field("most", "Maximum number").value("1000").required().text())
                    button { "Copy records" }
                })))
            }
        }
    }
}

fn results(address: &Address, search: &Search, slot: &SearchSlot) -> Html {
    let has_content = !search.presenter.hides_records;
    html! {
        div.results {
            (stop_form(slot.id, "Stop searching"))
            table.records aria-label="Records" {
                thead { tr {
                    th.value { "Value" }
                    @for name in columns::names(address.query.get("columns")) { th.cell title=(name) { (name) } }
                    @if has_content { th.key { "Key" } }
                    th.time { "Time" }
                    th.position { "Partition:offset" }
                } }
                tbody.live[search.start_at == StartAt::Now] { (RESULTS) }
            }
        }
    }
}

fn render_event(event: &SearchEvent, (topic, has_content): (&str, bool), address: &Address, found: usize) -> Html {
    let searched = |progress: &SearchProgress| {
        let left = if progress.left > 0 { format!(", about {} left", count(progress.left)) } else { String::new() };
        format!("{} ({}) searched{left}", counted(progress.records, "record"), bytes(progress.bytes))
    };
    html! {
        @match event {
            SearchEvent::Found(record) => (row(record, topic, has_content)),
            // Many proxies close a connection after a minute of silence.
            SearchEvent::Idle => "\n",
            SearchEvent::Unreadable(unreadable) => tr { td.error { (unreadable) } },
            SearchEvent::Progress(progress) => tr.progress { td { (searched(progress)) } },
            SearchEvent::Refused(cause) => tr.end { td.error { span role="alert" { "Stopped: " (cause) } } },
            SearchEvent::Ended { progress, next_start, was_stopped, hints } => tr.end { td {
                span role="status" {
                    @if *was_stopped { "Stopped: " }
                    @if found == 0 { "No records found. " } @else { (count(found)) " shown. " }
                    (searched(progress)) ". "
                    @for hint in hints { "Hint: " (line(hint.as_bytes(), 1000)) ". " }
                }
                @if let Some(next) = next_start.as_ref().and_then(|next_start| continue_at(address, next_start)) {
                    a href=(next) { "Show more records" }
                }
            } },
        }
    }
}

fn row(record: &Record, topic: &str, has_content: bool) -> Html {
    html! {
        tr.record {
            td.value { details { summary { (record.outcome_badge()) (record.failure_badge()) (record.schema_badge()) (record.value_line()) } (record.render_content()) } }
            @for cell in &record.cells { td.cell { (cell.as_ref().map_or(String::new(), |cell| line(cell.text().as_bytes(), 100))) } }
            @if has_content { td.key { (record.key_line()) } }
            td.time { (moment(record.time, Precision::Millisecond)) }
            td.position {
                a href=(format!("topics/{topic}/{}/{}", record.partition, record.offset)) class="place" { (record.partition) ":" (record.offset) }
            }
        }
    }
}

/// Renders the rest of the page's JSON, from the list of records on.
fn json_events(topic: String, address: Address) -> impl FnMut(&SearchEvent) -> std::io::Result<String> {
    let mut separator = "";
    let mut unreadable = Vec::new();
    move |event| {
        Ok(match event {
            SearchEvent::Found(record) => {
                format!("{}{}", std::mem::replace(&mut separator, ","), record.to_list_json(&topic))
            }
            SearchEvent::Unreadable(what) => {
                unreadable.push(what.to_string());
                String::new()
            }
            SearchEvent::Progress(_) | SearchEvent::Idle => "\n".into(),
            // As for a download, so that no program takes the records for complete.
            SearchEvent::Refused(cause) => return Err(std::io::Error::other(cause.clone())),
            SearchEvent::Ended { progress, next_start, hints, .. } => {
                let next =
                    next_start.as_ref().and_then(|start| continue_at(&address, start)).map(|next| next.to_string());
                format!(
                    "],\"searched\":{},\"unreadable\":{},\"hints\":{},\"next\":{}}}\n",
                    progress.records,
                    json!(unreadable),
                    json!(hints),
                    json!(next)
                )
            }
        })
    }
}
