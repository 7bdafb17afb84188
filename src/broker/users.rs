//! Initial users of a broker. Without one, nobody could log in to create others.
//!
//! Invariants:
//! * existing SCRAM users keep their password, whatever the file contains;
//! * a deleted user is not created with a password that it had, or that the file had for it while it existed;
//! * no message contains a password.

use super::Error;
use crate::config::{BrokerConfig, ClientAuth, Listener, Password, Providers, SaslMechanism, read_text};
use crate::kraft::controller::{self, Controller};
use crate::metadata::{ClusterImage, OldPassword, ScramMechanism};
use crate::runtime::logging::{debug, info, warn};
use crate::runtime::{on_blocking_pool, spawn};
use crate::security::sasl::scram::{derive, derive_credential, is_password};
use crate::security::{ListenerSecurity, Principal, unmatched_acls};
use crate::server::api::NodeContext;
use std::sync::{Arc, Weak};

/// Reads the file of initial users, if one is configured. It has a line `NAME:PASSWORD` for each user. Surrounding whitespace is ignored;
/// lines that begin with `#` are comments.
pub(super) fn read(config: &BrokerConfig) -> Result<Vec<(String, Password)>, Error> {
    let Some(path) = &config.first_users else { return Ok(Vec::new()) };
    let text = read_text(path).map_err(|error| Error::Users(error.to_string()))?;
    parse(&text).map_err(|(line, reason)| Error::Users(format!("{}:{line}: {reason}", path.display())))
}

/// Parses the users, or returns the line number and description of the first error.
fn parse(text: &str) -> Result<Vec<(String, Password)>, (usize, String)> {
    let lines = text.lines().map(str::trim).enumerate();
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let user = |(index, line): (usize, &str)| {
        let (name, password) = line.split_once(':').or_else(|| line.split_once('=')).unwrap_or_default();
        if name.trim().is_empty() || password.trim().is_empty() {
            return Err((index + 1, "enter NAME:PASSWORD on one line".into()));
        }
        // Responses could not name a longer one.
        if name.trim().len() > i16::MAX as usize {
            return Err((index + 1, format!("use a name of at most {} bytes", i16::MAX)));
        }
        let password = Providers::default().resolve(password.trim()).map_err(|reason| (index + 1, reason))?;
        Ok((name.trim().to_owned(), Password(password)))
    };
    lines.map(user).collect()
}

/// Creates SCRAM credentials for the users that do not exist, and were not deleted.
pub(super) async fn create(controller: &Arc<Controller>, users: Vec<(String, Password)>) -> Result<(), Error> {
    let image = controller.image();
    create_missing(Ok(controller), &image, &users).await?;
    if !users.is_empty() {
        // Each comparison hashes a password thousands of times. Do this in the background, to avoid delaying the startup.
        spawn(note_ignored_passwords(Arc::downgrade(controller), image, users));
    }
    Ok(())
}

/// As [`create`], on a running broker. One that forwards changes to its controllers only accepts users that exist.
pub(super) async fn create_on_broker(context: &NodeContext, users: Vec<(String, Password)>) -> Result<(), Error> {
    let image = context.image();
    for (user, _) in with_other_passwords(&image, &users) {
        warn_of_ignored_password(&user);
    }
    create_missing(context.controller(), &image, &users).await
}

async fn create_missing(
    controller: Result<&Controller, controller::Error>,
    image: &ClusterImage,
    users: &[(String, Password)],
) -> Result<(), Error> {
    for (user, password) in users.iter().filter(|(user, _)| !image.scram_users.contains_key(user)) {
        if image.old_passwords(user).iter().any(|old| is_same(old, password)) {
            warn!(
                user,
                "ignoring a deleted user in [security] first_users. Remove the line, or give it a new password to create \
                 the user again"
            );
            continue;
        }
        let credentials = ScramMechanism::ALL.map(|mechanism| (mechanism, derive_credential(mechanism, &password.0)));
        let [(mechanism, credential), _] = &credentials;
        controller.clone()?.record_first_user(user, &OldPassword::new(*mechanism, credential), &credentials).await?;
        info!(user, "created user from [security] first_users");
    }
    Ok(())
}

/// Notes the passwords that existing users do not have. Otherwise, the unchanged file would bring such a user back after its deletion.
async fn note_ignored_passwords(
    controller: Weak<Controller>,
    image: Arc<ClusterImage>,
    users: Vec<(String, Password)>,
) {
    let ignored = on_blocking_pool(move || {
        let with_note = |(user, password): (String, Password)| {
            let is_noted = image.old_passwords(&user).first().is_some_and(|old| is_same(old, &password));
            let mechanism = ScramMechanism::Sha256;
            (user, (!is_noted).then(|| OldPassword::new(mechanism, &derive_credential(mechanism, &password.0))))
        };
        with_other_passwords(&image, &users).into_iter().map(with_note).collect::<Vec<_>>()
    });
    for (user, note) in ignored.await {
        if let (Some(controller), Some(note)) = (controller.upgrade(), note)
            && let Err(error) = controller.record_first_user(&user, &note, &[]).await
        {
            debug!(user, %error, "could not note a password of first_users; the next active controller does it");
        }
        warn_of_ignored_password(&user);
    }
}

fn warn_of_ignored_password(user: &str) {
    warn!(
        user,
        "ignoring the password in [security] first_users: the user already has another one. Change it with \
         klamm user set {user}, or remove the line"
    );
}

fn is_same(old: &OldPassword, password: &Password) -> bool {
    *old == OldPassword::new(old.mechanism, &derive(old.mechanism, old.salt.clone(), old.iterations, &password.0))
}

/// The existing users whose current password differs from the one in the list.
fn with_other_passwords(image: &ClusterImage, users: &[(String, Password)]) -> Vec<(String, Password)> {
    let existing = users.iter().filter(|(name, _)| image.scram_users.contains_key(name));
    existing.filter(|(name, password)| !is_password(image, name, &password.0)).cloned().collect()
}

/// Warns about listeners on which nobody can log in.
pub(super) fn warn_if_no_users(listener_security: &[Arc<ListenerSecurity>], image: &ClusterImage) {
    let is_scram =
        |mechanism: &SaslMechanism| matches!(mechanism, SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512);
    for security in listener_security.iter().filter(|_| image.scram_users.is_empty()) {
        if security.sasl.as_ref().is_some_and(|sasl| sasl.config.mechanisms.keys().all(is_scram)) {
            warn!(
                listener = security.name,
                "nobody can log in, because there are no users. Create them with klamm user set through another listener. On a single \
                 broker or the controllers, you can also list them in the file [security] first_users, as NAME:PASSWORD"
            );
        }
    }
}

/// Warns about settings and ACLs that match no client, and therefore lock out the clients for which they are intended.
pub(super) fn warn_if_unmatched(config: &BrokerConfig, image: &ClusterImage) {
    for name in unknown_super_users(config, image) {
        warn!(
            "super.users: nobody can log in as User:{name}. Create the user with klamm user set {name}, or correct the name, which \
             is case-sensitive"
        );
    }
    for name in config.admin.users.iter().filter(|name| !image.scram_users.contains_key(*name)) {
        warn!(
            "[admin] users: {name} cannot log in to the console. Enter the name of an existing user, without User: in front"
        );
    }
    if config.admin.applies_acls && config.authorizer.is_none() {
        warn!(
            "[admin] acls: every user has all permissions in the console, because no authorizer is set. Set authorizer.class.name"
        );
    }
    if config.authorizer.is_some() {
        let unmatched = unmatched_acls(image.acls.iter().map(|acl| &**acl));
        unmatched.iter().take(ACL_WARNINGS_MAX).for_each(|reason| warn!("{reason}"));
        if let Some(more) = unmatched.len().checked_sub(ACL_WARNINGS_MAX + 1) {
            warn!("{} more kinds of ACLs match no client; list all ACLs with klamm acl list", more + 1);
        }
    }
}

const ACL_WARNINGS_MAX: usize = 10;

/// The super users as which no client of a single broker can authenticate. In a cluster, they may be users of other brokers.
fn unknown_super_users<'a>(config: &'a BrokerConfig, image: &ClusterImage) -> Vec<&'a str> {
    let Some(authorizer) = config.authorizer.as_ref().filter(|_| !config.allows_other_nodes()) else {
        return Vec::new();
    };
    let can_be = |name: &str, listener: &Listener| match &listener.sasl {
        Some(sasl) => sasl.mechanisms.keys().any(|mechanism| match mechanism {
            // The names in tokens are unknown.
            SaslMechanism::OAuthBearer => true,
            SaslMechanism::Plain => sasl.plain_users.contains_key(name),
            SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512 => image.scram_users.contains_key(name),
        }),
        // So are the names in certificates.
        None if listener.tls.as_ref().is_some_and(|tls| tls.client_auth != ClientAuth::None) => true,
        None => name == Principal::anonymous().name(),
    };
    let names = authorizer.super_users.iter().map(String::as_str);
    // For names with a comma, the configuration already has a warning of its own.
    names
        .filter(|name| !name.contains(',') && !config.listeners.iter().any(|listener| can_be(name, listener)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Flags;
    use crate::types::ClusterId;

    #[test]
    fn super_users_who_cannot_log_in_are_found() {
        let unknown = |overrides: &[&str]| {
            let common = ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"];
            let overrides = common.iter().chain(overrides).map(|text| text.to_string()).collect();
            let config = BrokerConfig::parse("", "", &Flags { overrides, ..Flags::default() }).unwrap();
            let mut image = ClusterImage::new(ClusterId("c".into()));
            image.scram_users = std::sync::Arc::new([("carol".to_owned(), [].into())].into());
            unknown_super_users(&config, &image).join(" ")
        };
        let plain = "listener.name.sasl_plaintext.plain.sasl.jaas.config=a.PlainLoginModule required user_alice=a;";
        let listener = "listeners=SASL_PLAINTEXT://127.0.0.1:1";
        let users = "super.users=User:Alice;User:alice;User:carol;User:ANONYMOUS";
        assert_eq!(unknown(&[users]), "Alice alice carol", "everybody is anonymous");
        assert_eq!(unknown(&[users, listener, "sasl.enabled.mechanisms=PLAIN", plain]), "Alice carol ANONYMOUS");
        assert_eq!(
            unknown(&[users, listener, "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", plain]),
            "Alice ANONYMOUS"
        );
        let certificates = ["listeners=SSL://127.0.0.1:1", "ssl.keystore.location=/a", "ssl.truststore.location=/a"];
        assert_eq!(unknown(&[&certificates[..], &[users, "ssl.client.auth=required"]].concat()), "");
    }

    #[test]
    fn common_formats_of_the_users_file_are_accepted() {
        let text = "# made by hand\r\n\r\nalice:alice-secret \r\n  bob : b:o=b \t\n carol=carol-secret\n  # x:y\ndave:d\\ave\n\
                    erin:${env:PATH}";
        let users: Vec<_> = parse(text).unwrap().into_iter().map(|(name, password)| (name, password.0)).collect();
        let path = std::env::var("PATH").unwrap();
        let expected = [
            ("alice", "alice-secret"),
            ("bob", "b:o=b"),
            ("carol", "carol-secret"),
            ("dave", "d\\ave"),
            ("erin", path.as_str()),
        ];
        assert_eq!(users, expected.map(|(name, password)| (name.to_owned(), password.to_owned())));
        for text in ["a:b\nsesame", "a:b\nsesame:", "a:b\n:sesame", "a:b\nsesame:${env:KLAMM_NO_SUCH_VARIABLE}"] {
            let (line, reason) = parse(text).unwrap_err();
            assert!(line == 2 && !reason.contains("sesame"), "{line}: {reason}");
        }
        assert!(parse(&format!("{}:b", "a".repeat(32_767))).is_ok());
        assert!(parse(&format!("{}:b", "a".repeat(32_768))).is_err_and(|(_, reason)| reason.contains("32767 bytes")));
    }

    #[test]
    fn a_byte_order_mark_is_not_part_of_the_first_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("users");
        std::fs::write(&path, "\u{feff}alice:alice-secret").unwrap();
        let text = format!("[security]\nfirst_users = {path:?}");
        let config = BrokerConfig::parse("", &text, &Flags::default()).unwrap();
        assert_eq!(read(&config).unwrap()[0].0, "alice");
    }

    #[test]
    fn a_password_that_only_changed_in_the_file_is_detected() {
        let mut image = ClusterImage::new(ClusterId("c".into()));
        let credential = derive_credential(ScramMechanism::Sha256, "old");
        let users = [("alice".to_owned(), [(ScramMechanism::Sha256, credential)].into())];
        image.scram_users = std::sync::Arc::new(users.into());
        let given = |password: &str| [("alice".to_owned(), Password(password.into()))];
        assert_eq!(with_other_passwords(&image, &given("new")), given("new"));
        assert!(with_other_passwords(&image, &given("old")).is_empty());
    }
}
