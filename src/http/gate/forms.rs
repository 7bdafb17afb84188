//! The tokens of the console's forms, and the outcomes of recent submissions.
//!
//! Invariants:
//! * a token is valid only in this process and for one user, so neither another site nor another user can prepare a form;
//! * a submission is new only once. When its outcome is dropped, its form and all older ones of that user expire;
//! * each user has their own history, so nobody can make the forms of others expire.
//!
//! Called by `console::submission`.

use crate::error::HttpError;
use aws_lc_rs::hmac;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use subtle::ConstantTimeEq;
use tokio::sync::SetOnce;
use uuid::Uuid;

/// The submissions in the history of one user.
const SUBMISSIONS_MAX: usize = 1000;
/// The text of their outcomes, which can quote a large input.
const HISTORY_BYTES_MAX: usize = 1 << 20;

/// The address to which a submission leads, or why it failed. It is empty while the work runs.
type SharedOutcome = Arc<SetOnce<Result<String, HttpError>>>;

/// The forms that this process has rendered.
#[derive(Debug)]
pub(crate) struct Forms {
    /// Random for each process.
    key: hmac::Key,
    /// The number of the next form.
    next_form: AtomicU64,
    /// By the name of the user, which is empty for an operator without one.
    histories: Mutex<HashMap<String, History>>,
}

/// Identifies a submission. A form that is submitted again with other input is another submission, so that no edit is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SubmissionId {
    form: u64,
    input: [u8; 16],
}

/// What to do with a submission.
pub(crate) enum Admission {
    /// Do its work, and set the outcome.
    New(SharedOutcome),
    /// Wait for the outcome of the first time.
    Repeated(SharedOutcome),
    /// Refuse it: the form is older than the history, so it may have been submitted before.
    Expired,
}

#[derive(Debug, Default)]
struct History {
    /// The oldest first.
    submissions: VecDeque<(SubmissionId, SharedOutcome)>,
    /// The forms with lower numbers have expired.
    oldest_form: u64,
}

impl Forms {
    pub(super) fn new() -> Forms {
        Forms {
            key: hmac::Key::new(hmac::HMAC_SHA256, Uuid::new_v4().as_bytes()),
            next_form: AtomicU64::new(0),
            histories: Mutex::default(),
        }
    }

    /// The token of a new form: its number, and a signature.
    pub(crate) fn new_token(&self, user: &str) -> String {
        self.token(user, self.next_form.fetch_add(1, Ordering::Relaxed))
    }

    /// Identifies the submission of `body` to `address`; `None` if the token is not one of this user.
    pub(crate) fn identify(&self, user: &str, token: &str, address: &str, body: &[u8]) -> Option<SubmissionId> {
        let form = token.split_once('.')?.0.parse().ok()?;
        let is_valid = bool::from(self.token(user, form).as_bytes().ct_eq(token.as_bytes()));
        // The history keeps only a signature of the input, which may have a password.
        is_valid.then(|| SubmissionId { form, input: self.sign(&[b"input", address.as_bytes(), body]) })
    }

    /// Adds a submission to the history of its user, if it is new.
    pub(crate) fn admit(&self, user: &str, id: SubmissionId) -> Admission {
        let mut histories = self.histories.lock();
        let history = histories.entry(user.to_owned()).or_default();
        if let Some((_, outcome)) = history.submissions.iter().find(|(known, _)| *known == id) {
            return Admission::Repeated(outcome.clone());
        }
        if id.form < history.oldest_form {
            return Admission::Expired;
        }
        history.make_room();
        let outcome = Arc::new(SetOnce::new());
        history.submissions.push_back((id, outcome.clone()));
        Admission::New(outcome)
    }

    fn token(&self, user: &str, form: u64) -> String {
        let signature = self.sign(&[b"token", user.as_bytes(), &form.to_be_bytes()]);
        format!("{form}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
    }

    fn sign(&self, parts: &[&[u8]]) -> [u8; 16] {
        let mut context = hmac::Context::with_key(&self.key);
        for part in parts {
            context.update(&part.len().to_be_bytes());
            context.update(part);
        }
        *context.sign().as_ref().first_chunk().expect("SHA-256 has 32 bytes")
    }
}

impl History {
    fn make_room(&mut self) {
        while (self.submissions.len() >= SUBMISSIONS_MAX || self.bytes() > HISTORY_BYTES_MAX)
            && let Some((dropped, _)) = self.submissions.pop_front()
        {
            self.oldest_form = self.oldest_form.max(dropped.form + 1);
        }
    }

    fn bytes(&self) -> usize {
        let bytes = |outcome: &SharedOutcome| match outcome.get() {
            Some(Ok(address)) => address.len(),
            Some(Err(error)) => error.message.len(),
            None => 0,
        };
        self.submissions.iter().map(|(_, outcome)| bytes(outcome)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_submission(forms: &Forms, user: &str) -> SubmissionId {
        forms.identify(user, &forms.new_token(user), "topics", b"").unwrap()
    }

    #[test]
    fn a_token_is_valid_for_one_form_of_one_user_in_one_process() {
        let forms = Forms::new();
        let token = forms.new_token("ada");
        assert!(forms.identify("ada", &token, "topics", b"").is_some());
        assert!(forms.identify("bob", &token, "topics", b"").is_none());
        assert!(Forms::new().identify("ada", &token, "topics", b"").is_none());
        for wrong in ["", ".", "0.", &token.replacen('0', "1", 1), &format!("0{token}")] {
            assert!(forms.identify("ada", wrong, "topics", b"").is_none(), "{wrong}");
        }
    }

    #[test]
    fn a_form_expires_with_its_outcome_but_those_of_other_users_do_not() {
        let forms = Forms::new();
        let of_bob = new_submission(&forms, "bob");
        let first = new_submission(&forms, "ada");
        assert!(matches!(forms.admit("ada", first), Admission::New(_)));
        for _ in 0..SUBMISSIONS_MAX {
            assert!(matches!(forms.admit("ada", first), Admission::Repeated(_)));
            assert!(matches!(forms.admit("ada", new_submission(&forms, "ada")), Admission::New(_)));
        }
        assert!(matches!(forms.admit("ada", first), Admission::Expired));
        assert!(matches!(forms.admit("bob", of_bob), Admission::New(_)));
    }
}
