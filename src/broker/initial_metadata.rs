//! The options of `klamm format` for the first metadata of a cluster: levels of features and SCRAM users.
//!
//! Invariant: no message and no file contains a password.
//!
//! Source: `StorageTool`, `ScramParser`, `MetadataVersion`.

use crate::config::BrokerConfig;
use crate::kraft::controller::{InitialMetadata, InitialUser};
use crate::metadata::{
    CLUSTER_FEATURES, METADATA_VERSION, METADATA_VERSION_4_3, METADATA_VERSION_4_4, METADATA_VERSION_MIN,
    SHARE_VERSION, STREAMS_VERSION, ScramMechanism,
};
use crate::security::sasl::scram::{self, ITERATIONS_MAX, ITERATIONS_MIN};
use crate::storage::{self, DataDirectory};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::collections::BTreeMap;

/// The level of `metadata.version` from which a new cluster of Kafka has share groups.
const METADATA_VERSION_WITH_SHARE_GROUPS: i16 = 28;

/// The choices of `klamm format`.
#[derive(Debug, Default)]
pub struct Choices {
    initial: InitialMetadata,
    /// Where the result differs from what was asked for.
    pub notes: Vec<String>,
}

/// An option that cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidChoice {
    #[error("--release-version: '{0}' is not a release of Apache Kafka, such as 4.2 or 4.2-IV1")]
    Release(String),
    #[error("--feature: write '{0}' as NAME=LEVEL")]
    Feature(String),
    #[error("--feature: Klamm does not support {name} at level {level}")]
    Level { name: String, level: i16 },
    #[error("--add-scram: {0}")]
    Scram(&'static str),
}

impl Choices {
    /// Parses the values of `--release-version`, `--feature` and `--add-scram`.
    pub fn parse(release: Option<&str>, features: &[String], users: &[String]) -> Result<Choices, InvalidChoice> {
        let mut choices = Choices::default();
        if let Some(release) = release {
            let level = release_level(release).ok_or_else(|| InvalidChoice::Release(release.into()))?;
            choices.set_metadata_version(level, release);
        }
        for text in features {
            choices.set_feature(text)?;
        }
        let levels = &mut choices.initial.features;
        if let Some(level) = levels.get(METADATA_VERSION).copied().filter(|level| *level <= METADATA_VERSION_4_3) {
            levels.entry(SHARE_VERSION.into()).or_insert(i16::from(level >= METADATA_VERSION_WITH_SHARE_GROUPS));
            // Streams groups came one level later.
            levels.entry(STREAMS_VERSION.into()).or_insert(i16::from(level > METADATA_VERSION_WITH_SHARE_GROUPS));
        }
        choices.initial.users = users.iter().map(|text| user(text)).collect::<Result<_, _>>()?;
        Ok(choices)
    }

    /// Whether no option was given.
    pub fn is_empty(&self) -> bool {
        self.initial == InitialMetadata::default()
    }

    /// Stores the choices for the first start.
    pub fn save(&self, directory: &DataDirectory) -> Result<(), storage::Error> {
        directory.save_initial_metadata(&self.initial)
    }

    fn set_metadata_version(&mut self, wanted: i16, given: &str) {
        let level = wanted.clamp(METADATA_VERSION_MIN, METADATA_VERSION_4_4);
        if level != wanted {
            self.notes.push(format!(
                "{given} is not among the supported releases, 4.1 to 4.4: using the nearest one, {METADATA_VERSION}={level}"
            ));
        }
        self.initial.features.insert(METADATA_VERSION.into(), level);
    }

    fn set_feature(&mut self, text: &str) -> Result<(), InvalidChoice> {
        let parsed = text.split_once('=').and_then(|(name, level)| Some((name.trim(), level.trim().parse().ok()?)));
        let (name, level): (&str, i16) = parsed.ok_or_else(|| InvalidChoice::Feature(text.into()))?;
        match CLUSTER_FEATURES.iter().find(|feature| feature.name == name) {
            Some(_) if name == METADATA_VERSION => self.set_metadata_version(level, text),
            Some(feature) if feature.levels.contains(&level) => drop(self.initial.features.insert(name.into(), level)),
            Some(_) | None => return Err(InvalidChoice::Level { name: name.into(), level }),
        }
        Ok(())
    }
}

/// What the metadata begins with if this node founds the cluster.
pub(super) fn read(config: &BrokerConfig, directory: &DataDirectory) -> Result<InitialMetadata, storage::Error> {
    let min_insync_replicas = Some(config.initial_min_insync_replicas() as usize);
    Ok(InitialMetadata { min_insync_replicas, ..directory.initial_metadata()?.unwrap_or_default() })
}

/// The `metadata.version` of a release, such as `4.2`, `4.2.0` or `4.2-IV1`. Those of unsupported releases are only outside of the range.
fn release_level(release: &str) -> Option<i16> {
    let (numbers, step) = match release.split_once("-IV") {
        Some((numbers, step)) => (numbers, Some(step.parse::<u8>().ok()?)),
        None => (release, None),
    };
    let numbers: Vec<u8> = numbers.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    Some(match (*numbers.first()?, *numbers.get(1)?, step) {
        (..4, ..) | (4, 0, _) | (4, 1, Some(0)) => METADATA_VERSION_MIN - 1,
        (4, 1, _) => METADATA_VERSION_MIN,
        (4, 2, Some(0)) => METADATA_VERSION_WITH_SHARE_GROUPS,
        (4, 2, _) => METADATA_VERSION_WITH_SHARE_GROUPS + 1,
        (4, 3, _) => METADATA_VERSION_4_3,
        (4, 4, Some(step @ 0..2)) => METADATA_VERSION_4_3 + 1 + i16::from(step),
        (4, 4, _) => METADATA_VERSION_4_4,
        (4.., ..) => METADATA_VERSION_4_4 + 1,
    })
}

/// Parses `MECHANISM=[name=NAME,password=PASSWORD]`, which may also have `iterations`, `salt` and `saltedpassword`.
fn user(text: &str) -> Result<InitialUser, InvalidChoice> {
    let invalid = InvalidChoice::Scram;
    let form = || invalid("write SCRAM-SHA-256=[name=NAME,password=PASSWORD], or the same with SCRAM-SHA-512");
    let (mechanism, list) = text.trim().strip_suffix(']').and_then(|text| text.split_once("=[")).ok_or_else(form)?;
    let mechanism = match mechanism {
        "SCRAM-SHA-256" => ScramMechanism::Sha256,
        "SCRAM-SHA-512" => ScramMechanism::Sha512,
        _ => return Err(form()),
    };
    let mut values = BTreeMap::new();
    for item in list.split(',') {
        let (key, value) = item.split_once('=').ok_or_else(form)?;
        let unquoted = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        values.insert(key.trim(), unquoted.unwrap_or(value));
    }
    let name = values.remove("name").filter(|name| (1..=i16::MAX as usize).contains(&name.len())).ok_or_else(form)?;
    let iterations = values.remove("iterations").map_or(Some(ITERATIONS_MIN), |text| text.parse().ok());
    let iterations = iterations.filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count));
    let iterations = iterations.ok_or(invalid("iterations must be between 4096 and 16384"))?;
    let mut bytes = |key: &str| {
        let decoded = values.remove(key).map(|text| STANDARD.decode(text)).transpose();
        decoded.map_err(|_| invalid("write salt and saltedpassword in base64"))
    };
    let credential = match (bytes("salt")?, bytes("saltedpassword")?, values.remove("password")) {
        (Some(salt), ..) if !(1..=i16::MAX as usize).contains(&salt.len()) => {
            return Err(invalid("the salt must have between 1 and 32767 bytes"));
        }
        (.., Some("")) => return Err(invalid("the password is empty")),
        (Some(salt), Some(salted), None) => {
            let credential = scram::credential(mechanism, salt, iterations, &salted);
            if salted.len() != credential.stored_key.len() {
                return Err(invalid("saltedpassword must have 32 bytes for SCRAM-SHA-256, and 64 for SCRAM-SHA-512"));
            }
            credential
        }
        (salt, None, Some(password)) => {
            scram::derive(mechanism, salt.unwrap_or_else(scram::new_salt), iterations, password)
        }
        _ => return Err(invalid("set either password, or salt and saltedpassword")),
    };
    if !values.is_empty() {
        return Err(invalid("the only keys are name, password, iterations, salt and saltedpassword"));
    }
    Ok(InitialUser { name: name.into(), mechanism: mechanism.code(), credential })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels(release: Option<&str>, features: &[&str]) -> Result<(String, usize), InvalidChoice> {
        let features: Vec<String> = features.iter().map(ToString::to_string).collect();
        let Choices { initial, notes } = Choices::parse(release, &features, &[])?;
        let levels: Vec<String> = initial.features.iter().map(|(name, level)| format!("{name}={level}")).collect();
        Ok((levels.join(" "), notes.len()))
    }

    #[test]
    fn releases_and_features_become_supported_levels() {
        for (release, features, expected, notes) in [
            (Some("4.2.0"), &[][..], "metadata.version=29 share.version=1 streams.version=1", 0),
            (Some("4.2-IV0"), &[], "metadata.version=28 share.version=1 streams.version=0", 0),
            (Some("4.1"), &[], "metadata.version=27 share.version=0 streams.version=0", 0),
            (Some("3.9-IV0"), &["share.version=1"], "metadata.version=27 share.version=1 streams.version=0", 1),
            (Some("4.3"), &["streams.version=0"], "metadata.version=30 share.version=1 streams.version=0", 0),
            (Some("4.4-IV1"), &[], "metadata.version=32", 0),
            (Some("5.0"), &[], "metadata.version=33", 1),
            (
                None,
                &["metadata.version=30", "transaction.version=1"],
                "metadata.version=30 share.version=1 streams.version=1 transaction.version=1",
                0,
            ),
        ] {
            assert_eq!(levels(release, features), Ok((expected.into(), notes)), "{release:?} {features:?}");
        }
        assert!(matches!(levels(Some("4"), &[]), Err(InvalidChoice::Release(_))));
        assert!(matches!(levels(None, &["group.version"]), Err(InvalidChoice::Feature(_))));
        for unsupported in ["streams.version=2", "group.version=2", "grop.version=0"] {
            assert!(matches!(levels(None, &[unsupported]), Err(InvalidChoice::Level { .. })), "{unsupported}");
        }
    }

    /// The salted password is PBKDF2 with HMAC-SHA-256 of the example in RFC 7677.
    #[test]
    fn a_password_and_its_salted_form_give_the_same_credential() {
        let start = "SCRAM-SHA-256=[name=user,iterations=4096,salt=\"W22ZaJ0SNY7soEsUEjb6gQ==\"";
        let clear = user(&format!("{start},password=pencil]")).unwrap();
        let salted =
            user(&format!("{start},saltedpassword=\"xKSVEDI6tPlSysH6mUQZOeeOp01r6B3fcJbodRPcYV0=\"]")).unwrap();
        assert_eq!(clear, salted);
        assert_eq!((clear.name.as_str(), clear.mechanism), ("user", 1));
    }

    #[test]
    fn errors_about_users_do_not_quote_the_password() {
        for text in [
            "SCRAM-SHA-1=[name=a,password=sesame]",
            "SCRAM-SHA-256=[password=sesame]",
            "SCRAM-SHA-256=[name=a,pasword=sesame]",
            "SCRAM-SHA-256=[name=a,password=open,sesame=1]",
            "SCRAM-SHA-512=[name=a,password=sesame,iterations=1]",
            "SCRAM-SHA-512=[name=a,saltedpassword=sesame]",
        ] {
            assert!(!user(text).unwrap_err().to_string().contains("sesame"), "{text}");
        }
    }
}
