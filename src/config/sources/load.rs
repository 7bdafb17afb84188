//! Reads a configuration from its sources: a file, the environment and flags.
//!
//! Called by `cli`, by tests and by programs that embed a broker.

use super::environment::{Environment, is_about_other_software};
use super::file::{self, File};
use super::flags::Flags;
use super::references::Providers;
use super::settings::Settings;
use super::{initial_controllers, paths, properties, properties_file, text, zookeeper};
use crate::error::Error;
use crate::model::broker::BrokerConfig;
use crate::model::listeners::listener::HostPort;
use std::path::Path;

impl BrokerConfig {
    /// Loads a configuration from a file, if there is one, and from flags. Flags take precedence.
    ///
    /// # Errors
    /// The first problem, with its location.
    pub fn load(path: Option<&Path>, flags: &Flags) -> Result<BrokerConfig, Error> {
        BrokerConfig::load_in(&Environment::default(), path, flags)
    }

    /// Like [`load`](BrokerConfig::load), with environment variables. They take precedence over the file, and flags over both.
    ///
    /// # Errors
    /// The first problem, with its location.
    pub fn load_in(environment: &Environment, path: Option<&Path>, flags: &Flags) -> Result<BrokerConfig, Error> {
        let file = path.map_or_else(|| Ok(File::default()), read).map_err(first)?;
        BrokerConfig::layered(file, environment, flags)
    }

    /// The address of the console, metrics and health checks with this configuration, and whether they use TLS. Other settings
    /// may be invalid.
    ///
    /// # Errors
    /// The first problem, with its location.
    pub fn admin_address(environment: &Environment, path: Option<&Path>) -> Result<(Option<HostPort>, bool), Error> {
        let mut native = path.map_or_else(|| Ok(File::default()), read).map_err(first)?.native;
        environment.set_native(&mut native)?;
        Ok((native.admin.listen, native.admin_speaks_tls == Some(true)))
    }

    /// Checks a file on its own, without environment variables and flags.
    ///
    /// # Errors
    /// All problems, each with its location. Values that contradict each other are reported once everything else is correct.
    pub fn check(path: &Path) -> Result<BrokerConfig, Vec<Error>> {
        BrokerConfig::layered(read(path)?, &Environment::default(), &Flags::default()).map_err(|error| vec![error])
    }

    /// Like [`load`](BrokerConfig::load), with the file's text in memory; `file` is its name in messages.
    ///
    /// # Errors
    /// The first problem, with its location.
    pub fn parse(file: &str, text: &str, flags: &Flags) -> Result<BrokerConfig, Error> {
        BrokerConfig::layered(file::parse(file, text).map_err(first)?, &Environment::default(), flags)
    }

    pub(super) fn layered(mut file: File, environment: &Environment, flags: &Flags) -> Result<BrokerConfig, Error> {
        let (mut variables, mut warnings) = environment.layer();
        let mut providers = Providers::default();
        providers.configure(&mut file.layer);
        providers.configure(&mut variables);
        for layer in [&mut file.layer, &mut variables] {
            warnings.extend(providers.resolve_layer(layer)?);
            paths::expand_layer(layer, &mut warnings);
        }
        let (login_file, unread) = environment.login_file();
        let settings = Settings::default().with_login_file(login_file);
        let settings = settings.merged_with(file.layer)?.merged_with(variables)?;
        let mut layer = flags.layer(&settings)?;
        providers.configure(&mut layer);
        warnings.extend(providers.resolve_layer(&mut layer)?);
        paths::expand_layer(&mut layer, &mut warnings);
        let settings = initial_controllers::apply(settings.merged_with(layer)?, &environment.initial_controllers)?;
        let settings =
            initial_controllers::apply_format_arguments(settings, &environment.format_arguments, &mut warnings)?;
        zookeeper::check(&settings)?;
        let mut native = file.native;
        warnings.extend(environment.set_native(&mut native)?);
        environment.add_topics(&mut native.start_topics)?;
        flags.set_native(&mut native)?;
        paths::expand_native(&mut native, &mut warnings);
        // Missing users may be the reason: they are in the login configuration file.
        let with_cause = |error: Error| match &unread {
            Some(warning) => Error::Together(format!("{error}. Also: {warning}")),
            None => error,
        };
        let mut config = BrokerConfig::resolve(settings, native).map_err(with_cause)?;
        if environment.hides_boot_id() {
            config.boot_id = None;
        }
        config.cluster_id = environment.cluster_id()?;
        config.proposed_cluster_id = environment.proposed_cluster_id();
        config.warnings.extend(file.warnings);
        config.notes.extend(warnings.extract_if(.., |warning| is_about_other_software(warning)));
        config.warnings.extend(warnings);
        config.warnings.extend(unread);
        Ok(config)
    }
}

/// Reads a file: `server.properties` if its name contains `.properties` and it has no sections, otherwise TOML.
fn read(path: &Path) -> Result<File, Vec<Error>> {
    let name = path.display().to_string();
    let bytes = std::fs::read(path).map_err(|error| vec![Error::Read { file: name.clone(), error }])?;
    if properties_file::has_its_name(path) {
        let text = text::decode_properties(&name, &bytes).map_err(|error| vec![error])?;
        return if properties::has_sections(&text) {
            file::parse(&name, &text)
        } else {
            properties_file::parse_properties(&name, &text)
        };
    }
    file::parse(&name, &text::decode_toml(&name, &bytes).map_err(|error| vec![error])?)
}

fn first(errors: Vec<Error>) -> Error {
    errors.into_iter().next().expect("a failure has at least one error")
}
