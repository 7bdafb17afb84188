//! A submitted form that changes something. Such forms require `[admin] write`.
//!
//! Invariants:
//! * only forms that this process rendered for this user are accepted. A page of another site cannot know their token;
//! * the work of a submission runs once, and to its end even if the connection closes. A repetition gets the first outcome;
//! * a confirmation carries the state that its preview showed. If that has changed, the viewer gets a new preview instead.

use super::address::{Address, Fields};
use super::html::layout::READ_ONLY;
use super::page::{Page, show};
use super::request::{CONFIRMED, Format, PREVIEWED, PageRequest, outdated};
use crate::AdminState;
use crate::error::HttpError;
use crate::gate::{Admission, SubmissionId};
use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// A form with a valid token. Its handler must still check the viewer's permissions.
#[derive(Clone)]
pub(super) struct Submission {
    pub(super) request: PageRequest,
    pub(super) fields: Fields,
    id: SubmissionId,
}

/// The address to which a submission leads, or why it failed. A handler needs one to respond, and gets it only from [`Submission::once`].
pub(super) struct Outcome(Result<String, HttpError>);

impl FromRequest<Arc<AdminState>> for Submission {
    type Rejection = HttpError;

    async fn from_request(http: Request, state: &Arc<AdminState>) -> Result<Submission, HttpError> {
        let (mut parts, body) = http.into_parts();
        let request = PageRequest::from_request_parts(&mut parts, state).await?;
        let body = Bytes::from_request(Request::from_parts(parts, body), state)
            .await
            .map_err(|error| HttpError::new(error.status(), "Could not read the form. It may be larger than 2 MiB."))?;
        let fields = Fields::parse(&body);
        if !request.services().config.admin.may_write {
            return Err(HttpError::forbidden(READ_ONLY));
        }
        let user = request.viewer.user().unwrap_or_default();
        let Some(id) = state.gate.forms.identify(user, fields.get("token"), &request.address.to_string(), &body) else {
            return Err(HttpError::forbidden(
                "This form was loaded before the broker restarted. Go back, reload the page and submit the form again.",
            ));
        };
        Ok(Submission { request, fields, id })
    }
}

impl Submission {
    /// A field without the spaces around it.
    pub(super) fn text(&self, name: &str) -> &str {
        self.fields.get(name).trim()
    }

    /// A field with a whole number; `None` if it is empty. `what` names the field in the error.
    pub(super) fn number<T: std::str::FromStr>(&self, name: &'static str, what: &str) -> Result<Option<T>, HttpError> {
        let parse =
            |text: &str| text.parse().map_err(|_| HttpError::invalid(name, format!("Enter {what} as a whole number.")));
        Some(self.text(name)).filter(|text| !text.is_empty()).map(parse).transpose()
    }

    /// Checks that the user typed the name of what is about to be deleted.
    pub(super) fn confirm(&self, name: &str) -> Result<(), HttpError> {
        if self.text("name") != name.trim() {
            return Err(HttpError::invalid("name", format!("The name does not match. Type {name} to confirm.")));
        }
        Ok(())
    }

    /// Checks that the user has agreed to a consequence of the change. If not, the form comes back with it, and with a box to tick.
    pub(super) fn ask(&self, consequence: &str) -> Result<(), HttpError> {
        if self.fields.get(CONFIRMED) != consequence {
            return Err(HttpError::conflict(consequence).in_field(CONFIRMED));
        }
        Ok(())
    }

    /// Checks that the form's preview showed the `current` state, and fails with `message` otherwise. A program that sends no
    /// [`PREVIEWED`] has seen no preview, and passes.
    pub(super) fn check_previewed(&self, current: &str, message: &str) -> Result<(), HttpError> {
        if self.fields.all(PREVIEWED).any(|previewed| previewed != current) {
            return Err(outdated(message));
        }
        Ok(())
    }

    /// Runs `work`, which returns the address of the next page. For a repeated submission, waits for the first outcome instead. That
    /// also holds for an error, because work that has failed may have had a part of its effect.
    pub(super) async fn once<F>(&self, work: impl FnOnce(Submission) -> F) -> Outcome
    where
        F: Future<Output = Result<String, HttpError>> + Send + 'static,
    {
        // With a box, tokio's code for tasks is not compiled for each form.
        Outcome(self.run_once(work(self.clone()).boxed()).await)
    }

    /// Like [`Self::once`], on a thread that may block.
    pub(super) async fn once_blocking(
        &self,
        work: impl FnOnce(&Submission) -> Result<String, HttpError> + Send + 'static,
    ) -> Outcome {
        self.once(|submission| async move { submission.blocking(work).await }).await
    }

    /// Runs `work` on a thread that may block.
    pub(super) async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&Submission) -> T + Send + 'static) -> T {
        let submission = self.clone();
        self.request.blocking(move |_| work(&submission)).await
    }

    /// After a change, redirects to the next page. After an error, shows the page with the form again: it has the address `page`.
    pub(super) async fn respond<P: Page>(
        self,
        outcome: Outcome,
        page: Address,
        build: impl FnOnce(&PageRequest) -> Result<P, HttpError> + Send + 'static,
    ) -> Response {
        self.respond_with(outcome, page, |request| show(request, build)).await
    }

    /// Like [`Self::respond`], for a form whose page is no [`Page`]. `show` gets the request with its rejection.
    pub(super) async fn respond_with<F: Future<Output = Response>>(
        self,
        Outcome(result): Outcome,
        page: Address,
        show: impl FnOnce(PageRequest) -> F,
    ) -> Response {
        match result {
            Ok(address) => (StatusCode::SEE_OTHER, [(LOCATION, self.request.root + &address)]).into_response(),
            Err(error) if self.request.format == Format::Json => error.into_response(),
            Err(error) => {
                let form = self.fields.get("form").to_owned();
                show(PageRequest { address: page, ..self.request }.rejected(&form, self.fields, error)).await
            }
        }
    }

    async fn run_once(&self, work: BoxFuture<'static, Result<String, HttpError>>) -> Result<String, HttpError> {
        const ADVICE: &str = "Check whether the change was made before you submit the form again.";
        let user = self.request.viewer.user().unwrap_or_default();
        let outcome = match self.request.state.gate.forms.admit(user, self.id) {
            Admission::New(outcome) => {
                let shared = outcome.clone();
                // In its own task: the second click of a double click closes the first connection, which cancels its handler.
                tokio::spawn(async move {
                    let result = AssertUnwindSafe(work).catch_unwind().await.unwrap_or_else(|_| {
                        Err(HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("The change failed. {ADVICE}")))
                    });
                    shared.set(result).expect("a submission is new only once");
                });
                outcome
            }
            Admission::Repeated(outcome) => outcome,
            Admission::Expired => return Err(HttpError::conflict(format!("This form has expired. {ADVICE}"))),
        };
        outcome.wait().await.clone()
    }
}
