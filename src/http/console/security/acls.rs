//! The ACLs of the cluster.

use super::section::{authorize_change, error, head, may_change};
use crate::client::text;
use crate::console::address::Address;
use crate::console::forward::{check, send};
use crate::console::html::done::Done;
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::{Head, Tone, badge, empty, live, name_filter};
use crate::console::html::table::{Column, paged, table};
use crate::console::html::text::{list, name};
use crate::console::page::Page;
use crate::console::request::PageRequest;
use crate::console::submission::Submission;
use crate::error::HttpError;
use crate::metadata::{Acl, Operation, PatternType, Permission, ResourceType};
use crate::runtime::logging::info;
use crate::security::{CLUSTER_NAME, Resource, acl_creation, applicable_acl, unmatched_acls};
use axum::response::Response;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest};
use maud::{Html, html};
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

const RESOURCE_TYPES: [ResourceType; 4] =
    [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId, ResourceType::Cluster];
const OPERATIONS: [Operation; 11] = [
    Operation::Read,
    Operation::Write,
    Operation::Describe,
    Operation::Create,
    Operation::Delete,
    Operation::Alter,
    Operation::DescribeConfigs,
    Operation::AlterConfigs,
    Operation::IdempotentWrite,
    Operation::ClusterAction,
    Operation::All,
];

#[derive(Serialize)]
pub(super) struct Acls {
    is_enforced: bool,
    super_users: Vec<String>,
    /// Ordered by principal.
    acls: Vec<Arc<Acl>>,
    /// Why some ACLs match no client.
    warnings: BTreeSet<String>,
}

pub(super) fn build(request: &PageRequest) -> Result<Acls, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let image = request.services().image();
    let is_wanted = request.name_filter();
    let wanted = image.acls.iter().filter(|acl| is_wanted(&acl.principal) || is_wanted(&acl.resource_name));
    let mut acls: Vec<Arc<Acl>> = wanted.cloned().collect();
    acls.sort_by(|a, b| a.principal.cmp(&b.principal));
    let authorizer = request.services().config.authorizer.as_ref();
    Ok(Acls {
        is_enforced: authorizer.is_some(),
        super_users: authorizer
            .iter()
            .flat_map(|config| &config.super_users)
            .map(|user| format!("User:{user}"))
            .collect(),
        warnings: unmatched_acls(acls.iter().map(|acl| &**acl)),
        acls,
    })
}

/// The name of a type, operation or permission, as in JSON.
fn word(value: impl Debug) -> String {
    format!("{value:?}")
}

impl Page for Acls {
    fn head(&self, request: &PageRequest) -> Head {
        head(request, "ACLs")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 6] = [
            Column::text("Principal"),
            Column::text("Permission"),
            Column::text("Operation"),
            Column::text("Resource"),
            Column::text("Host"),
            Column::text("Action"),
        ];
        let may_change = self.is_enforced && may_change(request, Operation::Alter);
        let (rows, links) = paged(&request.address, &self.acls);
        html! {
            div.toolbar { (name_filter(&request.address, "acls", html! {})) @if may_change { (create_form(request)) } }
            (live("list", html! {
                @for warning in self.warnings.iter().take(5) { p.problem { (warning) } }
                @if rows.is_empty() { (empty(&request.address, "ACL", html! { "There are no ACLs." })) } @else {
                    (table("ACLs", &COLUMNS[..if may_change { 6 } else { 5 }], html! { @for acl in rows { tr {
                        th scope="row" { (name(&acl.principal)) }
                        td { (badge(if acl.permission == Permission::Allow { Tone::Good } else { Tone::Bad }, &word(acl.permission))) }
                        td { (word(acl.operation)) }
                        td.name {
                            (word(acl.resource_type)) @if acl.pattern_type == PatternType::Prefixed { " starting with" } " "
                            code { (name(&acl.resource_name)) }
                        }
                        td.name { (if acl.host == "*" { "any" } else { acl.host.as_str() }) }
                        @if may_change { td { (delete_form(request, acl)) } }
                    } } }))
                }
                (links)
            }))
            @if !self.is_enforced {
                p.note { "Every client may do everything, because no authorizer is set. To use ACLs, set " code { "authorizer.class.name" } "." }
            } @else {
                @if !self.super_users.is_empty() { p.note { "Super users need no ACL: " (list(&self.super_users)) "." } }
                (error(request, Operation::Alter))
            }
        }
    }
}

fn create_form(request: &PageRequest) -> Html {
    fn options<T: Debug + Copy>(values: &[T]) -> impl Iterator<Item = (String, String)> {
        values.iter().map(|value| (word(value), word(value)))
    }
    let form = Form::new(request, "create");
    let fields = html! {
        (form.field("principal", "Principal").hint("User:alice").required().text())
        (form.field("permission", "Permission").select(options(&[Permission::Allow, Permission::Deny])))
        (form.field("operation", "Operation").select(options(&OPERATIONS)))
        (form.field("type", "Resource").select(options(&RESOURCE_TYPES)))
        (form.field("pattern", "Its name").select([("Literal", "is"), ("Prefixed", "starts with")]))
        (form.field("resource", "Name").hint("* for all").text())
        (form.field("host", "From address").hint("any").text())
        button { "Add ACL" }
    };
    form.panel("Add ACL", form.post("acls", fields))
}

fn delete_form(request: &PageRequest, acl: &Acl) -> Html {
    // The ACL is sent as JSON, because browsers change line breaks in fields.
    let json = serde_json::to_string(acl).expect("an ACL can be written as JSON");
    Form::new(request, &json).confirm(
        "Delete",
        "acls/delete",
        html! { (hidden("acl", &json)) button.danger { "Delete ACL" } },
    )
}

pub(super) async fn create(submission: Submission) -> Response {
    let created = submission.once(async |submission| try_create(&submission).await).await;
    submission.respond(created, Address::new("acls"), build).await
}

async fn try_create(submission: &Submission) -> Result<String, HttpError> {
    authorize_change(&submission.request, Operation::Alter)?;
    let acl = parse(submission)?;
    let creation = acl_creation(&acl);
    for result in
        send(&submission.request, 3, CreateAclsRequest::default().with_creations(vec![creation])).await?.results
    {
        check(&submission.request, result.error_code, result.error_message.as_deref())?;
    }
    info!(
        principal = acl.principal,
        resource = acl.resource_name,
        user = submission.request.viewer.user(),
        "ACL created from the console"
    );
    Ok(Done::AclAdded.at("acls"))
}

fn parse(submission: &Submission) -> Result<Acl, HttpError> {
    fn chosen<T: Debug + Copy>(submission: &Submission, field: &'static str, all: &[T]) -> Result<T, HttpError> {
        let found = all.iter().copied().find(|value| word(value) == submission.text(field));
        found.ok_or_else(|| HttpError::invalid(field, format!("Choose one of {}.", list(all.iter().map(word)))))
    }
    let resource_type = chosen(submission, "type", &RESOURCE_TYPES)?;
    let pattern_type = chosen(submission, "pattern", PatternType::ALL)?;
    let resource_name = match (resource_type, submission.text("resource")) {
        (ResourceType::Cluster, _) => CLUSTER_NAME,
        (_, "") => return Err(HttpError::invalid("resource", "Enter a name, or * for all.")),
        (_, name) => name,
    };
    let acl = Acl {
        resource_type,
        resource_name: resource_name.into(),
        pattern_type,
        principal: match submission.text("principal") {
            "" => return Err(HttpError::invalid("principal", "Enter a principal, such as User:alice.")),
            principal => principal.into(),
        },
        host: Some(submission.text("host")).filter(|host| !host.is_empty()).unwrap_or("*").into(),
        operation: chosen(submission, "operation", &OPERATIONS)?,
        permission: chosen(submission, "permission", Permission::ALL)?,
    };
    applicable_acl(acl).map_err(|unmatched| HttpError::invalid(unmatched.part, unmatched.reason))
}

pub(super) async fn delete(submission: Submission) -> Response {
    let deleted = submission.once(async |submission| try_delete(&submission).await).await;
    submission.respond(deleted, Address::new("acls"), build).await
}

async fn try_delete(submission: &Submission) -> Result<String, HttpError> {
    authorize_change(&submission.request, Operation::Alter)?;
    let acl: Acl = serde_json::from_str(submission.text("acl"))
        .map_err(|error| HttpError::invalid("acl", format!("This is no ACL: {error}.")))?;
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(acl.resource_type.code())
        .with_resource_name_filter(Some(text(&acl.resource_name)))
        .with_pattern_type_filter(acl.pattern_type.code())
        .with_principal_filter(Some(text(&acl.principal)))
        .with_host_filter(Some(text(&acl.host)))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code());
    for result in
        send(&submission.request, 3, DeleteAclsRequest::default().with_filters(vec![filter])).await?.filter_results
    {
        check(&submission.request, result.error_code, result.error_message.as_deref())?;
    }
    info!(
        principal = acl.principal,
        resource = acl.resource_name,
        user = submission.request.viewer.user(),
        "ACL deleted from the console"
    );
    Ok(Done::AclDeleted.at("acls"))
}
