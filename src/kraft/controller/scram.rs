//! Changes of SCRAM credentials.
//!
//! Invariant: a request changes a user at most once.
//!
//! The checks, their order and their messages are those of Kafka's `ScramControlManager`.

use super::Decision;
use crate::metadata::records::{MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord};
use crate::metadata::{ClusterImage, ScramCredential, ScramMechanism};
use std::collections::BTreeMap;

/// A change of a user's credential for one mechanism.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramChange {
    /// The user's name.
    pub user: String,
    /// The mechanism; `None` if it is unknown.
    pub mechanism: Option<ScramMechanism>,
    /// The new credential, or why it is unacceptable; `None` removes the credential.
    pub credential: Option<Result<ScramCredential, &'static str>>,
}

/// Why a user was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidScramChange {
    /// `DUPLICATE_RESOURCE`.
    #[error("A user credential cannot be altered twice in the same request")]
    Twice,
    /// `UNACCEPTABLE_CREDENTIAL`.
    #[error("{0}")]
    Unacceptable(&'static str),
    /// `UNSUPPORTED_SASL_MECHANISM`.
    #[error("Unknown SCRAM mechanism")]
    Mechanism,
    /// `RESOURCE_NOT_FOUND`.
    #[error("Attempt to delete a user credential that does not exist")]
    Absent,
}

/// One result per user.
pub type AlteredScram = BTreeMap<String, Result<(), InvalidScramChange>>;

pub(super) fn decide_credentials(image: &ClusterImage, changes: &[ScramChange]) -> Decision<AlteredScram> {
    let mut decided = BTreeMap::<&str, Result<MetadataRecord, InvalidScramChange>>::new();
    for change in changes {
        let outcome = match decided.remove(change.user.as_str()) {
            None => decide(image, change),
            Some(Ok(_)) => Err(InvalidScramChange::Twice),
            Some(Err(invalid)) => Err(invalid),
        };
        decided.insert(&change.user, outcome);
    }
    let mut records = Vec::new();
    let reply =
        decided.into_iter().map(|(user, outcome)| (user.to_owned(), outcome.map(|record| records.push(record))));
    let reply = reply.collect();
    (records, reply)
}

fn decide(image: &ClusterImage, change: &ScramChange) -> Result<MetadataRecord, InvalidScramChange> {
    let ScramChange { user, mechanism, credential } = change;
    if user.is_empty() {
        return Err(InvalidScramChange::Unacceptable("Username must not be empty"));
    }
    let mechanism = mechanism.ok_or(InvalidScramChange::Mechanism)?;
    let credential = credential.clone().transpose().map_err(InvalidScramChange::Unacceptable)?;
    let exists = image.scram_users.get(user).is_some_and(|credentials| credentials.contains_key(&mechanism));
    if credential.is_none() && !exists {
        return Err(InvalidScramChange::Absent);
    }
    let (name, mechanism) = (user.clone(), mechanism.code());
    Ok(match credential {
        Some(credential) => UserScramCredentialRecord { name, mechanism, credential }.into(),
        None => RemoveUserScramCredentialRecord { name, mechanism }.into(),
    })
}
