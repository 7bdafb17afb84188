//! Whether and how the broker enforces ACLs.
//!
//! Source: `StandardAuthorizer.configure`.

use crate::error::Error;
use crate::sources::settings::Settings;

/// Kafka's own authorizers, old and new. They enforce the same ACLs.
const CLASSES: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];

/// How the broker enforces ACLs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorizerConfig {
    /// `super.users`: the users that ACLs do not restrict.
    pub super_users: Vec<String>,
    /// `allow.everyone.if.no.acl.found`: whether every client may use resources without ACLs.
    pub allows_unprotected: bool,
}

impl AuthorizerConfig {
    /// The authorizer in these settings. `None`: ACLs are off.
    ///
    /// # Errors
    /// The class is not one of Kafka's own, or a super user does not have the form User:NAME.
    pub(crate) fn from_settings(settings: &Settings) -> Result<Option<AuthorizerConfig>, Error> {
        let class = settings.string("authorizer.class.name").unwrap_or_default().trim();
        if class.is_empty() {
            return Ok(None);
        }
        if !CLASSES.contains(&class) {
            let reason = format!("Klamm cannot load the Java class {class}: use {}", CLASSES[0]);
            return Err(settings.invalid("authorizer.class.name", reason));
        }
        let mut super_users = Vec::new();
        let given = settings.string("super.users").unwrap_or_default();
        for principal in given.split(';').map(str::trim).filter(|principal| !principal.is_empty()) {
            match principal.split_once(':') {
                Some(("User", name)) if !name.is_empty() => super_users.push(name.to_owned()),
                _ => {
                    let reason = format!(
                        "'{principal}' in super.users does not have the form User:NAME: begin with a capital U, and \
                         separate several users with semicolons"
                    );
                    return Err(settings.invalid("super.users", reason));
                }
            }
        }
        let name = "allow.everyone.if.no.acl.found";
        let allows_unprotected = settings.assigned(name).is_some() && settings.boolean(name);
        Ok(Some(AuthorizerConfig { super_users, allows_unprotected }))
    }
}

#[cfg(test)]
mod tests {
    use crate::sources::import::import_properties;
    use crate::tests::from_overrides;
    use crate::{BrokerConfig, Flags};

    #[test]
    fn kafkas_authorizers_enable_acls() {
        assert_eq!(from_overrides(&[]).unwrap().authorizer, None);
        for class in super::CLASSES {
            let class = format!("authorizer.class.name={class}");
            let config = from_overrides(&[&class, "super.users=User:CN=a,O=b; User:c;"]).unwrap();
            assert!(config.warnings.is_empty(), "{:?}", config.warnings);
            let authorizer = config.authorizer.unwrap();
            assert_eq!(
                (authorizer.super_users, authorizer.allows_unprotected),
                (vec!["CN=a,O=b".into(), "c".into()], false)
            );
        }
        let class = format!("authorizer.class.name={}", super::CLASSES[0]);
        let open = from_overrides(&[&class, "allow.everyone.if.no.acl.found=true"]).unwrap().authorizer.unwrap();
        assert!(open.allows_unprotected && open.super_users.is_empty());
        assert!(from_overrides(&[&class, "super.users=alice"]).unwrap_err().contains("'alice' in super.users"));
    }

    #[test]
    fn acls_without_super_users_or_authorizer_cause_a_warning() {
        let class = format!("authorizer.class.name={}", super::CLASSES[0]);
        let message = |overrides: &[&str]| from_overrides(overrides).unwrap().warnings[0].to_string();
        assert!(message(&[&class]).contains("set super.users"));
        assert!(message(&["super.users=User:a"]).contains("every client may do everything"));
    }

    #[test]
    fn super_users_separated_by_commas_cause_a_warning() {
        let class = format!("authorizer.class.name={}", super::CLASSES[0]);
        let warnings = |users: &str| from_overrides(&[&class, &format!("super.users={users}")]).unwrap().warnings;
        for users in ["User:alice,User:bob", "User:alice,bob", "User:CN=a,O=b,User:CN=c,O=d"] {
            assert!(warnings(users)[0].to_string().contains("separate super users with semicolons"), "{users}");
        }
        assert_eq!(warnings("User:alice;User:CN=a,O=b"), []);
    }

    #[test]
    fn a_super_user_as_openssl_prints_it_causes_a_warning() {
        let class = format!("authorizer.class.name={}", super::CLASSES[0]);
        for user in ["CN=a, OU=b", "CN = a", "/OU=b/CN=a"] {
            let warnings = from_overrides(&[&class, &format!("super.users=User:{user}")]).unwrap().warnings;
            assert!(warnings[0].to_string().contains("RFC2253"), "{user}");
        }
    }

    #[test]
    fn settings_of_the_authorizer_are_imported() {
        let properties = format!("authorizer.class.name={}\nsuper.users=User:a;User:b\n", super::CLASSES[1]);
        let imported = import_properties("server.properties", &properties).unwrap();
        let config = BrokerConfig::parse("klamm.toml", &imported.text, &Flags::default()).unwrap();
        assert_eq!(config.authorizer.unwrap().super_users, ["a", "b"], "{}", imported.text);
    }
}
