//! The bucket of the cluster: what lies where, the age of the backup, errors and cost.

use super::html::layout::{Head, Section, empty, live, name_filter};
use super::html::table::{Column, paged, table};
use super::html::text::{bytes, duration};
use super::page::Page;
use super::request::PageRequest;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use crate::tier::query::gather;
use maud::{Html, html};
use serde::Serialize;
use std::time::Duration;

#[derive(Serialize)]
pub(super) struct Bucket {
    url: String,
    writable: bool,
    backup: bool,
    backup_age_ms: Option<u64>,
    monthly_dollars: f64,
    problems: Vec<ProblemRow>,
    topics: Vec<TopicRow>,
}

#[derive(Serialize)]
struct ProblemRow {
    broker: i32,
    problem: String,
}

#[derive(Serialize)]
struct TopicRow {
    topic: String,
    tiered: bool,
    local_bytes: u64,
    bucket_bytes: u64,
    pending_bytes: u64,
    lag_ms: u64,
    backup_age_ms: Option<u64>,
    cause: Option<String>,
}

pub(super) fn build(request: &PageRequest) -> Result<Bucket, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let report = request.wait(gather(&request.services().router)).map_err(HttpError::conflict)?;
    let is_wanted = request.name_filter();
    let shown = report.topics.iter().filter(|(name, _)| is_wanted(name) && request.may_describe(Resource::Topic(name)));
    let rows = shown.map(|(name, topic)| TopicRow {
        topic: name.clone(),
        tiered: topic.is_tiered,
        local_bytes: topic.local_bytes,
        bucket_bytes: topic.bucket_bytes,
        pending_bytes: topic.pending_bytes,
        lag_ms: topic.lag_ms,
        backup_age_ms: topic.complete_age_ms(),
        cause: report.cause(topic),
    });
    let mut topics: Vec<_> = rows.collect();
    topics.sort_by_key(|row| row.cause.is_none());
    Ok(Bucket {
        writable: report.may_write,
        backup: report.has_backup,
        backup_age_ms: report.backup_age_ms(),
        monthly_dollars: report.monthly_dollars(),
        url: report.url,
        problems: report.problems.into_iter().map(|(broker, problem)| ProblemRow { broker, problem }).collect(),
        topics,
    })
}

impl Page for Bucket {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Bucket, "Bucket")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const PROBLEMS: [Column; 2] = [Column::text("Broker"), Column::text("Problem")];
        const TOPICS: [Column; 8] = [
            Column::text("Topic"),
            Column::text("Tiered"),
            Column::number("On disk"),
            Column::number("In the bucket"),
            Column::number("Not uploaded"),
            Column::number("Upload lag"),
            Column::number("Backup age"),
            Column::text("Cause"),
        ];
        let (topics, links) = paged(&request.address, &self.topics);
        html! {
            (name_filter(&request.address, "bucket", html! {}))
            (live("list", html! {
                p {
                    "The cluster " (if self.writable { "writes to " } else { "only reads " }) code { (self.url) } ". "
                    @match self.backup_age_ms {
                        Some(age) => { "The backup is " (time(age)) " old. " }
                        None if self.backup => "The age of the backup is unknown. ",
                        None => "Backups are off. ",
                    }
                    (format!("In S3, this would cost about ${:.2} a month.", self.monthly_dollars))
                }
                @if !self.problems.is_empty() {
                    h2 { "Problems" }
                    (table("Problems", &PROBLEMS, html! { @for row in &self.problems { tr {
                        th scope="row" { (row.broker) }
                        td.name { (row.problem) }
                    } } }))
                }
                h2 { "Topics" }
                @if topics.is_empty() { (empty(&request.address, "topic", html! { "No topic uses the bucket." })) } @else {
                    (table("Topics in the bucket", &TOPICS, html! { @for row in topics { (row.render()) } }))
                }
                (links)
            }))
        }
    }
}

impl TopicRow {
    fn render(&self) -> Html {
        html! { tr {
            th.name scope="row" { a href={ "topics/" (self.topic) } { (self.topic) } }
            td { (if self.tiered { "yes" } else { "no" }) }
            @for size in [self.local_bytes, self.bucket_bytes, self.pending_bytes] { td.number { (bytes(size)) } }
            td.number { (time(self.lag_ms)) }
            td.number { (self.backup_age_ms.map_or("–".into(), time)) }
            td.name { (self.cause.as_deref().unwrap_or_default()) }
        } }
    }
}

fn time(milliseconds: u64) -> String {
    duration(Duration::from_millis(milliseconds))
}
