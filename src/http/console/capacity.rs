//! How fast the topics grow, and when the brokers will be full.

use super::brokers;
use super::html::chart::{Unit, scale};
use super::html::layout::{Head, empty, name_filter};
use super::html::table::{Column, paged, table};
use super::html::text::{bytes, duration};
use super::page::Page;
use super::request::PageRequest;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use crate::tools::capacity::{Capacity, Outlook, daily_growth, measure, omission, size_after, topics};
use crate::types::BrokerId;
use axum::http::StatusCode;
use maud::{Html, html};
use serde::Serialize;
use std::time::Duration;

/// A chart covers the first of these numbers of days in which its broker is full.
const SPANS: [f64; 4] = [3.0, 30.0, 90.0, 360.0];
const STEPS: u32 = 90;

#[derive(Serialize)]
pub(super) struct Forecast {
    brokers: Vec<BrokerRow>,
    topics: Vec<TopicRow>,
    #[serde(skip)]
    omission: Option<String>,
}

#[derive(Serialize)]
struct BrokerRow {
    broker: i32,
    used_bytes: u64,
    full_at_bytes: Option<u64>,
    limit: &'static str,
    next_day_bytes: Option<u64>,
    outlook: &'static str,
    days_until_full: Option<f64>,
    #[serde(skip)]
    measured: Capacity,
}

#[derive(Serialize)]
struct TopicRow {
    topic: String,
    bytes: u64,
    per_day_bytes: Option<u64>,
    at_full_retention_bytes: Option<u64>,
    shortened_to_seconds: Option<u64>,
}

pub(super) fn build(request: &PageRequest) -> Result<Forecast, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let services = request.services();
    if services.broker.is_none() {
        return Err(brokers::only_a_controller(request));
    }
    for id in brokers::down(&services.image(), services.config.node_id) {
        let error = HttpError::new(StatusCode::BAD_GATEWAY, format!("Broker {id} is down, so the figures lack it."));
        request.failed_brokers.lock().insert(BrokerId(id), error);
    }
    let measured = brokers::collect(request, measure(&request.admin, services.router.brokers()));
    let mut topics = topics(measured.iter().map(|(_, broker)| broker));
    topics.retain(|topic| request.may_describe(Resource::Topic(&topic.name)));
    let (omission, is_wanted) = (omission(&topics), request.name_filter());
    let topics = topics.into_iter().filter(|topic| is_wanted(&topic.name)).map(|topic| TopicRow {
        topic: topic.name,
        bytes: topic.bytes,
        per_day_bytes: topic.growth.map(|growth| growth.daily_bytes),
        at_full_retention_bytes: topic.growth.and_then(|growth| growth.retained_bytes),
        shortened_to_seconds: topic.reach_seconds,
    });
    Ok(Forecast { brokers: measured.into_iter().map(BrokerRow::new).collect(), topics: topics.collect(), omission })
}

impl BrokerRow {
    fn new((broker, measured): (i32, Capacity)) -> BrokerRow {
        let outlook = Outlook::for_broker(&measured);
        BrokerRow {
            broker,
            used_bytes: measured.used_bytes,
            full_at_bytes: measured.full_bytes,
            limit: if measured.has_max_size { "max_size" } else { "disk" },
            next_day_bytes: daily_growth(&measured),
            outlook: outlook.name(),
            days_until_full: outlook.days(),
            measured,
        }
    }

    /// The expected size over the next days, below a line at the limit. While the growth is unknown, only today's size is drawn.
    fn render(&self) -> Html {
        let outlook = Outlook::for_broker(&self.measured);
        let full_bytes = self.full_at_bytes.unwrap_or(self.used_bytes).max(1) as f64;
        let days = self
            .days_until_full
            .map_or(SPANS[1], |days| SPANS.into_iter().find(|span| *span > days).unwrap_or(SPANS[3]));
        let top = Unit::Bytes.scale(full_bytes.max(self.used_bytes as f64));
        let height = |bytes: f64| 100.0 - 100.0 * bytes / top;
        let last = if outlook == Outlook::Unknown { 1 } else { STEPS };
        let line = String::from_iter((0..=last).map(|step| {
            let size = size_after(&self.measured, days * f64::from(step) / f64::from(STEPS));
            format!("{step},{:.1} ", height(size.min(full_bytes.max(self.used_bytes as f64))))
        }));
        let used = format!("{} of {}", bytes(self.used_bytes), self.full_at_bytes.map_or("unknown".into(), bytes));
        let when =
            format!("{}: {outlook}", if self.measured.has_max_size { "Reaches max_size" } else { "Fills its disk" });
        html! {
            figure.chart {
                figcaption { span { "Broker " (self.broker) ", " (used) } strong { (when) } }
                (scale(Unit::Bytes, top))
                div.plot {
                    svg viewBox=(format!("0 0 {STEPS} 100")) preserveAspectRatio="none" role="img"
                        aria-label=(format!("Broker {} uses {used}. {when}", self.broker)) {
                        polygon points=(format!("0,100 {line}{last},100")) {}
                        polyline points=(line.trim_end()) {}
                        polyline.limit points=(format!("0,{0:.1} {STEPS},{0:.1}", height(full_bytes))) {}
                    }
                }
                div.times { span { "now" } @for third in [1.0, 2.0, 3.0] { span { "+" ((days * third / 3.0) as u32) " d" } } }
            }
        }
    }
}

impl Page for Forecast {
    fn head(&self, _: &PageRequest) -> Head {
        super::cluster::head("Capacity")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const TOPICS: [Column; 5] = [
            Column::text("Topic"),
            Column::number("Size"),
            Column::number("Written per day"),
            Column::number("At full retention"),
            Column::number("Shortened by max_size to"),
        ];
        let (topics, links) = paged(&request.address, &self.topics);
        html! {
            div.charts { @for broker in &self.brokers { (broker.render()) } }
            @if let Some(sentence) = &self.omission { p.note { (sentence) } }
            h2 { "Topics, with all replicas" }
            (name_filter(&request.address, "capacity", html! {}))
            @if topics.is_empty() { (empty(&request.address, "topic", html! { "There are no topics." })) } @else {
                (table("Topics", &TOPICS, html! { @for row in topics { tr {
                    th scope="row" { a href=(format!("topics/{}", row.topic)) { (row.topic) } }
                    td.number { (bytes(row.bytes)) }
                    td.number { (row.per_day_bytes.map_or("unknown".into(), bytes)) }
                    td.number { @match (row.per_day_bytes, row.at_full_retention_bytes) {
                        (_, Some(size)) => (bytes(size)),
                        (Some(_), None) => "unlimited",
                        (None, None) => "unknown",
                    } }
                    td.number { (row.shortened_to_seconds.map_or("–".into(), |seconds| duration(Duration::from_secs(seconds)))) }
                } } }))
                (links)
            }
        }
    }
}
