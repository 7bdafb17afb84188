//! The broker's settings with their sources, and the row that shows a setting of the broker or of a topic.

use super::html::layout::{Head, Section, Tone, badge, empty, live, name_filter};
use super::html::table::{Column, table};
use super::page::Page;
use super::request::PageRequest;
use crate::config::{
    BrokerConfig, ConfigEntry, ConfigSource, NativeEntry, Origin, broker_entries, native_entries, origin, to_number,
    with_unit,
};
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use maud::{Html, html};
use serde::Serialize;

pub(super) const COLUMNS: [Column; 3] = [Column::text("Setting"), Column::text("Value"), Column::text("Source")];

/// A setting with its effective value.
#[derive(Serialize)]
pub(super) struct Setting {
    pub(super) name: String,
    /// `None` if it has no value, or a secret one.
    pub(super) value: Option<String>,
    pub(super) source: SettingSource,
    /// The name under which the value was set, if that is another one.
    set_as: Option<&'static str>,
    is_secret: bool,
    documentation: &'static str,
    /// The place in the broker's configuration.
    #[serde(skip)]
    origin: Option<Origin>,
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
    pub(super) fn new(entry: ConfigEntry, config: &BrokerConfig) -> Setting {
        let set_as = entry.synonyms.first().map(|synonym| synonym.name);
        let origin =
            set_as.filter(|_| entry.source == ConfigSource::StaticBroker).and_then(|name| origin(config, name));
        let source = match entry.source {
            ConfigSource::DynamicTopic | ConfigSource::ClientMetrics => SettingSource::Own,
            ConfigSource::Group => SettingSource::Group,
            ConfigSource::DynamicBroker => SettingSource::Broker,
            ConfigSource::DynamicDefaultBroker => SettingSource::Cluster,
            ConfigSource::StaticBroker if origin == Some(Origin::Implied) => SettingSource::Default,
            ConfigSource::StaticBroker => SettingSource::Startup,
            ConfigSource::Default => SettingSource::Default,
        };
        Setting {
            name: entry.name.to_owned(),
            value: entry.value,
            source,
            set_as: set_as.filter(|name| *name != entry.name && source != SettingSource::Default),
            is_secret: entry.sensitive,
            documentation: entry.documentation,
            origin,
        }
    }

    fn native(entry: NativeEntry) -> Setting {
        Setting {
            name: entry.name,
            is_secret: entry.value.is_none(),
            value: entry.value,
            source: if entry.origin.is_some() { SettingSource::Startup } else { SettingSource::Default },
            set_as: None,
            documentation: entry.documentation,
            origin: entry.origin,
        }
    }

    /// The value with a unit, if it is a time or a size. A rounded one says so, because typing it would set another value.
    pub(super) fn readable(&self) -> Option<String> {
        let number = self.value.as_ref()?.parse().ok()?;
        let text = with_unit(&self.name, number)?;
        let is_exact = number == i64::MAX || to_number(&self.name, &text) == self.value;
        Some(if is_exact { text } else { format!("about {text}") })
    }

    pub(super) fn render_value(&self) -> Html {
        html! {
            @match self.value.as_deref() {
                _ if self.is_secret => span.note { "hidden" },
                Some("") if self.source != SettingSource::Default => span.note { "empty" },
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
                        SettingSource::Startup | SettingSource::Default => (self.render_origin()),
                    }
                    @if let Some(name) = self.set_as { small { (name) } }
                }
            }
        }
    }

    fn render_origin(&self) -> Html {
        let place = |kind, name: &str| html! { (badge(Tone::Neutral, kind)) small { (name) } };
        match &self.origin {
            Some(Origin::File(file, line)) => place("file", &format!("{file}, line {line}")),
            Some(Origin::Variable(name)) => place("variable", name),
            Some(Origin::Flag(name)) => place("flag", name),
            Some(Origin::Implied) => html! { span.note { "default" } small { "for this number of controllers" } },
            None if self.source == SettingSource::Startup => badge(Tone::Neutral, "broker's configuration"),
            None => html! { span.note { "default" } },
        }
    }
}

/// Kafka's settings and Klamm's own keys, sorted by name.
pub(super) fn all(request: &PageRequest) -> Vec<Setting> {
    let config = request.services().partitions.config();
    let of_kafka = broker_entries(&config).into_iter().map(|entry| Setting::new(entry, &config));
    let mut settings = Vec::from_iter(of_kafka.chain(native_entries(&config).into_iter().map(Setting::native)));
    settings.sort_by(|a, b| a.name.cmp(&b.name));
    settings
}

#[derive(Serialize)]
pub(super) struct BrokerSettings {
    settings: Vec<Setting>,
}

pub(super) fn build(request: &PageRequest) -> Result<BrokerSettings, HttpError> {
    request.authorize(Operation::DescribeConfigs, Resource::Cluster)?;
    let is_wanted = request.name_filter();
    let has_defaults = request.address.query.has("all") || !request.param("q").is_empty();
    let mut settings = all(request);
    settings.retain(|setting| is_wanted(&setting.name) && (has_defaults || setting.source != SettingSource::Default));
    Ok(BrokerSettings { settings })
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
