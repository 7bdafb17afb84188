//! The effective settings of a topic, edited in place, and the forms that add partitions and delete.

use super::{find, head, previewed_state};
use crate::config::{Disposition, TOPIC_SETTINGS, all_topic_entries};
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::Head;
use crate::console::html::table::table;
use crate::console::html::text::counted;
use crate::console::page::Page;
use crate::console::request::{PREVIEWED, PageRequest};
use crate::console::setting_form;
use crate::console::settings::{COLUMNS, Setting, SettingSource};
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use crate::tools::losses;
use crate::types::is_internal;
use maud::{Html, html};
use serde::Serialize;

/// The settings that people change most often. They come first.
const COMMON: [&str; 6] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "min.insync.replicas",
    "max.message.bytes",
    "compression.type",
];

#[derive(Serialize)]
pub(super) struct TopicSettings {
    topic: String,
    partitions: usize,
    settings: Vec<Setting>,
    /// Its [`previewed_state`].
    #[serde(skip)]
    state: String,
}

pub(super) fn build(request: &PageRequest, name: &str) -> Result<TopicSettings, HttpError> {
    let topic = find(request, name, Operation::DescribeConfigs)?;
    let config = request.services().partitions.config();
    let entries = all_topic_entries(&topic.configs, &config);
    Ok(TopicSettings {
        topic: name.into(),
        partitions: topic.partitions.len(),
        settings: entries.into_iter().map(|entry| Setting::new(entry, &config)).collect(),
        state: previewed_state(&topic),
    })
}

fn definition(setting: &Setting) -> Option<&'static crate::config::Setting> {
    TOPIC_SETTINGS.iter().find(|known| known.name == setting.name)
}

impl Page for TopicSettings {
    fn head(&self, request: &PageRequest) -> Head {
        head(request, &self.topic, "Settings")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let has_effect = |setting: &&Setting| {
            let disposition = definition(setting).map(|known| known.disposition);
            setting.source == SettingSource::Own
                || matches!(disposition, Some(Disposition::Served | Disposition::InCluster))
        };
        let (mut effective, others): (Vec<&Setting>, Vec<&Setting>) = self.settings.iter().partition(has_effect);
        effective.sort_by_key(|setting| {
            COMMON
                .iter()
                .position(|name| *name == setting.name)
                .unwrap_or(COMMON.len() + usize::from(setting.source != SettingSource::Own))
        });
        let may_change = request.may_change(Operation::AlterConfigs, Resource::Topic(&self.topic));
        html! {
            @if may_change { p.note { "Times and sizes may have units, such as 7d or 10GiB. Changes take effect at once." } }
            (table("Settings", &COLUMNS, html! { @for setting in effective {
                (setting.row(if may_change { setting_form::render(request, &self.action(), setting, definition(setting)) } else { setting.render_value() }))
            } }))
            details.panel {
                summary { (counted(others.len(), "setting")) " of Apache Kafka without effect" }
                (table("Settings without effect", &COLUMNS, html! { @for setting in &others { (setting.row(setting.render_value())) } }))
            }
            (self.change_forms(request))
        }
    }
}

impl TopicSettings {
    fn action(&self) -> String {
        format!("topics/{}/change", self.topic)
    }

    fn change_forms(&self, request: &PageRequest) -> Html {
        if is_internal(&self.topic) {
            return html! {};
        }
        let topic = Resource::Topic(&self.topic);
        let partitions = self.partitions.to_string();
        let confirmed = |what: &str, title: &str, warning: String| {
            let form = Form::new(request, what);
            let fields = html! {
                (hidden("what", what))
                (form.previewed(PREVIEWED, &self.state))
                p.whole { (warning) " This cannot be undone." }
                @if let Some(loss) = losses::for_topic(&self.topic) { p.whole.problem { (loss) } }
                (form.field("name", "Type the topic's name to confirm").class("wide").required().text())
                button.danger { (title) }
            };
            form.panel(title, form.post(&self.action(), fields))
        };
        let form = Form::new(request, "grow");
        html! {
            @if request.may_change(Operation::Alter, topic) {
                (form.panel("Add partitions", form.post(&self.action(), html! {
                    (hidden("what", "grow"))
                    (form.previewed(PREVIEWED, &self.state))
                    p.whole { "New records of a key may go to another partition than its old ones. Partitions cannot be removed." }
                    (form.field("value", "New number of partitions").value(&partitions).required().text())
                    button { "Add partitions" }
                })))
            }
            @if request.may_change(Operation::Delete, topic) {
                (confirmed("empty", "Delete all records", format!("This deletes all records of {}, and keeps the topic.", self.topic)))
                (confirmed("delete", "Delete topic", format!("This deletes {} with {}.", self.topic, counted(self.partitions, "partition"))))
            }
        }
    }
}
