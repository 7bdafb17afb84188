//! The broker's settings with their sources, and the row that shows a setting of the broker or of a topic.

use super::html::layout::{Head, Section, Tone, badge, empty, live, name_filter};
use super::html::table::{Column, table};
use super::page::Page;
use super::request::PageRequest;
use crate::config::{ConfigEntry, ConfigSource, broker_entries, with_unit};
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use maud::{Html, html};
use serde::Serialize;

pub(super) const COLUMNS: [Column; 3] = [Column::text("Setting"), Column::text("Value"), Column::text("Source")];

/// A setting with its effective value.
#[derive(Serialize)]
pub(super) struct Setting {
    pub(super) name: &'static str,
    /// `None` if it has no value, or a secret one.
    pub(super) value: Option<String>,
    pub(super) source: SettingSource,
    /// The name under which the value was set, if that is another one.
    set_as: Option<&'static str>,
    is_secret: bool,
    documentation: &'static str,
}

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SettingSource {
    /// The topic or other resource itself.
    #[serde(rename = "topic")]
    Own,
    Group,
    Broker,
    Cluster,
    Startup,
    Default,
}

impl Setting {
    pub(super) fn new(entry: ConfigEntry) -> Setting {
        let source = match entry.source {
            ConfigSource::DynamicTopic | ConfigSource::ClientMetrics => SettingSource::Own,
            ConfigSource::Group => SettingSource::Group,
            ConfigSource::DynamicBroker => SettingSource::Broker,
            ConfigSource::DynamicDefaultBroker => SettingSource::Cluster,
            ConfigSource::StaticBroker => SettingSource::Startup,
            ConfigSource::Default => SettingSource::Default,
        };
        let set_as = entry.synonyms.first().map(|synonym| synonym.name);
        Setting {
            name: entry.name,
            value: entry.value,
            source,
            set_as: set_as.filter(|name| *name != entry.name && source != SettingSource::Default),
            is_secret: entry.sensitive,
            documentation: entry.documentation,
        }
    }

    /// The value with a unit, if it is a time or a size.
    pub(super) fn readable(&self) -> Option<String> {
        with_unit(self.name, self.value.as_ref()?.parse().ok()?)
    }

    pub(super) fn render_value(&self) -> Html {
        html! {
            @match self.value.as_deref() {
                _ if self.is_secret => span.note { "hidden" },
                None | Some("") => span.note { "not set" },
                Some(value) => code { (value) },
            }
            @if let Some(readable) = self.readable() { " " span.note { (readable) } }
        }
    }

    /// A row of a table with [`COLUMNS`].
    pub(super) fn row(&self, value: Html) -> Html {
        html! {
            tr.setting id=(self.name) {
                th scope="row" { code { (self.name) } small { (self.documentation) } }
                td.name { (value) }
                td {
                    @match self.source {
                        SettingSource::Own => (badge(Tone::Good, "this topic")),
                        SettingSource::Group => (badge(Tone::Good, "this group")),
                        SettingSource::Broker => (badge(Tone::Neutral, "this broker")),
                        SettingSource::Cluster => (badge(Tone::Neutral, "all brokers")),
                        SettingSource::Startup => (badge(Tone::Neutral, "broker's configuration")),
                        SettingSource::Default => span.note { "default" },
                    }
                    @if let Some(name) = self.set_as { small { (name) } }
                }
            }
        }
    }
}

#[derive(Serialize)]
pub(super) struct BrokerSettings {
    settings: Vec<Setting>,
}

pub(super) fn build(request: &PageRequest) -> Result<BrokerSettings, HttpError> {
    request.authorize(Operation::DescribeConfigs, Resource::Cluster)?;
    let is_wanted = request.name_filter();
    let has_defaults = request.address.query.has("all") || !request.param("q").is_empty();
    let entries = broker_entries(&request.services().partitions.config()).into_iter();
    let wanted =
        entries.filter(|entry| is_wanted(entry.name) && (has_defaults || entry.source != ConfigSource::Default));
    Ok(BrokerSettings { settings: wanted.map(Setting::new).collect() })
}

impl Page for BrokerSettings {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Settings, "Settings of this broker")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let all = html! {
            label.check { input type="checkbox" name="all" value="1" checked[request.address.query.has("all")]; "Include defaults" }
        };
        let hint = html! { "All settings have their defaults. Tick “Include defaults” to list them." };
        html! {
            (name_filter(&request.address, "settings", all))
            (live("list", html! {
                @if self.settings.is_empty() { (empty(&request.address, "setting name", hint)) } @else {
                    (table("Settings", &COLUMNS, html! { @for setting in &self.settings { (setting.row(setting.render_value())) } }))
                }
            }))
        }
    }
}
