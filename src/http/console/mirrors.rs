//! The mirrors of the cluster, with the state of each topic and group.

use super::html::layout::{Head, Section, empty, live, name_filter};
use super::html::table::{Column, first, paged, table};
use super::html::text::{count, duration, list, name};
use super::page::Page;
use super::request::PageRequest;
use crate::error::HttpError;
use crate::mirror::report::TopicState;
use crate::mirror::status::gather;
use crate::security::{Operation, Resource};
use maud::{Html, html};
use serde::Serialize;
use std::time::Duration;

#[derive(Default, Serialize)]
pub(super) struct Mirrors {
    problems: Vec<ProblemRow>,
    topics: Vec<TopicRow>,
    groups: Vec<GroupRow>,
}

#[derive(Serialize)]
struct ProblemRow {
    mirror: String,
    brokers: Vec<i32>,
    problem: String,
}

#[derive(Serialize)]
struct TopicRow {
    mirror: String,
    topic: String,
    state: TopicState,
    lag: Option<i64>,
    lag_seconds: Option<f64>,
    cause: String,
}

#[derive(Serialize)]
struct GroupRow {
    mirror: String,
    group: String,
    state: &'static str,
    cause: String,
}

pub(super) fn build(request: &PageRequest) -> Result<Mirrors, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let is_wanted = request.name_filter();
    let mut page = Mirrors::default();
    for (mirror, status) in request.wait(gather(&request.services().router)).map_err(HttpError::conflict)? {
        for (problem, brokers) in status.problems {
            page.problems.push(ProblemRow { mirror: mirror.clone(), brokers, problem });
        }
        let topics = status
            .topics
            .into_iter()
            .filter(|(topic, _)| is_wanted(topic) && request.may_describe(Resource::Topic(topic)));
        page.topics.extend(topics.map(|(topic, report)| TopicRow {
            mirror: mirror.clone(),
            topic,
            state: report.state,
            lag: report.lag(),
            lag_seconds: report.lag_seconds(),
            cause: report.remarks().join("; "),
        }));
        let groups = status
            .groups
            .into_iter()
            .filter(|(group, _)| is_wanted(group) && request.may_describe(Resource::Group(group)));
        page.groups.extend(groups.map(|(group, report)| GroupRow {
            mirror: mirror.clone(),
            group,
            state: report.state_name(),
            cause: report.remarks.join("; "),
        }));
    }
    page.topics.sort_by_key(|row| (row.state, row.cause.is_empty()));
    Ok(page)
}

impl Page for Mirrors {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Mirrors, "Mirrors")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const PROBLEMS: [Column; 3] = [Column::text("Mirror"), Column::text("Brokers"), Column::text("Problem")];
        const GROUPS: [Column; 4] =
            [Column::text("Group"), Column::text("Mirror"), Column::text("State"), Column::text("Cause")];
        const TOPICS: [Column; 6] = [
            Column::text("Topic"),
            Column::text("Mirror"),
            Column::text("State"),
            Column::number("Lag"),
            Column::number("Behind"),
            Column::text("Cause"),
        ];
        let (topics, links) = paged(&request.address, &self.topics);
        let (groups, more) = first(&self.groups);
        html! {
            (name_filter(&request.address, "mirrors", html! {}))
            (live("list", html! {
                @if !self.problems.is_empty() {
                    h2 { "Problems" }
                    (table("Problems", &PROBLEMS, html! { @for row in &self.problems { tr {
                        th scope="row" { (row.mirror) }
                        td { (list(&row.brokers)) }
                        td.name { (row.problem) }
                    } } }))
                }
                h2 { "Topics" }
                @if topics.is_empty() { (empty(&request.address, "topic", html! { "No topic is mirrored." })) } @else {
                    (table("Mirrored topics", &TOPICS, html! { @for row in topics { (row.render()) } }))
                }
                (links)
                @if !groups.is_empty() {
                    h2 { "Groups" }
                    (table("Mirrored groups", &GROUPS, html! { @for row in groups { tr {
                        th.name scope="row" { (name(&row.group)) }
                        td { (row.mirror) }
                        td { (row.state) }
                        td.name { (row.cause) }
                    } } }))
                    (more)
                }
            }))
        }
    }
}

impl TopicRow {
    fn render(&self) -> Html {
        let behind = self.lag_seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        html! { tr {
            th.name scope="row" {
                @if self.state == TopicState::Missing { (self.topic) } @else { a href={ "topics/" (self.topic) } { (self.topic) } }
            }
            td { (self.mirror) }
            td { (self.state.name()) }
            td.number { (self.lag.map_or("–".into(), count)) }
            td.number { (behind.map_or("–".into(), duration)) }
            td.name { (self.cause) }
        } }
    }
}
