//! The page that browses, searches and tails the records of a topic.

use super::columns;
use super::copies::{FORCE, FORCE_LABEL};
use super::lookup::Lookup;
use super::presenter::Presenter;
use super::query::{Query, RECORDS_DEFAULT};
use super::results::Results;
use super::running_page::{HTML, RESULTS, split_page, stop_form, unbuffered};
use super::searches::SearchSlot;
use super::stream::channel;
use super::timeline::Timeline;
use crate::console::address::Address;
use crate::console::html::form::{Form, hidden};
use crate::console::page::{status, whole};
use crate::console::partition::AnyPartition;
use crate::console::request::{Format, PREVIEWED, PageRequest};
use crate::console::topics;
use crate::error::HttpError;
use crate::metadata::Topic;
use crate::security::Operation;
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
    let slot = SearchSlot::take(request)?;
    let parsed = Query::parse(request, topic, &request.address.query);
    let (search, query) = match parsed.and_then(|query| Ok((query.page_search(request)?, query))) {
        Ok(found) => found,
        Err(error) if request.format == Format::Json => return Err(error),
        Err(error) => {
            let request = request.clone().rejected("search", request.address.query.clone(), error);
            let form = search_form(&request, &source);
            return Ok(
                (status(&request), whole(&request, &topics::head(&request, topic, "Records"), &form)).into_response()
            );
        }
    };
    let presenter = &search.examiner.presenter;
    // The script takes only the results from a brief page.
    let mut partitions = if query.is_brief { Vec::new() } else { AnyPartition::for_topic(request, &source) };
    partitions.retain(|partition| query.partition.is_none_or(|index| index == partition.index()));
    let timeline = Timeline::new(&partitions, request.param("span"), request.now());
    let offered = offered_columns(request, &partitions, presenter).unwrap_or_default();
    let (content_type, (start, closing)) = if request.format == Format::Json {
        let start = format!(
            r#"{{"topic":{},"timeline":{},"fields":{},"records":["#,
            json!(topic),
            json!(timeline),
            json!(offered)
        );
        ("application/json", (start, String::new()))
    } else {
        let content = html! {
            (search_form(request, &source))
            @if let Some(timeline) = &timeline { (timeline.render(&query.address(), query.start_time())) }
            div.toolbar {
                (column_links(request, &offered))
                @if !query.is_live() { (actions(request, &source, &query.address(), presenter)) }
            }
            (results(request, &query, presenter, &slot))
        };
        (HTML, split_page(request, &topics::head(request, topic, "Records"), &content))
    };
    let (sender, body) = channel();
    search.spawn(request, slot, Results::new(request, topic, query, sender, closing))?;
    Ok((status(request), unbuffered(content_type, body.after(start))).into_response())
}

fn search_form(request: &PageRequest, source: &Topic) -> Html {
    let topic = &source.name;
    let partitions = source.partitions.len();
    let form = Form::new(request, "search");
    let query = &request.address.query;
    let field = |name, label| form.field(name, label).value(query.get(name));
    let shows_records = !Presenter::new(request, topic.as_str()).hides_records;
    let conditions: Vec<&str> = query.all("where").filter(|condition| !condition.trim().is_empty()).collect();
    form.get(
        &format!("topics/{topic}/messages"),
        html! {
            @if shows_records {
                (field("text", "Text").hint("anywhere in a record").text())
                @for (number, condition) in conditions.iter().chain([&""]).enumerate() {
                    @let (label, hint) = match number {
                        0 => ("Where", "such as status=paid and total > 100"),
                        _ => ("and", "such as key=abc"),
                    };
                    (form.field("where", label).repeated(condition).hint(hint).class("widest code").text())
                }
                @for (name, label) in PARTS { @if !query.get(name).is_empty() { (field(name, label).text()) } }
            }
            (field("from", "Show").select(BEGINNINGS))
            @if shows_records { (field("keys", "Of each key").select([("", "all records"), ("latest", "only the latest")])) }
            (field("at", "Offset or time").hint("2026-12-24 18:30").class("time").text())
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
fn offered_columns(request: &PageRequest, partitions: &[AnyPartition], presenter: &Presenter) -> Option<Vec<String>> {
    let recent = partitions.iter().find(|partition| !partition.offsets().is_empty() && !presenter.hides_records)?;
    let lookup = Lookup::new(request, recent.name.topic.as_str(), recent.index()).ok()?;
    // The last offset may be that of a transaction's marker.
    [1, 2].into_iter().find_map(|back| {
        let offered = lookup.at_or_after(recent.offsets().end.0 - back, |record| {
            presenter.present(record.stored, |shown| columns::offered(shown.searched.value.unwrap_or_default()))
        });
        offered.ok().flatten()
    })
}

/// Links that add and remove columns.
fn column_links(request: &PageRequest, offered: &[String]) -> Html {
    let chosen = columns::names(request.param("columns"));
    let toggled = |name: &str| {
        let others = chosen.iter().copied().filter(|other| *other != name);
        let columns: Vec<&str> = others.chain((!chosen.contains(&name)).then_some(name)).collect();
        request.address.with("columns", &columns.join(", "))
    };
    html! {
        div.chips {
            @if !offered.is_empty() { span.note { "Columns" } }
            @for name in offered { a href=(toggled(name)) aria-current=[chosen.contains(&name.as_str()).then_some("true")] { (name) } }
        }
    }
}

/// The downloads, and the form that copies the matching records. `first` is the address of the first page.
fn actions(request: &PageRequest, source: &Topic, first: &Address, presenter: &Presenter) -> Html {
    let topic = source.name.as_str();
    // Without the attribute `download`, a browser shows why a download was refused.
    let download = |format| first.at(format!("topics/{topic}/download")).with("format", format);
    let copy = Form::new(request, "copy");
    let rejection = request.rejection.as_deref();
    let has_objection =
        rejection.is_some_and(|rejected| rejected.error.field == Some(FORCE) || rejected.fields.has(FORCE));
    html! {
        @if !presenter.hides_records {
            div.downloads {
                span.note { "Download all matches" }
                a.button.secondary href=(download("jsonl")) { "JSON lines" }
                a.button.secondary href=(download("csv")) { "CSV" }
            }
        }
        @if request.services().config.admin.may_write && !presenter.has_masks() {
            (copy.panel("Copy to a topic", copy.post(&format!("topics/{topic}/copy"), html! {
                (hidden("question", first.to_string().split_once('?').map_or("", |(_, query)| query)))
                (copy.previewed(PREVIEWED, &topics::previewed_state(source)))
                p.whole { "Copies all matching records, oldest first and with their timestamps, without those of aborted transactions. A key goes to the partition where the target's other records have it." }
                (copy.field("to", "Target topic").class("wide").required().text())
                (copy.field("most", "Maximum number").value("1000").required().text())
                @if has_objection { (copy.field(FORCE, FORCE_LABEL).checkbox()) }
                button { "Copy records" }
            })))
        }
    }
}

fn results(request: &PageRequest, query: &Query, presenter: &Presenter, slot: &SearchSlot) -> Html {
    html! {
        div.results {
            (stop_form(slot.id, "Stop searching"))
            table.records aria-label="Records" {
                thead { tr {
                    th.value { "Value" }
                    @for name in columns::names(request.param("columns")) { th.cell title=(name) { (name) } }
                    @if !presenter.hides_records { th.key { "Key" } }
                    th.time { "Time" }
                    th.position { "Partition:offset" }
                } }
                tbody.live[query.is_live()] { (RESULTS) }
            }
        }
    }
}
