//! Finds and removes secrets in settings, for `klamm debug` and `klamm profile show`.
//!
//! Invariant: when in doubt, a value is hidden.

use regex::Regex;
use std::sync::LazyLock;

pub(super) const HIDDEN: &str = "(hidden)";

/// Parts of the names of settings that can contain a secret.
const SECRET_WORDS: [&str; 9] =
    ["pass", "secret", "token", "jaas", "credential", "user.info", "user_info", "private", "users"];
/// Shorter texts are too common to be replaced wherever they appear.
const SEARCHED_BYTES_MIN: usize = 4;

static CREDENTIALS_IN_URL: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"://([^\s"]+)@"#).expect("the expression is valid"));
/// An assignment in a login module or a log line, an HTTP credential, or a private key.
static SECRET_IN_TEXT: LazyLock<Regex> = LazyLock::new(|| {
    let assignment = r#"((?:password|secret|token|user_\w+)\s*=\s*)(?:"[^"\n]*"|'[^'\n]*'|[^\s"']+)"#;
    let key = r"-----BEGIN[A-Z ]*PRIVATE KEY-----[\s\S]*?(?:-----END[A-Z ]*PRIVATE KEY-----|\z)";
    Regex::new(&format!(r"(?i){assignment}|(authorization: \w+ )\S+|{key}")).expect("the expression is valid")
});

/// Whether the value of this setting can be a secret.
pub(super) fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_file = name.ends_with(".location") || name.ends_with(".file");
    !is_file && name != "super.users" && (SECRET_WORDS.iter().any(|word| name.contains(word)) || name.ends_with("key"))
}

/// The text without the `USER:PASSWORD@` of its URLs.
pub(super) fn without_credentials(text: &str) -> String {
    CREDENTIALS_IN_URL.replace_all(text, format!("://{HIDDEN}@")).into_owned()
}

/// The secrets that were found in settings. They are removed from all other texts, too.
#[derive(Default)]
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    /// The value of a setting, or a placeholder if it is a secret.
    pub(super) fn hide(&mut self, name: &str, value: &str) -> String {
        self.0.extend(CREDENTIALS_IN_URL.captures_iter(value).map(|found| found[1].to_owned()));
        if value.is_empty() || !is_secret(name) {
            return value.to_owned();
        }
        // Also the parts of `USER:PASSWORD` and of a login module.
        self.0.extend(value.split('"').skip(1).step_by(2).map(str::to_owned));
        self.0.extend(value.split_once(':').map(|(_, password)| password.to_owned()));
        if !name.ends_with(".ms") && !name.ends_with(".enable") {
            self.0.push(value.to_owned());
        }
        HIDDEN.to_owned()
    }

    /// The text without the known secrets, and without anything that looks like one.
    pub(super) fn remove_from(&self, text: &str) -> String {
        let mut text = without_credentials(&SECRET_IN_TEXT.replace_all(text, format!("${{1}}${{2}}{HIDDEN}")));
        let mut known: Vec<&String> = self.0.iter().filter(|secret| secret.len() >= SEARCHED_BYTES_MIN).collect();
        known.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        for secret in known {
            text = text.replace(secret, HIDDEN);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_found_by_name_by_value_and_by_shape() {
        for name in
            ["admin.password", "SSL.Keystore.Key", "listener.name.a.plain.sasl.jaas.config", "basic.auth.user.info"]
        {
            assert!(is_secret(name), "{name}");
        }
        assert!(!is_secret("ssl.keystore.location") && !is_secret("sasl.username") && !is_secret("log.dirs"));
        let mut secrets = Secrets::default();
        assert_eq!(secrets.hide("sasl.jaas.config", r#"M required user_ada="sesame";"#), HIDDEN);
        let text = "a sesame b password='x y' https://u:p/,@w@host Authorization: Basic eA==\n\
                    -----BEGIN PRIVATE KEY-----\nMII\n-----END PRIVATE KEY----- c";
        let expected = "a (hidden) b password=(hidden) https://(hidden)@host Authorization: Basic (hidden)\n(hidden) c";
        assert_eq!(secrets.remove_from(text), expected);
    }
}
