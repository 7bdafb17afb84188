//! The search in the navigation bar: topics, groups, users and settings by a part of their name.

use super::address::{encoded, group_address};
use super::groups;
use super::html::layout::{Head, Section};
use super::html::text::name;
use super::page::Page;
use super::request::PageRequest;
use super::settings;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use maud::{Html, html};
use serde::Serialize;

/// Results of each kind.
const RESULTS_MAX: usize = 20;

#[derive(Serialize)]
pub(super) struct Results {
    results: Vec<Found>,
}

#[derive(Serialize)]
struct Found {
    kind: &'static str,
    name: String,
    link: String,
}

pub(super) fn build(request: &PageRequest) -> Result<Results, HttpError> {
    let services = request.services();
    let is_wanted = request.name_filter();
    let mut results = Vec::new();
    let mut add = |kind, names: Vec<&str>, link: fn(&str) -> String| {
        let mut names: Vec<&str> = names.into_iter().filter(|name| is_wanted(name)).collect();
        // The shortest name is the closest match.
        names.sort_unstable_by_key(|name| (name.len(), *name));
        results.extend(names.into_iter().take(RESULTS_MAX).map(|name| Found {
            kind,
            name: name.into(),
            link: link(name),
        }));
    };
    let image = services.image();
    let groups = groups::names(request);
    let topics =
        image.topics().map(|topic| topic.name.as_str()).filter(|name| request.may_describe(Resource::Topic(name)));
    add("topic", topics.collect(), |name| format!("topics/{name}"));
    let groups = groups.iter().map(|id| id.as_str()).filter(|id| request.may_describe(Resource::Group(id)));
    add("group", groups.collect(), group_address);
    if request.may_describe(Resource::Cluster) {
        add("user", image.scram_users.keys().map(String::as_str).collect(), |name| {
            format!("users?q={}", encoded(name))
        });
    }
    if request.allows(Operation::DescribeConfigs, Resource::Cluster) {
        let settings = settings::all(request);
        add("setting", settings.iter().map(|setting| setting.name.as_str()).collect(), |name| {
            format!("settings?q={name}")
        });
    }
    Ok(Results { results })
}

impl Page for Results {
    fn head(&self, request: &PageRequest) -> Head {
        Head::new(Section::None, format!("Search for “{}”", request.param("q").trim()))
    }

    fn render(&self, _: &PageRequest) -> Html {
        html! {
            div #found {
                @if self.results.is_empty() { p.empty { "No topic, group, user or setting has such a name." } } @else {
                    ul.found { @for found in &self.results {
                        li { a href=(found.link) { span { (name(&found.name)) } small { (found.kind) } } }
                    } }
                }
            }
        }
    }
}
