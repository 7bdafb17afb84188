//! A request to the console: who sends it, for which page, and what they may do.

use super::address::{Address, Fields};
use super::html::done::{self, Done};
use super::quota::Quota;
use crate::client::admin::Admin;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use crate::server::api::Handlers;
use crate::types::{BrokerId, TimestampMs, moment, time_of_day};
use crate::viewer::Viewer;
use crate::{AdminState, RunningBroker};
use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::header::ACCEPT;
use axum::http::request::Parts;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// The field in which a confirmation carries the state that its preview showed.
pub(super) const PREVIEWED: &str = "previewed";

/// The field in which a form agrees to a question. Its value is the question, so the answer does not cover any other input.
pub(super) const CONFIRMED: &str = "confirmed";

/// The format of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Html,
    Json,
}

impl Format {
    /// JSON if the request lists it before HTML.
    pub(super) fn accepted(headers: &HeaderMap) -> Format {
        let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default().to_lowercase();
        let mut kinds = accepted.split([',', ';']).map(str::trim);
        match kinds.find(|kind| matches!(*kind, "application/json" | "text/html")) {
            Some("application/json") => Format::Json,
            _ => Format::Html,
        }
    }
}

/// A submitted form that was rejected. Its page is shown again, with the input and the error.
#[derive(Debug)]
pub(super) struct Rejection {
    /// The id of the form.
    pub(super) form: String,
    pub(super) fields: Fields,
    pub(super) error: HttpError,
    /// Whether the error has been rendered. If no field or form shows it, the page does.
    pub(super) is_shown: AtomicBool,
}

impl Rejection {
    /// Whether the error is [`outdated`].
    pub(super) fn is_outdated(&self) -> bool {
        self.error.field == Some(PREVIEWED)
    }
}

/// Why a page lacks the report of a broker, or a part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absence {
    /// The broker is fenced or not registered, and was not asked.
    Down,
    /// The request failed.
    Failed,
    /// The broker has no reports.
    Unsupported,
    /// The broker has too many clients to list all.
    Truncated,
}

/// A request to a running broker from a viewer who has access.
#[derive(Clone)]
pub(super) struct PageRequest {
    pub(super) state: Arc<AdminState>,
    pub(super) running: Arc<RunningBroker>,
    pub(super) viewer: Viewer,
    pub(super) format: Format,
    /// The page that is shown.
    pub(super) address: Address,
    /// The relative path from the requested address to the start page.
    pub(super) root: String,
    pub(super) rejection: Option<Arc<Rejection>>,
    /// The notice about the change that has led to this page. It is no part of `address`, so links do not repeat it.
    pub(super) done: Option<&'static str>,
    pub(super) admin: Admin,
    /// The brokers whose data is missing from the page, with the reasons.
    pub(super) failed_brokers: Arc<Mutex<BTreeMap<BrokerId, HttpError>>>,
    /// The brokers that are missing from rates, clients and history.
    pub(super) missing_brokers: Arc<Mutex<BTreeMap<i32, Absence>>>,
}

impl FromRequestParts<Arc<AdminState>> for PageRequest {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<AdminState>) -> Result<PageRequest, HttpError> {
        let address = Address::from_uri(&parts.uri);
        let running = state.running.get().cloned().ok_or_else(HttpError::starting)?;
        Ok(PageRequest {
            state: state.clone(),
            admin: running.admin_client(),
            running,
            viewer: parts.extensions.get::<Viewer>().cloned().expect("the guard has run"),
            format: Format::accepted(&parts.headers),
            root: address.root(),
            done: Done::notice(address.query.get(done::FIELD)),
            address: address.with(done::FIELD, ""),
            rejection: None,
            failed_brokers: Arc::default(),
            missing_brokers: Arc::default(),
        })
    }
}

impl PageRequest {
    pub(super) fn services(&self) -> &Handlers {
        &self.running.context.services
    }

    pub(super) fn now(&self) -> TimestampMs {
        self.services().clock.now()
    }

    /// A field of the query; empty if there is none.
    pub(super) fn param(&self, name: &str) -> &str {
        self.address.query.get(name)
    }

    /// A test for names: whether they contain the field `q`, in upper or lower case.
    pub(super) fn name_filter(&self) -> impl Fn(&str) -> bool + use<> {
        let wanted = self.param("q").trim().to_lowercase();
        move |name| wanted.is_empty() || name.to_lowercase().contains(&wanted)
    }

    /// Whether the viewer has a permission.
    pub(super) fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.viewer.allows(&self.services().authorizer, operation, resource)
    }

    /// Whether the viewer may see that a resource exists.
    pub(super) fn may_describe(&self, resource: Resource<'_>) -> bool {
        self.allows(Operation::Describe, resource)
    }

    /// Whether the console offers the viewer a change that needs this permission.
    pub(super) fn may_change(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.services().config.admin.may_write && self.allows(operation, resource)
    }

    /// Checks a permission that the request needs.
    pub(super) fn authorize(&self, operation: Operation, resource: Resource<'_>) -> Result<(), HttpError> {
        if self.allows(operation, resource) {
            return Ok(());
        }
        let resource = match resource {
            Resource::Topic(name) => format!("topic {name}"),
            Resource::Group(name) => format!("group {name}"),
            Resource::TransactionalId(id) => format!("transactional ID {id}"),
            Resource::Cluster => "the cluster".to_owned(),
        };
        Err(HttpError::forbidden(format!(
            "{} lacks the permission {operation:?} on {resource}. Ask an administrator for an ACL.",
            self.viewer.principal()
        )))
    }

    /// The same request, in which the form with this id shows an error.
    pub(super) fn rejected(self, form: &str, fields: Fields, error: HttpError) -> PageRequest {
        let rejection = Rejection { form: form.to_owned(), fields, error, is_shown: AtomicBool::new(false) };
        PageRequest { rejection: Some(Arc::new(rejection)), ..self }
    }

    /// Blocks the calling thread until `work` is complete.
    pub(super) fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        self.running.runtime.block_on(work)
    }

    /// Runs `work` on a thread that may block. The result waits if the viewer exceeds their `request_percentage`.
    pub(super) async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&PageRequest) -> T + Send + 'static) -> T {
        let request = self.clone();
        // With a box, tokio's code for tasks is compiled once for each type of result, and not for each caller.
        let work: Box<dyn FnOnce() -> (T, Option<Duration>) + Send> =
            Box::new(move || Quota::new(&request).charge_time(|| work(&request)));
        let done = tokio::task::spawn_blocking(work).await;
        let (result, pause) = done.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
        if let Some(pause) = pause {
            tokio::time::sleep(pause).await;
        }
        result
    }
}

/// The error of a confirmation whose preview is no longer true. Its page shows the message above a new preview, without the old input.
pub(super) fn outdated(message: &str) -> HttpError {
    HttpError::conflict(message).in_field(PREVIEWED)
}

/// Parses a time that was typed into the field `at`. The script has converted a local time to UTC.
pub(super) fn parse_time(text: &str, now: TimestampMs) -> Result<TimestampMs, HttpError> {
    moment(text.trim(), now)
        .or_else(|| time_of_day(text.trim(), now))
        .ok_or_else(|| HttpError::invalid("at", "Enter a time such as 2026-12-24 18:30, or an age such as 15min."))
}
