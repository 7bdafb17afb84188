//! The list of topics.

use super::row::{TopicRow, rows};
use crate::console::html::form::Form;
use crate::console::html::layout::{Head, Section, empty, live, name_filter};
use crate::console::html::table::{Column, Sort, paged, sorted_table};
use crate::console::html::text::counted;
use crate::console::page::Page;
use crate::console::reports::{Query, Reports};
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::metadata::Topic;
use crate::security::Resource;
use maud::{Html, html};
use serde::Serialize;

const COLUMNS: [Column; 8] = [
    Column::text("Topic").sorted_by("name"),
    Column::number("Partitions").sorted_by("partitions"),
    Column::number("Replicas").sorted_by("replicas"),
    Column::number("Records").sorted_by("records"),
    Column::number("Size").sorted_by("size"),
    Column::number("Written").sorted_by("written"),
    Column::number("Read").sorted_by("read"),
    Column::number("Own settings").sorted_by("settings"),
];

/// Whether a topic belongs to the broker or to a tool, by the convention that such names start with an underscore.
pub(in crate::console) fn is_internal(topic: &str) -> bool {
    topic.starts_with('_')
}

#[derive(Serialize)]
pub(super) struct Topics {
    topics: Vec<TopicRow>,
    /// The internal topics that are left out.
    hidden: usize,
}

pub(super) fn build(request: &PageRequest) -> Result<Topics, HttpError> {
    let reports = Reports::from_all(request, &Query { all_topics: true, ..Query::default() });
    let image = request.services().image();
    let is_wanted = request.name_filter();
    let mut listed: Vec<&Topic> = image.topics().map(|topic| &**topic).collect();
    listed.retain(|topic| is_wanted(topic.name.as_str()) && request.may_describe(Resource::Topic(topic.name.as_str())));
    let all = listed.len();
    if !request.address.query.has("internal") && !is_internal(request.param("q").trim()) {
        listed.retain(|topic| !is_internal(topic.name.as_str()));
    }
    let mut topics = rows(request, &listed, &reports);
    let sort = Sort::new(&request.address, "name");
    sort.apply(&mut topics, |a, b| match sort.key {
        "partitions" => a.partitions.cmp(&b.partitions),
        "replicas" => a.replication_factor.cmp(&b.replication_factor),
        "records" => a.records.cmp(&b.records),
        "size" => a.size_bytes.cmp(&b.size_bytes),
        "written" => a.records_per_second.total_cmp(&b.records_per_second),
        "read" => a.read_bytes_per_second.total_cmp(&b.read_bytes_per_second),
        "settings" => a.own_settings.cmp(&b.own_settings),
        _ => a.name.cmp(&b.name),
    });
    Ok(Topics { hidden: all - topics.len(), topics })
}

impl Page for Topics {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Topics, "Topics")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let address = &request.address;
        let may_write = request.services().config.admin.may_write;
        let (rows, links) = paged(address, &self.topics);
        let internal = html! {
            label.check { input type="checkbox" name="internal" value="1" checked[address.query.has("internal")]; "Internal topics" }
        };
        let hint = html! {
            @if request.viewer.is_limited() { "There are no topics that your ACLs let you describe." }
            @else { "There are no topics yet. Create one " @if may_write { "above." } @else { "with " code { "klamm topic create" } "." } }
        };
        html! {
            div.toolbar { (name_filter(address, "topics", internal)) @if may_write { (create_form(request)) } }
            (live("list", html! {
                @if rows.is_empty() { (empty(address, "topic name", hint)) } @else {
                    (sorted_table("Topics", &COLUMNS, Some(Sort::new(address, "name")), html! { @for row in rows { (row.render()) } }))
                }
                (links)
                @if self.hidden > 0 { p.note { "Not shown: " (counted(self.hidden, "internal topic")) "." } }
            }))
        }
    }
}

fn create_form(request: &PageRequest) -> Html {
    let form = Form::new(request, "create");
    let fields = html! {
        (form.field("name", "Name").class("wide").required().text())
        (form.field("partitions", "Partitions").hint("broker's default").text())
        (form.field("replicas", "Replicas").hint("broker's default").text())
        (form.field("settings", "Settings, one NAME=VALUE per line").hint("retention.ms=7d").class("whole code").area(3))
        button { "Create topic" }
    };
    form.panel("Create topic", form.post("topics", fields))
}
