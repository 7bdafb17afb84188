//! The SCRAM users of the cluster.

use super::section::{authorize_change, error, head, may_change};
use crate::client::{salted_password, text};
use crate::console::address::{Address, encoded};
use crate::console::clients;
use crate::console::forward::{check, send};
use crate::console::html::done::Done;
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::{Head, Tone, badge, empty, live, name_filter};
use crate::console::html::table::{Column, paged, table};
use crate::console::html::text::{count, counted, list, name};
use crate::console::page::Page;
use crate::console::request::{CONFIRMED, PageRequest};
use crate::console::submission::Submission;
use crate::error::HttpError;
use crate::metadata::ScramMechanism;
use crate::security::sasl::scram::ITERATIONS_MIN;
use crate::security::{Operation, Resource};
use crate::tools::losses::ACLS_REMAIN;
use axum::response::Response;
use kafka_protocol::messages::AlterUserScramCredentialsRequest;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use maud::{Html, html};
use serde::Serialize;
use std::collections::HashMap;

#[derive(Serialize)]
pub(super) struct Users {
    users: Vec<User>,
}

#[derive(Serialize)]
struct User {
    name: String,
    mechanisms: Vec<&'static str>,
    is_super_user: bool,
    /// The ACLs that name the user.
    acls: usize,
    /// The user's connections to this broker.
    connections: usize,
}

fn mechanism_name(mechanism: ScramMechanism) -> &'static str {
    match mechanism {
        ScramMechanism::Sha256 => "SCRAM-SHA-256",
        ScramMechanism::Sha512 => "SCRAM-SHA-512",
    }
}

pub(super) fn build(request: &PageRequest) -> Result<Users, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let image = request.services().image();
    let is_wanted = request.name_filter();
    let mut acls = HashMap::<&str, usize>::new();
    for name in image.acls.iter().filter_map(|acl| acl.principal.strip_prefix("User:")) {
        *acls.entry(name).or_default() += 1;
    }
    let mut connections = HashMap::<String, usize>::new();
    for (origin, count) in clients::connections(request) {
        if let Some(user) = origin.user {
            *connections.entry(user).or_default() += count;
        }
    }
    let authorizer = request.services().config.authorizer.as_ref();
    let users = image.scram_users.iter().filter(|(name, _)| is_wanted(name)).map(|(name, credentials)| User {
        name: name.clone(),
        mechanisms: credentials.keys().copied().map(mechanism_name).collect(),
        is_super_user: authorizer.is_some_and(|config| config.super_users.contains(name)),
        acls: acls.get(name.as_str()).copied().unwrap_or(0),
        connections: connections.get(name.as_str()).copied().unwrap_or(0),
    });
    Ok(Users { users: users.collect() })
}

impl Page for Users {
    fn head(&self, request: &PageRequest) -> Head {
        head(request, "Users")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 5] = [
            Column::text("User"),
            Column::text("Mechanisms"),
            Column::number("ACLs"),
            Column::number("Connections"),
            Column::text("Action"),
        ];
        let (may_change, (rows, links)) = (may_change(request, Operation::Alter), paged(&request.address, &self.users));
        let set = Form::new(request, "set");
        html! {
            div.toolbar {
                (name_filter(&request.address, "users", html! {}))
                @if may_change {
                    (set.panel("Add user", set.post("users", html! {
                        (set.field("user", "Name").class("wide").required().text())
                        (set.field("password", "Password").class("wide").required().password())
                        button { "Add user" }
                    })))
                }
            }
            (live("list", html! {
                @if rows.is_empty() { (empty(&request.address, "user name", html! { "There are no SCRAM users." })) } @else {
                    (table("Users", &COLUMNS[..if may_change { 5 } else { 4 }], html! { @for user in rows { tr {
                        th scope="row" { (name(&user.name)) @if user.is_super_user { " " (badge(Tone::Warning, "super user")) } }
                        td { (list(&user.mechanisms)) }
                        td.number { a href=(format!("acls?q=User%3A{}", encoded(&user.name))) { (count(user.acls)) } }
                        td.number { (count(user.connections)) }
                        @if may_change { td { (user.password_form(request)) (user.delete_form(request)) } }
                    } } }))
                }
                (links)
            }))
            (error(request, Operation::Alter))
        }
    }
}

impl User {
    fn password_form(&self, request: &PageRequest) -> Html {
        let id = format!("password {}", self.name);
        let form = Form::new(request, &id);
        let fields = html! {
            (hidden("user", &self.name))
            (hidden(CONFIRMED, replacement(&self.name)))
            (form.field("password", "New password").required().password())
            button { "Save password" }
        };
        form.confirm("Change password", "users", fields)
    }

    fn delete_form(&self, request: &PageRequest) -> Html {
        let fields = html! {
            (hidden("user", &self.name))
            @if self.acls > 0 { p.whole { (ACLS_REMAIN) } }
            button.danger { "Delete user" }
        };
        Form::new(request, &format!("delete {}", self.name)).confirm("Delete", "users/delete", fields)
    }
}

fn replacement(user: &str) -> String {
    format!("User {} exists already. Clients with the old password will no longer be able to log in.", name(user))
}

/// Asks before a password replaces another one, or opens rights that may have been meant for an earlier user with this name.
fn ask_about_name(submission: &Submission, user: &str) -> Result<(), HttpError> {
    let image = submission.request.services().image();
    if image.scram_users.contains_key(user) {
        return submission.ask(&replacement(user));
    }
    match image.acls.iter().filter(|acl| acl.principal.strip_prefix("User:") == Some(user)).count() {
        0 => Ok(()),
        acls => submission.ask(&format!(
            "The new user gets the {} that User:{} has already, perhaps from a deleted user with this name.",
            counted(acls, "ACL"),
            name(user)
        )),
    }
}

pub(super) async fn set(submission: Submission) -> Response {
    let saved = submission.once(async |submission| try_set(&submission).await).await;
    submission.respond(saved, Address::new("users"), build).await
}

async fn try_set(submission: &Submission) -> Result<String, HttpError> {
    authorize_change(&submission.request, Operation::Alter)?;
    // The form in a user's row has the exact name, which a client may have created with spaces around it.
    let exact = submission.fields.get("user");
    let exists = submission.request.services().image().scram_users.contains_key(exact);
    let user = if exists { exact } else { exact.trim() };
    let password = submission.fields.get("password");
    if user.is_empty() || user.starts_with("User:") {
        return Err(HttpError::invalid("user", "Enter the user's name, without User: in front."));
    }
    if password.is_empty() {
        return Err(HttpError::invalid("password", "Enter a password."));
    }
    ask_about_name(submission, user)?;
    // A request can contain a user only once.
    for mechanism in ScramMechanism::ALL {
        let password = password.to_owned();
        let hash = move |_: &PageRequest| salted_password(mechanism_name(mechanism), &password, ITERATIONS_MIN);
        let (salt, salted) = submission.request.blocking(hash).await;
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(text(user))
            .with_mechanism(mechanism.code())
            .with_iterations(ITERATIONS_MIN.cast_signed())
            .with_salt(salt.into())
            .with_salted_password(salted.into());
        alter(&submission.request, AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]))
            .await?;
    }
    Ok(Done::PasswordSaved.at("users"))
}

pub(super) async fn delete(submission: Submission) -> Response {
    let deleted = submission.once(async |submission| try_delete(&submission).await).await;
    submission.respond(deleted, Address::new("users"), build).await
}

async fn try_delete(submission: &Submission) -> Result<String, HttpError> {
    authorize_change(&submission.request, Operation::Alter)?;
    let user = submission.fields.get("user");
    if submission.request.viewer.user() == Some(user) {
        return Err(HttpError::conflict(
            "You cannot delete the user as whom you are logged in, because nobody might be left to manage users. Log in as another one.",
        ));
    }
    let image = submission.request.services().image();
    for mechanism in image.scram_users.get(user).ok_or_else(|| HttpError::not_found(&format!("user {user}")))?.keys() {
        let deletion = ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(mechanism.code());
        alter(&submission.request, AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])).await?;
    }
    Ok(Done::UserDeleted.at("users"))
}

async fn alter(request: &PageRequest, change: AlterUserScramCredentialsRequest) -> Result<(), HttpError> {
    let results = send(request, 0, change).await?.results;
    results.iter().try_for_each(|result| check(request, result.error_code, result.error_message.as_deref()))
}
