//! Finds and removes secrets in settings, for `klamm debug` and `klamm profile show`.
//!
//! Invariants:
//! * when in doubt, a value is hidden, so only settings that Klamm has show theirs;
//! * a secret is never cut out of other words, because the gap in `(hidden).listen` would reveal the password `admin`.

use klamm_config::is_known_name;
use regex::Regex;
use std::sync::LazyLock;

pub(crate) const HIDDEN: &str = "(hidden)";
const HIDDEN_LINE: &str = "(hidden line)";

/// Parts of the names of settings that can contain a secret.
const SECRET_WORDS: [&str; 11] = [
    "pass",
    "secret",
    "token",
    "jaas",
    "credential",
    "user.info",
    "user_info",
    "private",
    ".param.",
    ".chain",
    ".certificates",
];
/// Shorter texts are too common to be searched.
const SEARCHED_BYTES_MIN: usize = 4;

static CREDENTIALS_IN_URL: LazyLock<Regex> = LazyLock::new(|| expression(r#"://([^\s"]+)@"#));
static QUERY_IN_URL: LazyLock<Regex> = LazyLock::new(|| expression(r#"(://[^\s"?]*\?)([^\s"]+)"#));
static OPTION_OF_LOGIN_MODULE: LazyLock<Regex> =
    LazyLock::new(|| expression(r#"([^\s=]+)\s*=\s*("[^"]*"|'[^']*'|[^\s;"']+)"#));
/// An assignment in a login module, an HTTP credential, or a private key.
static SECRET_IN_TEXT: LazyLock<Regex> = LazyLock::new(|| {
    let assignment = r#"((?:password|secret|token|user_[\w.@-]+)\s*=\s*)(?:"[^"\n]*"|'[^'\n]*'|[^\s"']+)"#;
    let key = r"-----BEGIN[A-Z ]*PRIVATE KEY-----[\s\S]*?(?:-----END[A-Z ]*PRIVATE KEY-----|\z)";
    expression(&format!(r"(?i){assignment}|(authorization: \w+ )\S+|{key}"))
});
/// The text before a secret in a log line, also in JSON and YAML.
static LABEL_OF_SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let words =
        "pass(?:word|phrase|wd)?|pwd|secret|token|credentials?|authorization|(?:api|account|access|secret)[_.-]?key";
    expression(&format!(r#"(?i)(?:{words})\\?["']?\s*[:=]\s*"#))
});
/// The text before the value of a setting in a log line.
static NAME_OF_SETTING: LazyLock<Regex> =
    LazyLock::new(|| expression(r#"--override ([\w.-]+)\s*[:=]?\s*|([\w-]+(?:\.[\w-]+)+)\\?["']?\s*=\s*"#));

/// Whether the name of this setting suggests that its value is a secret.
pub(crate) fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_file = name.ends_with(".location") || name.ends_with(".file");
    !is_file && (SECRET_WORDS.iter().any(|word| name.contains(word)) || name.ends_with("key"))
}

/// The text without the `USER:PASSWORD@` and the queries of its URLs.
pub(crate) fn without_credentials(text: &str) -> String {
    let text = CREDENTIALS_IN_URL.replace_all(text, format!("://{HIDDEN}@"));
    QUERY_IN_URL.replace_all(&text, format!("${{1}}{HIDDEN}")).into_owned()
}

/// The text without anything that has the shape of a secret.
pub(crate) fn without_secrets(text: &str) -> String {
    without_credentials(&SECRET_IN_TEXT.replace_all(text, format!("${{1}}${{2}}{HIDDEN}")))
}

/// The secrets that were found in settings. They are removed from logs, too.
#[derive(Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// The value of a setting, or a placeholder if it can be a secret.
    pub(crate) fn hide(&mut self, name: &str, value: &str) -> String {
        self.0.extend(CREDENTIALS_IN_URL.captures_iter(value).map(|found| found[1].to_owned()));
        self.0.extend(QUERY_IN_URL.captures_iter(value).map(|found| found[2].to_owned()));
        if value.is_empty() || is_public(name) {
            return value.to_owned();
        }
        let options = OPTION_OF_LOGIN_MODULE
            .captures_iter(value)
            .filter(|option| &option[1] != "username" && !matches!(&option[2], "true" | "false"));
        self.0.extend(options.map(|option| option[2].trim_matches(['"', '\'']).to_owned()));
        if is_secret(name) && !name.ends_with(".ms") && !name.ends_with(".enable") {
            self.0.extend(value.split_once(':').map(|(_, password)| password.to_owned()));
            self.0.push(value.to_owned());
        } else if value.contains(char::is_alphabetic) && !value.chars().all(char::is_alphabetic) {
            // Searching for words and numbers, such as `true` or `1000`, would hide much of a log.
            self.0.push(value.trim_matches(['"', '\'', ';']).to_owned());
        }
        HIDDEN.to_owned()
    }

    /// The log without lines that contain a known secret, and without the rest of a line after the name of a possible one.
    pub(crate) fn remove_from_log(&self, log: &str) -> String {
        let known: Vec<&String> = self.0.iter().filter(|secret| secret.len() >= SEARCHED_BYTES_MIN).collect();
        let cleaned = |line: &str| {
            let shown = start_of_secret(line).map_or_else(|| line.to_owned(), |at| format!("{}{HIDDEN}", &line[..at]));
            let has_secret = known.iter().any(|secret| shown.contains(*secret));
            format!("{}\n", if has_secret { HIDDEN_LINE } else { &shown })
        };
        // A private key has several lines, so it must be removed first.
        without_secrets(log).lines().map(cleaned).collect()
    }
}

fn is_public(name: &str) -> bool {
    is_known_name(name) && !is_secret(name)
}

fn start_of_secret(line: &str) -> Option<usize> {
    let mut names = NAME_OF_SETTING.captures_iter(line);
    let setting = names.find(|found| found.get(1).or(found.get(2)).is_some_and(|name| !is_public(name.as_str())));
    [setting.and_then(|found| found.get(0)), LABEL_OF_SECRET.find(line)]
        .into_iter()
        .flatten()
        .map(|label| label.end())
        .min()
}

fn expression(text: &str) -> Regex {
    Regex::new(text).expect("the expression is valid")
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_config::broker_settings;

    #[test]
    fn only_known_settings_without_secrets_show_their_values() {
        let sensitive = broker_settings().iter().filter(|setting| setting.is_sensitive()).map(|setting| setting.name);
        let others =
            ["admin.password", "kafka.ssl.keystore.pasword", "db.pwd", "user_a.b", "config.providers.a.param.b"];
        for name in sensitive.chain(others) {
            assert_eq!(Secrets::default().hide(name, "a"), HIDDEN, "{name}");
        }
        for name in ["ssl.keystore.location", "kafka.log.dirs", "security.first_users", "listener.bind", "super.users"]
        {
            assert_eq!(Secrets::default().hide(name, "a"), "a", "{name}");
        }
        assert!(is_secret("SSL.Keystore.Key") && is_secret("basic.auth.user.info") && !is_secret("sasl.username"));
    }

    #[test]
    fn secrets_in_logs_are_found_by_name_by_value_and_by_shape() {
        let mut secrets = Secrets::default();
        secrets.hide(
            "sasl.jaas.config",
            r#"M required username="alice" user_ada="admin" user_b='open up' user_c=sesame;"#,
        );
        for (line, expected) in [
            ("admin listener started", HIDDEN_LINE),
            ("saw open up", HIDDEN_LINE),
            ("saw sesame", HIDDEN_LINE),
            ("alice set retention.ms=1 topic=a", "alice set retention.ms=1 topic=a"),
            ("https://u:p/,@w@host/?apikey=x a", "https://(hidden)@host/?(hidden) a"),
            ("a -----BEGIN PRIVATE KEY-----\nMII\n-----END PRIVATE KEY----- c", "a (hidden) c"),
            ("Authorization: Basic eA==", "Authorization: (hidden)"),
            (r#"{"password":"x y"}"#, r#"{"password":(hidden)"#),
            ("password: x y", "password: (hidden)"),
            ("--override ssl.keystore.pasword=x y: unknown", "--override ssl.keystore.pasword=(hidden)"),
            (r#"log.dirs=a "db.login" = "x""#, r#"log.dirs=a "db.login" = (hidden)"#),
        ] {
            assert_eq!(secrets.remove_from_log(line).trim_end(), expected);
        }
    }
}
