//! The broker's settings and their sources, the brokers of the cluster, and client quotas.

use super::page::{Rows, Section};
use super::text::count;
use super::{AdminState, PageContent, show as show_page};
use crate::config::{ConfigSource, broker_entries};
use crate::metadata::{EntityName, QuotaEntity};
use axum::extract::{Query, State};
use axum::response::Response;
use maud::html;
use serde::Deserialize;
use std::sync::Arc;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Params {
    q: String,
    all: Option<String>,
}

fn source(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::DynamicTopic | ConfigSource::ClientMetrics | ConfigSource::Group => "other resource",
        ConfigSource::DynamicBroker => "dynamic, this broker",
        ConfigSource::DynamicDefaultBroker => "dynamic, all brokers",
        ConfigSource::StaticBroker => "file, environment or command line",
        ConfigSource::Default => "default",
    }
}

/// The users, clients or addresses to which a quota applies.
fn named(entity: &QuotaEntity) -> String {
    let parts = [("user", &entity.user), ("client", &entity.client_id), ("address", &entity.ip)];
    let named = parts.into_iter().filter_map(|(kind, name)| match name.as_ref()? {
        EntityName::Default => Some(format!("any {kind}")),
        EntityName::Named(name) => Some(format!("{kind} {name}")),
    });
    named.collect::<Vec<_>>().join(", ")
}

pub(super) async fn show(state: State<Arc<AdminState>>, Query(params): Query<Params>) -> Response {
    show_page(state, move |running| {
        let entries = broker_entries(&running.parts.services.partitions.config());
        let is_wanted = |entry: &&crate::config::ConfigEntry| {
            entry.name.contains(params.q.trim())
                && (params.all.is_some() || !params.q.is_empty() || entry.source != ConfigSource::Default)
        };
        let wanted: Vec<_> = entries.iter().filter(is_wanted).collect();
        let image = running.parts.controller.image();
        let active = running.parts.controller.quorum_state().leader;
        let content = html! {
            form.filter method="get" action="settings" {
                label { "Name contains" input type="search" name="q" value=(params.q); }
                label { input type="checkbox" name="all" value="1" checked[params.all.is_some()]; " Include defaults" }
                button { "Filter" }
            }
            div.wide { table {
                thead { tr { th { "Setting" } th { "Value" } th { "Source" } } }
                tbody { @for entry in &wanted { tr {
                    th scope="row" title=(entry.documentation) { code { (entry.name) } }
                    td { @if entry.sensitive { i { "hidden" } } @else { (entry.value.as_deref().unwrap_or("–")) } }
                    td { (source(entry.source)) }
                } } }
            } }
            h2 { "Brokers" }
            div.wide { table {
                thead { tr { th.number { "Node ID" } th { "Listeners" } th { "Rack" } th { "State" } } }
                tbody { @for broker in image.brokers.values() { tr {
                    th.number scope="row" { (broker.id) }
                    td { @for endpoint in &broker.endpoints { (endpoint.name) "://" (endpoint.host) ":" (endpoint.port) " " } }
                    td { (broker.rack.as_deref().unwrap_or("–")) }
                    td { @if broker.fenced { "fenced" } @else { "active" } }
                } } }
            } }
            @if !image.controllers.is_empty() {
                h2 { "Controllers" }
                div.wide { table {
                    thead { tr { th.number { "Node ID" } th { "Listeners" } th { "State" } } }
                    tbody { @for controller in image.controllers.values() { tr {
                        th.number scope="row" { (controller.controller_id) }
                        td { @for endpoint in &controller.endpoints { (endpoint.name) "://" (endpoint.host) ":" (endpoint.port) " " } }
                        td { @if active == Some(controller.controller_id) { "active" } @else { "not active" } }
                    } } }
                } }
            }
            @if !image.client_quotas.is_empty() {
                h2 { "Client quotas" }
                div.wide { table {
                    thead { tr { th { "Applies to" } th { "Quota" } th.number { "Limit" } } }
                    tbody { @for (entity, quotas) in image.client_quotas.iter().take(Rows::MAX) { @for (name, value) in quotas { tr {
                        th scope="row" { (named(entity)) }
                        td { code { (name) } }
                        td.number { (value.0) }
                    } } } }
                } }
                @if image.client_quotas.len() > Rows::MAX {
                    p.note { "Showing " (Rows::MAX) " of " (count(image.client_quotas.len() as u64)) "." }
                }
            }
            @if wanted.is_empty() && params.q.trim().is_empty() {
                p.note { "All settings have their defaults. Tick “Include defaults” to list them." }
            } @else if wanted.is_empty() {
                p.note { "No setting name contains “" (params.q.trim()) "”. Clear the filter to list all settings." }
            }
        };
        Ok(PageContent { title: "Settings".into(), section: Section::Settings, content })
    })
    .await
}
