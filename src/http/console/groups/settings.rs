//! The effective settings of a share group, edited in place. The group need not exist yet.

use crate::config::{GROUP_SETTINGS, group_entries, without_unit};
use crate::console::address::{encoded, group_address};
use crate::console::html::layout::{Head, Section};
use crate::console::html::table::table;
use crate::console::html::text::name;
use crate::console::page::Page;
use crate::console::request::PageRequest;
use crate::console::setting_form::{self, ResourceType};
use crate::console::settings::{COLUMNS, Setting};
use crate::console::submission::Submission;
use crate::error::HttpError;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use std::collections::BTreeMap;

/// The other settings of groups have no effect on share groups.
const PREFIXES: [&str; 2] = ["share.", "errors."];

#[derive(Serialize)]
pub(super) struct GroupSettings {
    group: String,
    settings: Vec<Setting>,
}

/// The head of a share group's pages, with the tabs that the viewer may open.
pub(super) fn head(request: &PageRequest, id: &str, current: &'static str) -> Head {
    let mut tabs = vec![(group_address(id), "Overview")];
    tabs.extend(request.allows(Operation::DescribeConfigs, Resource::Group(id)).then(|| (address(id), "Settings")));
    Head::new(Section::Groups, name(id)).with_tabs(tabs, current)
}

pub(super) fn build(request: &PageRequest) -> Result<GroupSettings, HttpError> {
    let id = authorized_id(request, Operation::DescribeConfigs)?;
    let image = request.services().image();
    let config = request.services().partitions.config();
    let mut entries = group_entries(image.group_configs.get(id).unwrap_or(&BTreeMap::new()), &config);
    entries.retain(|entry| PREFIXES.iter().any(|prefix| entry.name.starts_with(prefix)));
    let settings = entries.into_iter().map(|entry| Setting::new(entry, &config)).collect();
    Ok(GroupSettings { group: id.to_owned(), settings })
}

pub(super) async fn change(submission: Submission) -> Response {
    let changed = submission.once(async |submission| try_change(&submission).await).await;
    let page = submission.request.address.clone();
    submission.respond(changed, page, build).await
}

async fn try_change(submission: &Submission) -> Result<String, HttpError> {
    let id = authorized_id(&submission.request, Operation::AlterConfigs)?;
    setting_form::save(submission, ResourceType::Group, id, without_unit).await?;
    info!(group = id, user = submission.request.viewer.user(), "group changed from the console");
    Ok(format!("{}&saved={name}#{name}", address(id), name = encoded(submission.text("name"))))
}

fn authorized_id(request: &PageRequest, operation: Operation) -> Result<&str, HttpError> {
    match request.param("id") {
        "" => Err(HttpError::invalid("id", "The address names no group. Choose one from the list of groups.")),
        id => request.authorize(operation, Resource::Group(id)).map(|()| id),
    }
}

fn address(id: &str) -> String {
    format!("group/settings?id={}", encoded(id))
}

impl Page for GroupSettings {
    fn head(&self, request: &PageRequest) -> Head {
        head(request, &self.group, "Settings")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let may_change = request.may_change(Operation::AlterConfigs, Resource::Group(&self.group));
        let form = |setting: &Setting| {
            let definition = GROUP_SETTINGS.iter().find(|known| known.name == setting.name);
            setting_form::render(request, &address(&self.group), setting, definition)
        };
        html! {
            @if may_change { p.note { "Times may have units, such as 30s." } }
            (table("Settings", &COLUMNS, html! { @for setting in &self.settings {
                (setting.row(if may_change { form(setting) } else { setting.render_value() }))
            } }))
        }
    }
}
