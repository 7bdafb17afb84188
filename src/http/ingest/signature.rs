//! Checks the signatures of webhooks. Both schemes use HMAC-SHA256 over the body as it has arrived.

use super::body::Packed;
use super::error::Refusal;
use crate::config::{Password, SignatureScheme};
use crate::runtime::on_blocking_pool;
use crate::types::TimestampMs;
use aws_lc_rs::hmac;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use subtle::ConstantTimeEq;

/// The default of Stripe's libraries. It limits how long a recorded request can be sent again.
const STRIPE_TOLERANCE_SECONDS: u64 = 300;
/// Consumers need the kind of event, which the body lacks, and the id to recognize a second delivery.
const GITHUB_HEADERS: [&str; 2] = ["X-GitHub-Event", "X-GitHub-Delivery"];

/// What the headers of a request claim about its body.
pub(super) struct Signature {
    /// Signed before the body.
    prefix: String,
    /// In hexadecimal. Stripe sends one for each secret while it is being replaced.
    candidates: Vec<String>,
}

impl Signature {
    pub(super) fn of(scheme: SignatureScheme, headers: &HeaderMap, now: TimestampMs) -> Result<Signature, Refusal> {
        let (name, label) = match scheme {
            SignatureScheme::GitHub => ("X-Hub-Signature-256", "sha256"),
            SignatureScheme::Stripe => ("Stripe-Signature", "v1"),
        };
        let header = headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let fields = header.split(',').filter_map(|field| field.trim().split_once('='));
        let values = |wanted| fields.clone().filter(move |(name, _)| *name == wanted).map(|(_, value)| value);
        let candidates = Vec::from_iter(values(label).map(str::to_ascii_lowercase));
        if candidates.is_empty() {
            return Err(forbidden(format!(
                "The request has no signature in {name}. Give the sender the webhook's secret."
            )));
        }
        if scheme == SignatureScheme::GitHub {
            return Ok(Signature { prefix: String::new(), candidates });
        }
        let is_recent =
            |time: &&str| time.parse().is_ok_and(|time: i64| time.abs_diff(now.0 / 1000) <= STRIPE_TOLERANCE_SECONDS);
        let stale = || forbidden("The time in the signature is not within five minutes of the broker's clock.");
        Ok(Signature { prefix: format!("{}.", values("t").next().filter(is_recent).ok_or_else(stale)?), candidates })
    }

    /// Returns the body if it is the signed one.
    pub(super) async fn verify(self, secret: &Password, packed: Packed) -> Result<Packed, Refusal> {
        let (secret, body) = (secret.clone(), packed.bytes.clone());
        let check = move || self.matches(&secret, &body);
        let is_signed = if packed.is_large() { on_blocking_pool(check).await } else { check() };
        let wrong = || forbidden("The signature is wrong. The sender must have the same secret as the webhook.");
        is_signed.then_some(packed).ok_or_else(wrong)
    }

    fn matches(&self, secret: &Password, body: &[u8]) -> bool {
        let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, secret.0.as_bytes()));
        context.update(self.prefix.as_bytes());
        context.update(body);
        let expected = String::from_iter(context.sign().as_ref().iter().map(|byte| format!("{byte:02x}")));
        self.candidates.iter().any(|candidate| candidate.as_bytes().ct_eq(expected.as_bytes()).into())
    }
}

/// The headers of a request that become headers of its record.
pub(super) fn kept_headers(scheme: SignatureScheme, headers: &HeaderMap) -> Vec<(&'static str, HeaderValue)> {
    let names = GITHUB_HEADERS.into_iter().filter(|_| scheme == SignatureScheme::GitHub);
    names.filter_map(|name| Some((name, headers.get(name)?.clone()))).collect()
}

fn forbidden(message: impl Into<String>) -> Refusal {
    Refusal::new(StatusCode::FORBIDDEN, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderName;

    fn read(scheme: SignatureScheme, name: &'static str, value: &str, now_seconds: i64) -> Option<Signature> {
        let headers = HeaderMap::from_iter([(HeaderName::from_static(name), value.parse().unwrap())]);
        Signature::of(scheme, &headers, TimestampMs(now_seconds * 1000)).ok()
    }

    #[test]
    fn the_example_in_the_documentation_of_github_is_accepted() {
        let header = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
        let signature = read(SignatureScheme::GitHub, "x-hub-signature-256", header, 0).unwrap();
        let secret = Password("It's a Secret to Everybody".into());
        assert!(signature.matches(&secret, b"Hello, World!"));
        assert!(!signature.matches(&secret, b"Hello, World?"));
        assert!(!signature.matches(&Password("another".into()), b"Hello, World!"));
        assert!(read(SignatureScheme::GitHub, "x-hub-signature", header, 0).is_none());
    }

    #[test]
    fn stripe_signs_a_recent_time_with_any_of_its_secrets() {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"whsec_1"), b"1000.{}");
        let hex = String::from_iter(tag.as_ref().iter().map(|byte| format!("{byte:02x}")));
        let passes = |header: String, now| {
            let signature = read(SignatureScheme::Stripe, "stripe-signature", &header, now);
            signature.is_some_and(|signature| signature.matches(&Password("whsec_1".into()), b"{}"))
        };
        assert!(passes(format!("t=1000,v1=00,v1={hex}"), 1300));
        assert!(!passes(format!("t=1000,v1={hex}"), 1301));
        assert!(!passes(format!("t=1001,v1={hex}"), 1000));
        assert!(!passes(format!("t=1000,v0={hex}"), 1000));
        assert!(!passes(format!("v1={hex}"), 1000));
    }
}
