//! The settings of the listener that takes records over HTTP.

use super::listeners::listener::HostPort;
use super::listeners::password::Password;
use crate::sources::references::Providers;
use crate::tables::names::unknown_name;
use crate::types::TopicName;

const WEBHOOK_KEYS: [&str; 4] = ["topic", "user", "secret", "scheme"];

/// The section `[ingest]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IngestConfig {
    /// The address to listen on. `None`: disabled.
    pub listen: Option<HostPort>,
    /// Whether senders without a login are `User:ANONYMOUS`, on any address.
    pub is_open: bool,
    pub webhooks: Vec<Webhook>,
}

/// A section `[ingest.webhook.NAME]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Webhook {
    /// The last part of its path.
    pub name: String,
    pub topic: String,
    /// The user whose ACLs and quotas apply. It needs no password.
    pub user: String,
    pub secret: Password,
    pub scheme: SignatureScheme,
}

/// How a sender signs its requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignatureScheme {
    GitHub,
    Stripe,
}

impl Webhook {
    /// Checks the name of a key, and resolves the references in its value.
    pub(crate) fn read_key(key: &str, value: Option<&str>) -> Result<String, String> {
        if !WEBHOOK_KEYS.contains(&key) {
            return Err(unknown_name("key of a webhook", key, WEBHOOK_KEYS.into_iter()));
        }
        // A secret in a file usually ends with a line break.
        Ok(Providers::default().resolve(value.ok_or("write a text in quotes")?)?.trim_end_matches(['\r', '\n']).into())
    }

    /// `keys` have passed [`read_key`](Webhook::read_key).
    pub(crate) fn new(name: &str, keys: &[(&str, String)]) -> Result<Webhook, String> {
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
            return Err("the name of a webhook has only letters, digits, hyphens and underscores".into());
        }
        let [topic, user, secret, scheme] = WEBHOOK_KEYS.map(|wanted| {
            let found = keys.iter().find(|(key, value)| *key == wanted && !value.is_empty());
            let missing = || format!("{wanted} is missing or empty: a webhook needs topic, user, secret and scheme");
            found.map(|(_, value)| value.clone()).ok_or_else(missing)
        });
        let scheme = match scheme?.to_lowercase().as_str() {
            "github" => SignatureScheme::GitHub,
            "stripe" => SignatureScheme::Stripe,
            _ => return Err("write scheme = \"github\" or scheme = \"stripe\"".into()),
        };
        let topic = TopicName::new(&topic?).map_err(|error| error.to_string())?.to_string();
        let user = user?;
        let user = user.strip_prefix("User:").unwrap_or(&user).to_owned();
        Ok(Webhook { name: name.into(), topic, user, secret: Password(secret?), scheme })
    }
}

#[cfg(test)]
mod tests {
    use crate::{BrokerConfig, Flags};

    #[test]
    fn a_webhook_needs_all_its_keys_and_a_listener_and_hides_its_secret() {
        let valid = "[ingest]\nlisten = ':8082'\n[ingest.webhook.ci]\ntopic = 't'\nuser = 'u'\nsecret = 'hunter2'\nscheme = 'GitHub'";
        let parse = |text: &str| BrokerConfig::parse("klamm.toml", text, &Flags::default());
        let ingest = parse(valid).unwrap().admin.ingest;
        assert!(ingest.webhooks[0].secret.0 == "hunter2" && !format!("{ingest:?}").contains("hunter2"));
        for (old, new, hint) in [
            ("'hunter2'", "''", "secret is missing or empty"),
            ("secret", "secrets", "secret"),
            ("GitHub", "gitlab", "\"stripe\""),
            ("webhook.ci", "webhook", "[ingest.webhook.NAME]"),
            ("listen = ':8082'", "", "set listen"),
        ] {
            let error = parse(&valid.replace(old, new)).unwrap_err().to_string();
            assert!(error.contains(hint) && !error.contains("hunter2"), "{error}");
        }
    }
}
