//! Changes of SCRAM credentials.
//!
//! Invariants:
//! * a request changes a user at most once;
//! * the batch that replaces or removes a credential also notes its [`OldPassword`].
//!
//! The checks, their order and their messages are those of Kafka's `ScramControlManager`.

use super::{Controller, Decided, Decision, Error, limits};
use crate::metadata::records::{MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord};
use crate::metadata::{ClusterImage, OldPassword, ScramCredential, ScramMechanism};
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

impl Controller {
    /// Changes SCRAM credentials. For each user, either all changes apply or none. Returns one result per user.
    ///
    /// # Errors
    /// The quorum could not commit the change. Errors of a single user are in the result.
    pub async fn alter_scram_credentials(&self, changes: &[ScramChange]) -> Result<Decided<AlteredScram>, Error> {
        self.decide(|image| {
            // The notes do not count, so that a request can change as many users as with Apache Kafka.
            let (mut records, reply) = limits::check_size(image, decide_credentials(image, changes))?;
            let applied = changes.iter().filter(|change| reply[&change.user].is_ok());
            records.extend(applied.filter_map(|change| image.note_old_password(&change.user, change.mechanism?)));
            limits::check_bytes(image, (records, reply))
        })
        .await
    }

    /// Notes a user's password in the file of first users, and creates the user with `credentials` unless it exists.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn record_first_user(
        &self,
        user: &str,
        password: &OldPassword,
        credentials: &[(ScramMechanism, ScramCredential)],
    ) -> Result<Decided<()>, Error> {
        self.decide(|image| {
            let mut records = vec![image.note_first_password(user, password.clone())];
            if !image.scram_users.contains_key(user) {
                for (mechanism, credential) in credentials.iter().cloned() {
                    let mechanism = mechanism.code();
                    records.push(UserScramCredentialRecord { name: user.into(), mechanism, credential }.into());
                }
            }
            Ok((records, ()))
        })
        .await
    }
}

fn decide_credentials(image: &ClusterImage, changes: &[ScramChange]) -> Decision<AlteredScram> {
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
