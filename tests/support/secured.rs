//! A broker with authentication, and the credentials for its clients.

use super::broker::{Broker, LOCAL_CONSOLE};
use super::certificates::Authority;
use super::cluster::three_nodes;
use super::programs::shell::Shell;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// For [`Secured::start`] without additional settings.
pub const NOTHING_MORE: &str = "";

/// A broker with the listeners SASL_SSL, SASL_PLAINTEXT, PLAINTEXT and SSL; SSL requires client certificates.
///
/// Beside its data are `authority.pem`, `broker.pem`, `client.pem`, `foreign.pem`, `expired.pem`, `token` and `other-tenant`. The user
/// `alice` with the password `alice-secret` authenticates with SCRAM, `carol` with `carol-secret` with PLAIN, and the
/// tokens belong to `dora`.
pub struct Secured {
    pub broker: Broker,
    pub authority: Authority,
    pub issuer: Issuer,
}

/// Signs OAuth tokens, as the issuer `ours`.
pub struct Issuer(EncodingKey, &'static str);

impl Issuer {
    pub fn new() -> Issuer {
        let pair = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).expect("a key can be made");
        let der = pair.to_pkcs8v1().expect("a key can be written");
        Issuer(EncodingKey::from_ec_der(der.as_ref()), "ours")
    }

    /// Another issuer with the same key.
    fn other_tenant(&self) -> Issuer {
        Issuer(self.0.clone(), "theirs")
    }

    /// The key set for the broker, as JSON.
    pub fn keys(&self) -> String {
        let mut key = Jwk::from_encoding_key(&self.0, Algorithm::ES256).expect("the key is an ES256 key");
        key.common.key_id = Some("test".into());
        serde_json::to_string(&JwkSet { keys: vec![key] }).expect("a key set can be serialized")
    }

    /// A token that is valid for this number of seconds.
    pub fn token(&self, user: &str, audience: &str, seconds: i64) -> String {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is later than 1970").as_secs() as i64;
        let claims = serde_json::json!({ "iss": self.1, "sub": user, "aud": audience, "iat": now, "exp": now + seconds, "scope": "kafka" });
        let header = Header { kid: Some("test".into()), ..Header::new(Algorithm::ES256) };
        encode(&header, &claims, &self.0).expect("the token can be signed")
    }
}

impl Secured {
    /// Starts a broker with additional lines in the section `[kafka]`.
    pub fn start(more: &str) -> Secured {
        Secured::listening(&["SASL_SSL", "SASL_PLAINTEXT", "PLAINTEXT", "SSL"], LOCAL_CONSOLE, more)
    }

    /// The same with only some of the listeners, and the console on this address.
    pub fn listening(listeners: &[&str], console: &str, more: &str) -> Secured {
        let directory = tempfile::tempdir().expect("a temporary directory can be made");
        let path = directory.path();
        let (authority, foreign, issuer) = (Authority::new("authority"), Authority::new("stranger"), Issuer::new());
        let write = |name: &str, text: &str| std::fs::write(path.join(name), text).expect("the file can be written");
        write("authority.pem", &authority.pem());
        authority.sign_broker(&path.join("broker.pem"), 90);
        authority.sign_client(&path.join("client.pem"), "duke", 90);
        authority.sign_client(&path.join("expired.pem"), "duke", 0);
        foreign.sign_client(&path.join("foreign.pem"), "duke", 90);
        write("users", "# the first ones\nalice:alice-secret\n");
        write("keys.json", &issuer.keys());
        write("token", &issuer.token("dora", "kafka", 3600));
        write("other-tenant", &issuer.other_tenant().token("dora", "kafka", 3600));
        // A node that is only a broker cannot create users, so three nodes have no `alice`.
        let first_users = if three_nodes::is_requested() {
            String::new()
        } else {
            format!("first_users = \"{}/users\"", path.display())
        };
        let text = format!(
            r#"
            [security]
            {first_users}
            [kafka]
            num.partitions = 4
            group.initial.rebalance.delay.ms = 0
            connection.failed.authentication.delay.ms = 10
            ssl.keystore.type = "PEM"
            ssl.keystore.location = "{path}/broker.pem"
            ssl.truststore.type = "PEM"
            ssl.truststore.location = "{path}/authority.pem"
            ssl.principal.mapping.rules = "RULE:^CN=(.*?),OU=Services,.*$/$1/U,DEFAULT"
            listener.name.ssl.ssl.client.auth = "required"
            sasl.enabled.mechanisms = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"
            "listener.name.sasl_ssl.plain.sasl.jaas.config" = 'a.PlainLoginModule required user_carol="carol-secret";'
            "listener.name.sasl_plaintext.plain.sasl.jaas.config" = 'a.PlainLoginModule required user_carol="carol-secret";'
            sasl.oauthbearer.jwks.endpoint.url = "file://{path}/keys.json"
            sasl.oauthbearer.expected.audience = "kafka"
            sasl.oauthbearer.expected.issuer = "ours"
            {more}
            "#,
            path = path.display(),
        );
        Secured { broker: Broker::start_with_console_at(console, directory, listeners, &text), authority, issuer }
    }

    /// A shell whose commands log in as `alice`.
    pub fn shell_of_alice(&self) -> Shell {
        self.shell_of_alice_at("SASL_PLAINTEXT")
    }

    /// The same for this listener. Without SASL, the commands are anonymous.
    pub fn shell_of_alice_at(&self, listener: &str) -> Shell {
        let shell = Shell::new(&self.broker.address_of(listener));
        let mut profile = format!("klamm profile set default security.protocol={listener}");
        if listener.starts_with("SASL") {
            profile += " sasl.mechanism=SCRAM-SHA-512 sasl.username=alice sasl.password=alice-secret";
        }
        if listener.ends_with("SSL") {
            profile += &format!(" ssl.ca.location={}", self.file("authority.pem").display());
        }
        shell.output(&profile);
        shell
    }

    /// The path of a file beside the data.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder().join(name)
    }

    pub fn folder(&self) -> &Path {
        self.broker.directory()
    }
}
