//! The options that select a cluster, and the client settings that follow from them.
//!
//! In ascending order of precedence: the profile, the environment, `--client-config`, `-X`, `-b`. With `--profile`, the environment does
//! not count, so that the profile's login never goes to another cluster.

use super::profile_files;
use crate::client::{Error, Settings};
use crate::units::without_unit;
use clap::Args;
use klamm_config::read_properties;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

/// The section of the help for these options. clap prints it after a command's own options.
const CONNECTION: &str = "Connection";
/// Environment variables, and the settings that they override.
pub(crate) const VARIABLES: [(&str, &str); 2] =
    [("KLAMM_BROKERS", "bootstrap.servers"), ("KLAMM_SCHEMA_REGISTRY", "schema.registry.url")];

/// The addresses of the cluster, and the client settings for connecting to it.
#[derive(Args, Clone, Debug, Default)]
pub struct ConnectionOptions {
    /// Connect to these brokers, separated by commas [env: KLAMM_BROKERS] [default: localhost:9092]
    #[arg(short, long, visible_alias = "bootstrap-server", aliases = ["bootstrap-servers", "broker-list"])]
    #[arg(value_name = "HOST:PORT", global = true, overrides_with = "brokers", help_heading = CONNECTION)]
    brokers: Option<String>,
    /// Set a client option of librdkafka or Java, such as security.protocol=SSL [repeatable]
    #[arg(short = 'X', value_name = "NAME=VALUE", global = true, help_heading = CONNECTION)]
    pub(crate) settings: Vec<String>,
    /// Use the cluster of this profile [env: KLAMM_PROFILE]
    #[arg(long, value_name = "PROFILE", global = true, overrides_with = "profile", help_heading = CONNECTION)]
    profile: Option<String>,
    /// Read client options from this properties file.
    #[arg(long, visible_alias = "command-config", value_name = "FILE", global = true, help_heading = CONNECTION)]
    client_config: Option<PathBuf>,
}

impl ConnectionOptions {
    /// The options that select nothing but a profile.
    pub(crate) fn for_profile(name: &str) -> ConnectionOptions {
        ConnectionOptions { profile: Some(name.into()), ..ConnectionOptions::default() }
    }

    /// The name of the profile in use.
    pub(crate) fn profile(&self) -> String {
        self.profile.clone().unwrap_or_else(profile_files::current)
    }

    /// Merges the settings of all sources.
    pub(crate) fn settings(&self) -> Result<Settings, Error> {
        let mut settings = Settings::default();
        if let Some(path) = profile_files::find(&self.profile())? {
            settings.load(&path)?;
        }
        for (variable, name) in VARIABLES {
            if let Some(value) =
                std::env::var(variable).ok().filter(|value| !value.is_empty() && self.profile.is_none())
            {
                settings.set(name, &value)?;
            }
        }
        if let Some(path) = &self.client_config {
            settings.load(path)?;
        }
        for setting in self.settings.iter().map(|setting| without_unit(setting)) {
            let invalid = || Error::Usage(format!("'{setting}': expected NAME=VALUE"));
            let (name, value) = setting.split_once('=').ok_or_else(invalid)?;
            settings.set(name, value)?;
        }
        if let Some(brokers) = &self.brokers {
            settings.set("bootstrap.servers", brokers)?;
        }
        let sets_protocol = |text: &String| text.trim_start().to_ascii_lowercase().starts_with("security.protocol");
        let is_protocol_set = settings.protocol != Default::default() || self.settings.iter().any(sets_protocol);
        use_named_protocol(&mut settings, is_protocol_set)?;
        Ok(settings)
    }

    /// On a terminal, names a profile that the command line does not show, and the settings without effect.
    pub(crate) fn report(&self, settings: &Settings) {
        let profile = self.profile();
        if self.profile.is_none() && profile != profile_files::DEFAULT && io::stdout().is_terminal() {
            eprintln!("klamm: profile {profile} ({})", crate::printable(settings.brokers.join(",")));
        }
        if !settings.without_effect.is_empty() && io::stderr().is_terminal() {
            eprintln!("klamm: ignored settings without effect here: {}", settings.without_effect.join(", "));
        }
    }

    /// What the command line itself sets, each as `NAME=VALUE`.
    pub(crate) fn as_settings(&self) -> Result<Vec<String>, Error> {
        let file = self.client_config.as_deref().map(read_properties).transpose();
        let file = file.map_err(|error| Error::Usage(error.to_string()))?.unwrap_or_default();
        let file = file.into_iter().map(|property| format!("{}={}", property.name, property.value));
        let brokers = self.brokers.iter().map(|brokers| format!("bootstrap.servers={brokers}"));
        Ok(file.chain(self.settings.iter().cloned()).chain(brokers).collect())
    }

    /// The arguments that give another `klamm` the same options.
    pub(crate) fn as_arguments(&self) -> Vec<OsString> {
        let texts =
            [("--brokers", self.brokers.as_slice()), ("--profile", self.profile.as_slice()), ("-X", &self.settings)];
        let texts = texts
            .into_iter()
            .flat_map(|(name, values)| values.iter().map(move |value| format!("{name}={value}").into()));
        texts.chain(self.client_config.iter().flat_map(|path| ["--client-config".into(), path.into()])).collect()
    }
}

/// Removes `NAME://` from the addresses, as Kafka's tools do. If the name is a security protocol and none was set, it is used.
fn use_named_protocol(settings: &mut Settings, is_protocol_set: bool) -> Result<(), Error> {
    if !is_protocol_set && let Some(protocol) = named_protocol(settings.brokers.iter().map(String::as_str))? {
        settings.set("security.protocol", &protocol)?;
    }
    for address in &mut settings.brokers {
        if let Some((_, rest)) = address.split_once("://") {
            *address = rest.to_owned();
        }
    }
    Ok(())
}

/// The security protocol with which addresses start.
///
/// # Errors
/// They have different ones.
pub(crate) fn named_protocol<'a>(addresses: impl Iterator<Item = &'a str>) -> Result<Option<String>, Error> {
    const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
    let names = addresses.filter_map(|address| Some(address.split_once("://")?.0.trim().to_ascii_uppercase()));
    let mut named: BTreeSet<String> = names.filter(|name| PROTOCOLS.contains(&name.as_str())).collect();
    match named.pop_first() {
        None => Ok(None),
        Some(protocol) if named.is_empty() => Ok(Some(protocol)),
        Some(protocol) => Err(Error::Usage(format!(
            "the addresses have different security protocols, {protocol} and {}: use addresses with the same one",
            named.into_iter().collect::<Vec<_>>().join(", ")
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connecting(brokers: &str, is_protocol_set: bool) -> Result<(Vec<String>, bool, bool), Error> {
        let mut settings = Settings::default();
        settings.set("bootstrap.servers", brokers)?;
        use_named_protocol(&mut settings, is_protocol_set)?;
        Ok((settings.brokers, settings.protocol.is_encrypted, settings.protocol.has_login))
    }

    #[test]
    fn an_address_can_set_the_security_protocol() {
        let at = |address: &str, is_encrypted, has_login| Ok((vec![address.to_owned()], is_encrypted, has_login));
        assert_eq!(connecting("PLAINTEXT://a:1", false), at("a:1", false, false));
        assert_eq!(connecting("sasl_ssl://[::1]", false), at("[::1]:9092", true, true));
        assert_eq!(connecting("SSL://a:1", true), at("a:1", false, false), "another protocol was set");
        assert_eq!(connecting("INTERNAL://a:1", false), at("a:1", false, false), "a listener name sets no protocol");
        assert!(connecting("SSL://a:1,SSL://b:1,c:1", false).unwrap().1);
        let error = connecting("SSL://a:1,PLAINTEXT://b:1", false).unwrap_err().to_string();
        assert!(error.contains("PLAINTEXT and SSL"), "{error}");
    }
}
