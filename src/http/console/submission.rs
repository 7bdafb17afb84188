//! A submitted form that changes something. Such forms require `[admin] write`.
//!
//! Invariant: only forms that this process rendered for this user are accepted. A page of another site cannot know their token.

use super::address::{Address, Fields};
use super::html::layout::READ_ONLY;
use super::page::{Page, show};
use super::request::{Format, PageRequest};
use crate::AdminState;
use crate::error::HttpError;
use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use std::sync::Arc;
use subtle::ConstantTimeEq;

/// A form with a valid token. Its handler must still check the viewer's permissions.
pub(super) struct Submission {
    pub(super) request: PageRequest,
    pub(super) fields: Fields,
}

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
        if !bool::from(state.gate.token(&request.viewer).as_bytes().ct_eq(fields.get("token").as_bytes())) {
            return Err(HttpError::forbidden(
                "This form was loaded before the broker restarted. Go back, reload the page and submit the form again.",
            ));
        }
        Ok(Submission { request, fields })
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

    /// Runs `work` on a thread that may block.
    pub(super) async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&Submission) -> T + Send + 'static) -> T {
        let fields = self.fields.clone();
        self.request.blocking(move |request| work(&Submission { request: request.clone(), fields })).await
    }

    /// After a change, redirects to the address in `changed`. After an error, shows the page with the form again: it has the address `page`.
    pub(super) async fn respond<P: Page>(
        self,
        changed: Result<String, HttpError>,
        page: Address,
        build: impl FnOnce(&PageRequest) -> Result<P, HttpError> + Send + 'static,
    ) -> Response {
        match changed {
            Ok(address) => (StatusCode::SEE_OTHER, [(LOCATION, self.request.root + &address)]).into_response(),
            Err(error) if self.request.format == Format::Json => error.into_response(),
            Err(error) => {
                let form = self.fields.get("form").to_owned();
                show(PageRequest { address: page, ..self.request }.rejected(&form, self.fields, error), build).await
            }
        }
    }
}
