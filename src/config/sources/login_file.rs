//! A JVM's login configuration file, which `KAFKA_OPTS` names with `-Djava.security.auth.login.config=FILE`.
//!
//! Invariants:
//! * a listener uses the section `listener.KafkaServer`, with its own name in lower case, or else `KafkaServer`;
//! * a `sasl.jaas.config` for the listener's mechanism takes precedence over the file.
//!
//! Source: `org.apache.kafka.common.security.JaasContext`, `sun.security.util.PropertyExpander`.

use super::assignment::Assignment;
use super::jaas::{self, LoginModule};
use super::text;
use crate::error::{Place, Warning};
use crate::model::listeners::sasl_config::SaslMechanism;
use crate::system::path_in_url;
use crate::tables::broker_table::setting;
use std::collections::BTreeMap;
use std::path::Path;

const OPTION: &str = "java.security.auth.login.config";
const SECTION: &str = "KafkaServer";

/// The login modules of a file by section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LoginFile {
    path: String,
    sections: BTreeMap<String, Vec<LoginModule>>,
}

impl LoginFile {
    /// Reads the file that these JVM options name. Returns an empty one if they name none.
    ///
    /// # Errors
    /// The file could not be read or parsed.
    pub(super) fn from_options(options: &str) -> Result<LoginFile, Warning> {
        let properties: BTreeMap<&str, &str> =
            options.split_whitespace().filter_map(|option| option.strip_prefix("-D")?.split_once('=')).collect();
        let Some(path) = properties.get(OPTION) else { return Ok(LoginFile::default()) };
        // A second '=' excludes other files, and the path can be a URL.
        let path = path.trim_start_matches('=').trim_matches(['"', '\'']);
        let path = path.strip_prefix("file:").map_or(path.to_owned(), |path| path_in_url(path).display().to_string());
        let refused = |place, message| Warning { place, message };
        let variable = Place::Variable(format!("KAFKA_OPTS=-D{OPTION}={path}"));
        let text = text::read(Path::new(&path))
            .map_err(|error| refused(variable, format!("could not read users: {error}")))?;
        let at = |line| Place::File { file: path.clone(), line, column: 1, key: String::new() };
        let mut sections = jaas::parse_sections(&text).map_err(|(line, reason)| refused(at(line), reason.into()))?;
        for value in sections.values_mut().flatten().flat_map(|module| module.options.values_mut()) {
            *value = expanded(value, &properties).map_err(|reason| refused(at(1), reason))?;
        }
        Ok(LoginFile { path, sections })
    }

    /// The login module for a mechanism on a listener, as the value of `sasl.jaas.config`.
    pub(crate) fn module(&self, listener: &str, scope: &str, mechanism: SaslMechanism) -> Option<Assignment> {
        let own = self.sections.get(&format!("{}.{SECTION}", listener.to_lowercase()));
        let class = match mechanism {
            SaslMechanism::OAuthBearer => "OAuthBearerLoginModule",
            SaslMechanism::Plain => "PlainLoginModule",
            SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512 => "ScramLoginModule",
        };
        let module = own.or(self.sections.get(SECTION))?.iter().find(|module| module.class == class)?;
        let place = Place::File { file: self.path.clone(), line: 1, column: 1, key: SECTION.into() };
        let setting = setting("sasl.jaas.config");
        Some(Assignment { setting, scope: scope.into(), text: module.to_jaas_config(), place })
    }
}

/// Replaces `${NAME}` with the JVM's property, and `${/}` with a slash. `${{…}}` stays as it is.
pub(crate) fn expanded(text: &str, properties: &BTreeMap<&str, &str>) -> Result<String, String> {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, reference)) = rest.split_once("${") {
        expanded.push_str(before);
        let (end, skipped) = if reference.starts_with('{') { ("}}", 2) } else { ("}", 1) };
        let Some(length) = reference.find(end) else {
            return Ok(expanded + &rest[before.len()..]);
        };
        match &reference[..length] {
            "/" => expanded.push('/'),
            name if name.starts_with('{') => expanded.push_str(&format!("${{{name}}}}}")),
            name => expanded.push_str(properties.get(name).ok_or_else(|| {
                format!("could not resolve ${{{name}}}: KAFKA_OPTS does not set it with -D{name}=VALUE")
            })?),
        }
        rest = &reference[length + skipped..];
    }
    Ok(expanded + rest)
}

#[cfg(test)]
mod tests {
    use crate::{BrokerConfig, Environment, Error, Flags};
    use std::collections::BTreeMap;

    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

    /// The configuration of two listeners with PLAIN, under these variables.
    fn load(variables: &[(&str, String)]) -> Result<BrokerConfig, Error> {
        let common = [
            ("KAFKA_LISTENERS", "CLIENTS://127.0.0.1:1,INSIDE://127.0.0.1:2"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "CLIENTS:SASL_PLAINTEXT,INSIDE:SASL_PLAINTEXT"),
            ("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN"),
        ];
        let common = common.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.clone()));
        // If a variable occurs twice, the later one applies.
        let variables: BTreeMap<String, String> = common.chain(variables).collect();
        BrokerConfig::load_in(&variables.into_iter().collect::<Environment>(), None, &Flags::default())
    }

    fn users(config: &BrokerConfig) -> Vec<Vec<(&str, &str)>> {
        let users = config.listeners.iter().map(|listener| &listener.sasl.as_ref().unwrap().plain_users);
        users.map(|users| users.iter().map(|(name, password)| (name.as_str(), password.0.as_str())).collect()).collect()
    }

    #[test]
    fn the_login_file_in_kafka_opts_contains_the_users_of_plain() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("broker_jaas.conf");
        let file = format!(
            "\u{feff}// made by hand\r\nKafkaServer {{\r\n  a.ScramLoginModule required username=\"x\" password=\"y\";\r\n  {PLAIN}\r\n  \
             username=\"admin\" password=\"admin-secret\"\r\n  user_admin=\"admin-secret\"\r\n  user_alice=\"${{alice}}\";\r\n}};\r\n\
             inside.KafkaServer {{ {PLAIN} user_bob='bob \\'secret'; }};\r\n"
        );
        std::fs::write(&path, file).unwrap();
        for option in [path.display().to_string(), format!("file://{}", path.display())] {
            let options = format!("-Xmx1g -Djava.security.auth.login.config={option} -Dalice=alice-secret");
            let config = load(&[("KAFKA_OPTS", options.clone())]).unwrap();
            let client_users = vec![("admin", "admin-secret"), ("alice", "alice-secret")];
            assert_eq!(users(&config), [client_users.clone(), vec![("bob", "bob 'secret")]]);
            assert!(
                !config.warnings.iter().any(|warning| warning.message.contains("no effect")),
                "{:?}",
                config.warnings
            );
            assert!(!format!("{config:?}").contains("secret"));
            let own = ("KAFKA_LISTENER_NAME_INSIDE_PLAIN_SASL_JAAS_CONFIG", format!("{PLAIN} user_carol='c';"));
            let config = load(&[("KAFKA_OPTS", options), own]).unwrap();
            assert_eq!(users(&config), [client_users, vec![("carol", "c")]]);
        }
    }

    #[test]
    fn an_unusable_login_file_is_named_in_the_error_about_missing_users() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("jaas.conf");
        let option = || ("KAFKA_OPTS", format!("-Djava.security.auth.login.config={}", path.display()));
        let message = load(&[option()]).unwrap_err().to_string();
        assert!(message.contains("has no users") && message.contains("jaas.conf: No such file"), "{message}");
        std::fs::write(&path, "KafkaServer {\n  C required user_alice=sesame\n}\n").unwrap();
        let message = load(&[option()]).unwrap_err().to_string();
        assert!(message.contains("jaas.conf:3:1: ") && !message.contains("sesame"), "{message}");
        let open = [option(), ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "CLIENTS:PLAINTEXT,INSIDE:PLAINTEXT".into())];
        let warnings = load(&open).unwrap().warnings;
        let is_named = warnings.iter().any(|warning| warning.to_string().contains("jaas.conf:3:1: "));
        assert!(is_named, "no client logs in, so the broker starts without the file: {warnings:?}");
    }
}
