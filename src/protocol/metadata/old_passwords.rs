//! Hashes of the passwords that SCRAM users had, so that `[security] first_users` does not bring a deleted user back with one of them.
//!
//! The metadata has them as the settings of the group `__klamm_users`, which all releases keep and ignore. The key is the name of a
//! user. The value is a list of `MECHANISM:ITERATIONS:SALT:DIGEST`, separated by commas.
//!
//! Invariant: a list is bounded. It keeps the latest entries, and the first one, which is the place for the password in that file.

use super::records::{ConfigRecord, MetadataRecord, resource_type};
use super::{ClusterImage, ScramCredential, ScramMechanism};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;

pub(super) const RESOURCE: &str = "__klamm_users";
const ENTRIES_MAX: usize = 16;
/// Keeps a list within the 32,767 bytes that Apache Kafka can read. Clients choose salts of about 30 bytes.
const SALT_BYTES_MAX: usize = 1024;
/// Enough to recognize a password, and too few to check or forge a login.
const DIGEST_BYTES: usize = 6;

/// The part of a credential that recognizes its password.
#[derive(Clone, PartialEq, Eq)]
pub struct OldPassword {
    /// The mechanism of the credential.
    pub mechanism: ScramMechanism,
    /// Its number of hash iterations.
    pub iterations: u32,
    /// Its salt.
    pub salt: Vec<u8>,
    digest: Vec<u8>,
}

impl OldPassword {
    /// The password of this credential. Credentials with the same password, salt and iterations give equal values.
    pub fn new(mechanism: ScramMechanism, credential: &ScramCredential) -> OldPassword {
        let digest = credential.stored_key.iter().copied().take(DIGEST_BYTES).collect();
        OldPassword { mechanism, iterations: credential.iterations, salt: credential.salt.clone(), digest }
    }

    /// Whether the settings of this group are the old passwords.
    pub fn is_resource(group: &str) -> bool {
        group == RESOURCE
    }

    fn parse(text: &str) -> Option<OldPassword> {
        let mut parts = text.split(':');
        Some(OldPassword {
            mechanism: ScramMechanism::from_code(parts.next()?.parse().ok()?)?,
            iterations: parts.next()?.parse().ok()?,
            salt: BASE64.decode(parts.next()?).ok()?,
            digest: BASE64.decode(parts.next()?).ok()?,
        })
    }

    fn to_text(&self) -> String {
        let [salt, digest] = [&self.salt, &self.digest].map(|bytes| BASE64.encode(bytes));
        format!("{}:{}:{salt}:{digest}", self.mechanism.code(), self.iterations)
    }
}

impl ClusterImage {
    /// The old passwords of a user, which need not exist.
    pub fn old_passwords(&self, user: &str) -> Vec<OldPassword> {
        let list = self.group_configs.get(RESOURCE).and_then(|users| users.get(user));
        list.into_iter().flat_map(|list| list.split(',')).filter_map(OldPassword::parse).collect()
    }

    /// The record that goes with the replacement or removal of a user's credential. `None` if there is nothing new to note.
    pub fn note_old_password(&self, user: &str, mechanism: ScramMechanism) -> Option<MetadataRecord> {
        let old = OldPassword::new(mechanism, self.scram_users.get(user)?.get(&mechanism)?);
        let mut list = self.old_passwords(user);
        if list.contains(&old) || old.salt.len() > SALT_BYTES_MAX {
            return None;
        }
        list.push(old);
        Some(record(user, list))
    }

    /// The record that notes a user's password in the file of first users. No number of later passwords displaces it.
    pub fn note_first_password(&self, user: &str, password: OldPassword) -> MetadataRecord {
        let mut list = self.old_passwords(user);
        list.insert(0, password);
        record(user, list)
    }
}

fn record(user: &str, mut list: Vec<OldPassword>) -> MetadataRecord {
    if list.len() > ENTRIES_MAX {
        list.remove(1);
    }
    let value = Some(list.iter().map(OldPassword::to_text).collect::<Vec<_>>().join(","));
    ConfigRecord { resource_type: resource_type::GROUP, resource_name: RESOURCE.into(), name: user.into(), value }
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::records::UserScramCredentialRecord;
    use crate::types::{ClusterId, TimestampMs};

    #[test]
    fn the_first_and_the_latest_passwords_stay_within_kafkas_limit_and_survive_a_snapshot() {
        let mechanism = ScramMechanism::Sha512;
        let credential = |number: u8| ScramCredential {
            salt: vec![number; SALT_BYTES_MAX],
            iterations: 16384,
            stored_key: vec![number; 64],
            server_key: vec![number; 64],
        };
        let old = |number| OldPassword::new(mechanism, &credential(number));
        let mut image = ClusterImage::new(ClusterId("c".into()));
        image.apply(TimestampMs(0), &[image.note_first_password("ada", old(200))]).unwrap();
        for number in 0..=100 {
            let mut records = Vec::from_iter(image.note_old_password("ada", mechanism));
            let (name, credential) = ("ada".into(), credential(number));
            records.push(UserScramCredentialRecord { name, mechanism: mechanism.code(), credential }.into());
            image.apply(TimestampMs(0), &records).unwrap();
        }
        assert!(image.group_configs[RESOURCE]["ada"].len() <= i16::MAX as usize);

        let mut restored = ClusterImage::new(image.cluster_id.clone());
        restored.apply(TimestampMs(0), &image.records().map(|(_, record)| record).collect::<Vec<_>>()).unwrap();
        assert!(restored.old_passwords("ada").into_iter().eq([200].into_iter().chain(85..100).map(old)));
        assert!(restored.old_passwords("bob").is_empty());
    }
}
