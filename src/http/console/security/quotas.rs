//! The client quotas of the cluster.

use super::section::{authorize_change, error, head, may_change};
use crate::client::text;
use crate::config::to_number;
use crate::console::address::Address;
use crate::console::forward::{check, send};
use crate::console::html::done::Done;
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::{Head, empty, live, name_filter};
use crate::console::html::table::{Column, paged, table};
use crate::console::html::text::{bytes, list, name};
use crate::console::page::Page;
use crate::console::request::PageRequest;
use crate::console::submission::Submission;
use crate::error::HttpError;
use crate::metadata::EntityName;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource, check_quota_name};
use axum::response::Response;
use kafka_protocol::messages::AlterClientQuotasRequest;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use maud::{Html, html};
use serde::Serialize;
use std::collections::BTreeMap;

/// The names of the quotas, and what they limit.
const QUOTAS: [(&str, &str); 5] = [
    ("producer_byte_rate", "Bytes written per second"),
    ("consumer_byte_rate", "Bytes read per second"),
    ("request_percentage", "Percent of a thread's time"),
    ("controller_mutation_rate", "Partitions changed per second"),
    ("connection_creation_rate", "New connections per second"),
];
/// The types of entities, which are also the names of their fields, and their labels.
const ENTITY_TYPES: [(&str, &str); 3] = [("user", "User"), ("client-id", "Client ID"), ("ip", "Address")];
/// Stands for the default entity in the form.
const DEFAULT: &str = "*";

/// The types of an entity with their names; `None` is the default for all without a quota of their own.
type Entity = BTreeMap<String, Option<String>>;

#[derive(Serialize)]
pub(super) struct Quotas {
    quotas: Vec<Quota>,
}

#[derive(Serialize)]
struct Quota {
    entity: Entity,
    name: String,
    value: f64,
}

pub(super) fn build(request: &PageRequest) -> Result<Quotas, HttpError> {
    request.authorize(Operation::DescribeConfigs, Resource::Cluster)?;
    let is_wanted = request.name_filter();
    let mut quotas = Vec::new();
    for (entity, values) in request.services().image().client_quotas.iter() {
        let part = |(kind, name)| match name {
            EntityName::Default => (kind, None),
            EntityName::Named(name) => (kind, Some(name)),
        };
        let entity: Entity = entity.clone().into_parts().into_iter().map(part).collect();
        let wanted = values.iter().filter(|(name, _)| is_wanted(name) || is_wanted(&named(&entity)));
        quotas.extend(wanted.map(|(name, value)| Quota { entity: entity.clone(), name: name.clone(), value: value.0 }));
    }
    Ok(Quotas { quotas })
}

/// The users, clients or addresses to which a quota applies.
fn named(entity: &Entity) -> String {
    list(ENTITY_TYPES.iter().filter_map(|(kind, label)| {
        Some(match entity.get(*kind)? {
            Some(named) => format!("{label} {}", name(named)),
            None => format!("{label}: default"),
        })
    }))
}

impl Page for Quotas {
    fn head(&self, request: &PageRequest) -> Head {
        head(request, "Quotas")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 4] =
            [Column::text("Applies to"), Column::text("Quota"), Column::number("Limit"), Column::text("Action")];
        let (may_change, (rows, links)) =
            (may_change(request, Operation::AlterConfigs), paged(&request.address, &self.quotas));
        let set = Form::new(request, "set");
        html! {
            div.toolbar {
                (name_filter(&request.address, "quotas", html! {}))
                @if may_change {
                    (set.panel("Set quota", set.post("quotas", html! {
                        @for (kind, label) in ENTITY_TYPES { (set.field(kind, label).hint("* for the default").text()) }
                        (set.field("quota", "Quota").class("wide").select(QUOTAS))
                        (set.field("value", "Limit").hint("10MiB, 50").required().text())
                        button { "Set quota" }
                    })))
                }
            }
            (live("list", html! {
                @if rows.is_empty() { (empty(&request.address, "quota", html! { "There are no quotas." })) } @else {
                    (table("Quotas", &COLUMNS[..if may_change { 4 } else { 3 }], html! { @for quota in rows { tr {
                        th scope="row" { (named(&quota.entity)) }
                        td { code { (quota.name) } }
                        td.number { @if quota.name.ends_with("byte_rate") { (bytes(quota.value as u64)) "/s" } @else { (quota.value) } }
                        @if may_change { td {
                            @let entity = serde_json::to_string(&quota.entity).expect("an entity can be written as JSON");
                            (Form::new(request, &format!("{entity} {}", quota.name)).confirm("Delete", "quotas", html! {
                                (hidden("entity", &entity))
                                (hidden("quota", &quota.name))
                                button.danger { "Delete quota" }
                            }))
                        } }
                    } } }))
                }
                (links)
            }))
            p.note { "Each broker applies a quota on its own." }
            (error(request, Operation::AlterConfigs))
        }
    }
}

pub(super) async fn set(submission: Submission) -> Response {
    let changed = submission.once(async |submission| try_set(&submission).await).await;
    submission.respond(changed, Address::new("quotas"), build).await
}

/// Sets a quota, or deletes that of the field `entity`.
async fn try_set(submission: &Submission) -> Result<String, HttpError> {
    authorize_change(&submission.request, Operation::AlterConfigs)?;
    let (quota, operation) = (submission.text("quota"), OpData::default().with_key(text(submission.text("quota"))));
    let (entity, operation) = match submission.text("entity") {
        "" => (parse_entity(submission, quota)?, operation.with_value(parse_limit(quota, submission.text("value"))?)),
        json => {
            let entity = serde_json::from_str(json)
                .map_err(|error| HttpError::invalid("entity", format!("This is no entity: {error}.")))?;
            (entity, operation.with_remove(true))
        }
    };
    let parts = entity.iter().map(|(kind, name)| {
        EntityData::default().with_entity_type(text(kind)).with_entity_name(name.as_deref().map(text))
    });
    let entry = EntryData::default().with_entity(parts.collect()).with_ops(vec![operation]);
    for result in
        send(&submission.request, 1, AlterClientQuotasRequest::default().with_entries(vec![entry])).await?.entries
    {
        check(&submission.request, result.error_code, result.error_message.as_deref())
            .map_err(|error| error.in_field("value"))?;
    }
    info!(
        name = quota,
        resource = named(&entity),
        user = submission.request.viewer.user(),
        "quota changed from the console"
    );
    let done = if submission.text("entity").is_empty() { Done::QuotaSet } else { Done::QuotaDeleted };
    Ok(done.at("quotas"))
}

fn parse_entity(submission: &Submission, quota: &str) -> Result<Entity, HttpError> {
    let given =
        ENTITY_TYPES.iter().map(|(kind, _)| (*kind, submission.text(kind))).filter(|(_, name)| !name.is_empty());
    for (kind, name) in given.clone().filter(|(_, name)| *name != DEFAULT) {
        check_quota_name(kind, name, DEFAULT)
            .map_err(|unmatched| HttpError::invalid(unmatched.part, unmatched.reason))?;
    }
    let entity: Entity =
        given.map(|(kind, name)| (kind.to_owned(), (name != DEFAULT).then(|| name.to_owned()))).collect();
    let address = submission.text("ip");
    match (quota == "connection_creation_rate", address.is_empty()) {
        _ if entity.is_empty() => Err(HttpError::invalid("user", "Enter a user, a client ID or an address.")),
        (false, false) => Err(HttpError::invalid("ip", "An address can only have a quota of new connections.")),
        (true, _) if entity.len() > 1 || address != DEFAULT && address.parse::<std::net::IpAddr>().is_err() => {
            Err(HttpError::invalid("ip", "For a quota of new connections, enter only an IP address, or *."))
        }
        (true, _) | (false, true) => Ok(entity),
    }
}

fn parse_limit(quota: &str, typed: &str) -> Result<f64, HttpError> {
    if !quota.ends_with("byte_rate") {
        return typed.parse().map_err(|_| HttpError::invalid("value", "Enter a number."));
    }
    let number = to_number(quota, typed).unwrap_or_else(|| typed.to_owned());
    let bytes = number.parse().ok().filter(|bytes| (0.0..f64::INFINITY).contains(bytes));
    bytes.ok_or_else(|| HttpError::invalid("value", "Enter a number of bytes, or a size such as 10MiB."))
}
