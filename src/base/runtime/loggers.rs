//! Log levels, which can be changed at run time.
//!
//! Like the log itself, the levels belong to the process and apply to all brokers in it. A program that embeds a broker and has its own
//! logging does not install them.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{LevelFilter, Targets};

/// The logger whose level applies to all loggers without one of their own.
pub const ROOT_LOGGER: &str = "root";

/// All loggers except the root: one for each module of the broker, including its submodules, and one for the consensus library. Names are
/// separated by dots, because `kafka-configs` does not accept colons.
const NAMES: &[&str] = &[
    "klamm",
    "klamm.applications",
    "klamm.broker",
    "klamm.cli",
    "klamm.client",
    "klamm.client_metrics",
    "klamm.config",
    "klamm.coordinator",
    "klamm.health",
    "klamm.http",
    "klamm.kraft",
    "klamm.kraft.controller",
    "klamm.kraft.membership",
    "klamm.kraft.migration",
    "klamm.kraft.quorum",
    "klamm.metadata",
    "klamm.mirror",
    "klamm.net",
    "klamm.partition",
    "klamm.peers",
    "klamm.quota",
    "klamm.record",
    "klamm.recovery",
    "klamm.registry",
    "klamm.remote",
    "klamm.replication",
    "klamm.runtime",
    "klamm.security",
    "klamm.server",
    "klamm.server.api",
    "klamm.share_partition",
    "klamm.storage",
    "klamm.system",
    "klamm.tier",
    "klamm.tools",
    "klamm.types",
    "klamm.wire",
    "openraft",
];

static INSTALLED: OnceLock<Loggers> = OnceLock::new();

/// The log levels of a process.
pub struct Loggers {
    /// The levels at startup, in the syntax of [`EnvFilter`].
    directives: String,
    /// The levels that were changed at run time.
    changed: Mutex<BTreeMap<&'static str, LevelFilter>>,
    use_filter: Box<dyn Fn(EnvFilter) + Send + Sync>,
}

impl Loggers {
    /// Registers the log levels of the process. `use_filter` is called with each change.
    pub fn install(directives: String, use_filter: impl Fn(EnvFilter) + Send + Sync + 'static) {
        let loggers = Loggers { directives, changed: Mutex::default(), use_filter: Box::new(use_filter) };
        let _ = INSTALLED.set(loggers);
    }

    /// The log levels of this process, if they were registered.
    pub fn installed() -> Option<&'static Loggers> {
        INSTALLED.get()
    }

    /// All loggers with their effective levels.
    pub fn levels(&self) -> Vec<(&'static str, LevelFilter)> {
        let directives = self.directives_with(&self.changed.lock());
        // Skip directives for spans: they do not set the level of a logger, and `Targets` cannot parse them.
        let plain: Vec<_> = directives.split(',').filter(|item| !item.contains(['[', '{', ']', '}'])).collect();
        let targets: Targets = plain.join(",").parse().unwrap_or_default();
        let others = NAMES.iter().map(|name| {
            let module = module(name);
            let is_on = |level: &tracing::Level| targets.would_enable(&module, level);
            let levels = [tracing::Level::TRACE, tracing::Level::DEBUG, tracing::Level::INFO, tracing::Level::WARN];
            let most = levels.into_iter().chain([tracing::Level::ERROR]).find(is_on);
            (*name, most.map_or(LevelFilter::OFF, LevelFilter::from_level))
        });
        let root = targets.default_level().unwrap_or(LevelFilter::OFF);
        std::iter::once((ROOT_LOGGER, root)).chain(others).collect()
    }

    /// Whether a logger with this name exists.
    pub fn has(&self, name: &str) -> bool {
        name == ROOT_LOGGER || NAMES.contains(&name)
    }

    /// Changes the levels of loggers. `None` restores the level from startup. Unknown names are ignored.
    pub fn set(&self, levels: &[(&str, Option<LevelFilter>)]) {
        let mut changed = self.changed.lock();
        for (name, level) in levels {
            let Some(name) = NAMES.iter().chain([&ROOT_LOGGER]).find(|known| *known == name) else { continue };
            changed.remove(name);
            changed.extend(level.map(|level| (*name, level)));
        }
        (self.use_filter)(EnvFilter::new(self.directives_with(&changed)));
    }

    fn directives_with(&self, changed: &BTreeMap<&'static str, LevelFilter>) -> String {
        let mut directives = self.directives.clone();
        for (name, level) in changed {
            directives +=
                &if *name == ROOT_LOGGER { format!(",{level}") } else { format!(",{}={level}", module(name)) };
        }
        directives
    }
}

/// The module path to which a logger applies.
fn module(logger: &str) -> String {
    logger.replace('.', "::")
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_test_kit::source::top_modules;
    use std::sync::Arc;

    fn level_of(loggers: &Loggers, name: &str) -> LevelFilter {
        loggers.levels().into_iter().find(|(known, _)| *known == name).expect("there is such a logger").1
    }

    #[test]
    fn each_module_of_the_broker_has_a_logger() {
        let parts: Vec<_> = top_modules().into_keys().map(|part| format!("klamm.{part}")).collect();
        for part in &parts {
            assert!(NAMES.contains(&part.as_str()), "{part} has no logger");
        }
        for name in NAMES.iter().filter(|name| name.starts_with("klamm.")) {
            assert!(
                parts.iter().any(|part| name == part || name.starts_with(&format!("{part}."))),
                "{name} has no module"
            );
        }
    }

    #[test]
    fn a_changed_level_applies_to_a_logger_and_its_children_until_it_is_reset() {
        let given = Arc::new(Mutex::new(Vec::new()));
        let filters = given.clone();
        let loggers = Loggers {
            directives: "info,openraft=warn,klamm::net=error".into(),
            changed: Mutex::default(),
            use_filter: Box::new(move |filter| filters.lock().push(filter.to_string())),
        };
        assert_eq!(level_of(&loggers, ROOT_LOGGER), LevelFilter::INFO);
        assert_eq!(level_of(&loggers, "openraft"), LevelFilter::WARN);
        loggers.set(&[("klamm", Some(LevelFilter::DEBUG)), ("nobody", Some(LevelFilter::TRACE))]);
        assert_eq!(level_of(&loggers, "klamm.storage"), LevelFilter::DEBUG);
        assert_eq!(level_of(&loggers, "klamm.net"), LevelFilter::ERROR);
        loggers.set(&[
            (ROOT_LOGGER, Some(LevelFilter::ERROR)),
            ("klamm", None),
            ("klamm.wire", Some(LevelFilter::WARN)),
        ]);
        assert_eq!(level_of(&loggers, "klamm.storage"), LevelFilter::ERROR);
        assert!(given.lock()[1].contains("klamm::wire=warn"));
        assert!(given.lock()[0].contains("klamm=debug") && !given.lock()[1].contains("klamm=debug"));
    }
}
