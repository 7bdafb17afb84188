//! PLAIN (RFC 4616): the client sends its user name and password in clear text.
//!
//! Source: `PlainSaslServer`, with the same messages for clients.

use super::{LoginError, LoginStep};
use crate::config::Password;
use std::collections::BTreeMap;
use subtle::ConstantTimeEq;

/// Checks `[authorization id] NUL name NUL password`.
pub(super) fn check(message: &[u8], users: &BTreeMap<String, Password>) -> Result<LoginStep, LoginError> {
    let refused = |user: Option<&str>, reason: &str, client_message: &str| LoginError {
        user: user.map(str::to_owned),
        reason: reason.into(),
        client_message: format!("Authentication failed: {client_message}"),
    };
    let parts: Vec<&str> = str::from_utf8(message).unwrap_or_default().split('\0').collect();
    let [wanted, user, password] = parts[..] else {
        let text = "Invalid SASL/PLAIN response: expected 3 tokens";
        return Err(refused(None, "malformed message", text));
    };
    if user.is_empty() || password.is_empty() {
        let missing = if user.is_empty() { "username not specified" } else { "password not specified" };
        return Err(refused(Some(user), missing, missing));
    }
    let known = users.get(user);
    // The check takes as long for a user that does not exist.
    let expected = known.map_or("", |known| known.0.as_str());
    let is_right = bool::from(expected.as_bytes().ct_eq(password.as_bytes()));
    match known {
        Some(_) if is_right => {}
        Some(_) => return Err(refused(Some(user), "wrong password", "Invalid username or password")),
        None => return Err(refused(Some(user), "unknown user", "Invalid username or password")),
    }
    if !wanted.is_empty() && wanted != user {
        let text = "Client requested an authorization id that is different from username";
        return Err(refused(Some(user), "the client asked to log in as another user", text));
    }
    Ok(LoginStep::Done { user: user.to_owned(), response: Vec::new(), valid_for: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_logs_in_with_name_and_password() {
        let users = BTreeMap::from([("alice".to_owned(), Password("se cret".into()))]);
        let done = LoginStep::Done { user: "alice".into(), response: Vec::new(), valid_for: None };
        assert_eq!(check(b"\0alice\0se cret", &users), Ok(done));
        for (message, client_message) in [
            (&b"\0alice\0"[..], "password not specified"),
            (b"\0\0secret", "username not specified"),
            (b"\0alice\0secret", "Invalid username or password"),
            (b"\0bob\0secret", "Invalid username or password"),
            (b"bob\0alice\0se cret", "different from username"),
            (b"alice", "expected 3 tokens"),
            (b"\0a\0b\0c", "expected 3 tokens"),
            (b"\0\xff\0c", "expected 3 tokens"),
        ] {
            let refusal = check(message, &users).unwrap_err();
            assert!(refusal.client_message.contains(client_message) && !refusal.reason.contains("cret"), "{refusal:?}");
        }
    }
}
