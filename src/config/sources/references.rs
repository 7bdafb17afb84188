//! References to values outside the configuration: `${env:NAME}`, `${file:PATH:KEY}` and `${directory:PATH:FILE}` (KIP-297, KIP-421).
//!
//! Invariants:
//! * an unresolved reference is never used as a password;
//! * an unusable provider is an error only if a value refers to it;
//! * references are resolved once. A resolved value may itself look like a reference;
//! * unlike in Kafka, the providers `env`, `file` and `directory` exist without `config.providers`. Settings can restrict them and add
//!   others with the same classes.
//!
//! Source: `org.apache.kafka.common.config.ConfigTransformer`, `org.apache.kafka.common.config.provider`.

use super::assignment::{Assignment, Layer};
use super::{properties, text};
use crate::error::{Error, Warning};
use crate::tables::setting::Setting;
use crate::tables::value::Kind;
use regex::{Captures, Regex};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::LazyLock;

/// `ConfigTransformer.DEFAULT_PATTERN`: provider, path, key.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}").expect("the pattern is a regular expression")
});

const PROVIDER_PREFIX: &str = "config.providers.";

/// The settings of a provider, without the prefix `config.providers.NAME.`.
static SETTINGS: &[Setting] = &[
    Setting::new("class", Kind::String, None, "The class of the provider."),
    Setting::new("param.allowed.paths", Kind::String, None, "The files and directories that references may name."),
    Setting::new("param.allowlist.pattern", Kind::String, None, "The variables that references may name."),
];

/// The provider setting with this full name, and its prefix.
pub(crate) fn find_setting(name: &str) -> Option<(String, &'static Setting)> {
    let (_, of_provider) = name.strip_prefix(PROVIDER_PREFIX)?.split_once('.')?;
    let setting = SETTINGS.iter().find(|setting| setting.name == of_provider)?;
    Some((name[..name.len() - setting.name.len()].into(), setting))
}

/// Whether a text contains references. Its value cannot be checked before they are resolved.
pub(super) fn are_in(text: &str) -> bool {
    REFERENCE.is_match(text)
}

/// Checks a value, unless it contains references: then it is checked once they are resolved.
///
/// # Errors
/// The setting does not accept the value.
pub(super) fn check_unresolved(assignment: &Assignment) -> Result<(), Error> {
    if are_in(&assignment.text) { Ok(()) } else { assignment.value().map(drop) }
}

/// The config providers, by name.
#[derive(Clone, Debug)]
pub struct Providers {
    by_name: BTreeMap<String, Provider>,
    variable: fn(&str) -> Option<String>,
}

#[derive(Clone, Debug)]
struct Provider {
    /// Where values come from, or why the provider is unusable.
    source: Result<ProviderKind, String>,
    /// `allowed.paths`. `None`: all paths.
    paths: Option<Vec<PathBuf>>,
    /// `allowlist.pattern`, or what is wrong with it. `None`: all variables.
    variables: Option<Result<Regex, String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProviderKind {
    /// `EnvVarConfigProvider`.
    Variables,
    /// `FileConfigProvider`: a properties file.
    File,
    /// `DirectoryConfigProvider`: one file per value.
    Directory,
}

impl Default for Providers {
    fn default() -> Providers {
        let provider = |(name, source): (&str, ProviderKind)| {
            (name.to_owned(), Provider { source: Ok(source), paths: None, variables: None })
        };
        let sources =
            [("env", ProviderKind::Variables), ("file", ProviderKind::File), ("directory", ProviderKind::Directory)];
        Providers { by_name: sources.map(provider).into(), variable: |name| std::env::var(name).ok() }
    }
}

impl Providers {
    /// The default providers with other environment variables.
    #[cfg(test)]
    pub(crate) fn with_variables(variable: fn(&str) -> Option<String>) -> Providers {
        Providers { variable, ..Providers::default() }
    }

    /// Removes the providers' settings from a layer and applies them.
    pub(crate) fn configure(&mut self, layer: &mut Layer) {
        for given in layer.verbatim.extract_if(.., |given| given.scope.starts_with(PROVIDER_PREFIX)) {
            self.set(&given.name(), &given.text);
        }
    }

    /// Applies a provider setting with this full name. Returns `false` if it is not one.
    pub fn set(&mut self, name: &str, value: &str) -> bool {
        let Some((scope, setting)) = find_setting(name) else { return name == "config.providers" };
        let name = scope[PROVIDER_PREFIX.len()..].trim_end_matches('.');
        let value = value.trim();
        let without_class =
            || Provider { source: Err(format!("{scope}class is not set")), paths: None, variables: None };
        let provider = self.by_name.entry(name.into()).or_insert_with(without_class);
        match setting.name {
            "class" => {
                provider.source = match value.rsplit('.').next().unwrap_or_default() {
                    "EnvVarConfigProvider" => Ok(ProviderKind::Variables),
                    "FileConfigProvider" => Ok(ProviderKind::File),
                    "DirectoryConfigProvider" => Ok(ProviderKind::Directory),
                    _ => Err(format!(
                        "Klamm cannot load the Java class {value}: use EnvVarConfigProvider, FileConfigProvider or \
                         DirectoryConfigProvider of org.apache.kafka.common.config.provider"
                    )),
                };
            }
            "param.allowed.paths" => {
                provider.paths = Some(value.split(',').map(|path| PathBuf::from(path.trim())).collect());
            }
            _ => {
                let wrong = |_| format!("{scope}{} is not a regular expression", setting.name);
                provider.variables = Some(Regex::new(&format!("^(?:{value})$")).map_err(wrong));
            }
        }
        true
    }

    /// Resolves the references in a layer. As in Kafka, a value with an unresolved reference keeps its text, with a warning, unless it is
    /// a password or the text is invalid.
    ///
    /// # Errors
    /// A reference in another value could not be resolved.
    pub(super) fn resolve_layer(&self, layer: &mut Layer) -> Result<Vec<Warning>, Error> {
        let mut warnings = Vec::new();
        for given in layer.verbatim.iter_mut().chain(&mut layer.typed) {
            let place = given.place.clone();
            match self.resolve(&given.text) {
                Ok(text) => given.text = text,
                Err(message) if given.setting.is_sensitive() || given.value().is_err() => {
                    return Err(Error::At { place, message });
                }
                Err(message) => warnings.push(Warning { place, message }),
            }
        }
        Ok(warnings)
    }

    /// The text with its references resolved.
    ///
    /// # Errors
    /// The first reference that could not be resolved, and why.
    pub fn resolve(&self, text: &str) -> Result<String, String> {
        let mut resolved = String::new();
        let mut end = 0;
        for reference in REFERENCE.captures_iter(text) {
            let whole = reference.get_match();
            resolved.push_str(&text[end..whole.start()]);
            resolved.push_str(&self.value(&reference)?);
            end = whole.end();
        }
        if end == 0 {
            return Ok(text.to_owned());
        }
        resolved.push_str(&text[end..]);
        Ok(text::trimmed(&resolved).to_owned())
    }

    fn value(&self, reference: &Captures<'_>) -> Result<String, String> {
        let part = |index| reference.get(index).map_or("", |part| part.as_str());
        let name = part(1);
        let path = Path::new(part(2));
        let key = part(3);
        let Some(provider) = self.by_name.get(name) else {
            // The message omits the text, which may be a password that only looks like a reference.
            return Err(
                "could not resolve a reference ${…}, because no config provider has its name: use ${env:NAME}, \
                        ${file:PATH:KEY} or ${directory:PATH:FILE}"
                    .into(),
            );
        };
        let fetched = match &provider.source {
            Err(reason) => Err(reason.clone()),
            Ok(ProviderKind::Variables) => self.variable(provider, key),
            Ok(ProviderKind::File | ProviderKind::Directory) if path.as_os_str().is_empty() => Err(format!(
                "it needs a path and a key, as in ${{{name}:PATH:KEY}}. For a whole file, use ${{directory:PATH:FILE}}"
            )),
            Ok(ProviderKind::File | ProviderKind::Directory) if !provider.allows(path) => {
                Err(format!("{PROVIDER_PREFIX}{name}.param.allowed.paths does not contain the path"))
            }
            Ok(ProviderKind::File) => value_in_file(path, key),
            Ok(ProviderKind::Directory) if key.contains('/') => {
                Err("the file must be directly in the directory".into())
            }
            Ok(ProviderKind::Directory) => text::read(&path.join(key))
                .map(|text| text.trim_end_matches(['\r', '\n']).to_owned())
                .map_err(|error| error.to_string()),
        };
        fetched.map_err(|reason| format!("could not resolve {}: {reason}", reference.get_match().as_str()))
    }

    fn variable(&self, provider: &Provider, name: &str) -> Result<String, String> {
        match &provider.variables {
            Some(Err(reason)) => return Err(reason.clone()),
            Some(Ok(allowed)) if !allowed.is_match(name) => {
                return Err("the provider's param.allowlist.pattern does not match the name".into());
            }
            Some(Ok(_)) | None => {}
        }
        (self.variable)(name).ok_or_else(|| format!("the environment variable {name} is not set"))
    }
}

impl Provider {
    fn allows(&self, path: &Path) -> bool {
        let is_plain = path.components().all(|component| component != Component::ParentDir);
        let is_below = |allowed: &Vec<PathBuf>| is_plain && allowed.iter().any(|start| path.starts_with(start));
        self.paths.as_ref().is_none_or(is_below)
    }
}

fn value_in_file(path: &Path, key: &str) -> Result<String, String> {
    let properties = properties::read(path).map_err(|error| error.to_string())?;
    let last = properties.into_iter().rfind(|property| property.name == key);
    last.map(|property| property.value).ok_or_else(|| format!("the file does not contain {key}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BrokerConfig, Flags};

    const CLASSES: &str = "org.apache.kafka.common.config.provider";

    #[test]
    fn values_come_from_variables_files_and_directories() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().display();
        std::fs::write(directory.path().join("secrets.properties"), "a.b = x\\\n  y\nempty=\n").unwrap();
        std::fs::write(directory.path().join("password"), "sesame\n").unwrap();
        let mut providers = Providers::default();
        assert_eq!(providers.resolve(&format!("<${{file:{path}/secrets.properties:a.b}}>")).unwrap(), "<xy>");
        assert_eq!(providers.resolve(&format!("${{file:{path}/secrets.properties:empty}}")).unwrap(), "");
        assert_eq!(providers.resolve(&format!("${{directory:{path}:password}}")).unwrap(), "sesame");
        assert_eq!(providers.resolve("${env:PATH}").unwrap(), std::env::var("PATH").unwrap());
        for (text, reason) in [
            (format!("${{file:{path}/secrets.properties:none}}"), "the file does not contain none"),
            (format!("${{file:{path}/none:a.b}}"), "No such file"),
            (format!("${{directory:{path}:../password}}"), "directly in the directory"),
            ("${file:a.b}".into(), "as in ${file:PATH:KEY}"),
            ("${env:KLAMM_NO_SUCH_VARIABLE}".into(), "KLAMM_NO_SUCH_VARIABLE is not set"),
        ] {
            let message = providers.resolve(&text).unwrap_err();
            assert!(
                message.starts_with(&format!("could not resolve {text}: ")) && message.contains(reason),
                "{message}"
            );
        }
        let message = providers.resolve("se${sa:me}").unwrap_err();
        assert!(message.contains("no config provider") && !message.contains("sa"), "{message}");
        providers.set("config.providers.vault.class", &format!("{CLASSES}.DirectoryConfigProvider"));
        assert_eq!(providers.resolve(&format!("${{vault:{path}:password}}")).unwrap(), "sesame");
        providers.set("config.providers.vault.param.allowed.paths", "/run/secrets,/etc/secrets");
        assert!(providers.resolve(&format!("${{vault:{path}:password}}")).unwrap_err().contains("allowed.paths"));
        assert!(providers.resolve("${vault:/run/secrets/../x:password}").unwrap_err().contains("allowed.paths"));
        providers.set("config.providers.env.param.allowlist.pattern", "KAFKA_.*");
        assert!(providers.resolve("${env:PATH}").unwrap_err().contains("allowlist.pattern"));
        providers.set("config.providers.other.class", "a.Vault");
        assert!(providers.resolve("${other:a}").unwrap_err().contains("cannot load the Java class a.Vault"));
        providers.set("config.providers.env.param.allowlist.pattern", "(");
        assert!(
            providers.resolve("${env:PATH}").unwrap_err().contains("allowlist.pattern is not a regular expression")
        );
    }

    #[test]
    fn references_work_in_every_source() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("seven"), "7\n").unwrap();
        let seven = format!("${{mine:{}:seven}}", directory.path().display());
        let text = format!(
            "[node]\nrack = \"${{env:PATH}}\"\n[admin]\npassword = \"${{env:PATH}}\"\n[kafka]\n\"num.partitions\" = \"1{seven}\"\n\
             \"config.providers\" = \"mine\"\n\"config.providers.mine.class\" = \"{CLASSES}.DirectoryConfigProvider\"\n"
        );
        let overrides = vec![format!("ssl.key.password={seven}")];
        let config = BrokerConfig::parse("f", &text, &Flags { overrides, ..Flags::default() }).unwrap();
        let path = std::env::var("PATH").unwrap();
        assert_eq!((config.rack.as_ref(), config.topics.partitions), (Some(&path), 17));
        assert_eq!(config.admin.password.unwrap().0, path);
        assert_eq!(config.settings.string("ssl.key.password"), Some("7"));
    }

    #[test]
    fn unresolved_references_are_rejected_for_passwords_and_numbers() {
        let load = |name: &str| {
            let overrides = vec![format!("{name}=${{env:KLAMM_NO_SUCH_VARIABLE}}")];
            BrokerConfig::parse("", "", &Flags { overrides, ..Flags::default() })
        };
        for name in ["ssl.key.password", "num.partitions", "listener.name.a.plain.sasl.jaas.config"] {
            let message = load(name).unwrap_err().to_string();
            assert!(message.ends_with("the environment variable KLAMM_NO_SUCH_VARIABLE is not set"), "{message}");
        }
        let config = load("broker.rack").unwrap();
        assert_eq!(config.rack.as_deref(), Some("${env:KLAMM_NO_SUCH_VARIABLE}"), "as in Kafka");
        assert!(config.warnings[0].message.contains("is not set"));
    }

    #[test]
    fn an_unused_provider_can_have_any_class() {
        let overrides = vec!["config.providers.vault.class=a.Vault".into()];
        BrokerConfig::parse("", "", &Flags { overrides, ..Flags::default() }).unwrap();
    }
}
