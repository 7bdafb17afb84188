//! Settings that change at run time, for one broker or for all.
//!
//! Invariants:
//! * a broker's own value takes precedence over the one for all brokers, and both over the file, the environment and the command
//!   line;
//! * the resulting configuration is validated as a whole, with Kafka's order of checks and Kafka's messages;
//! * an unknown name is rejected. Kafka stores it for plug-ins, which Klamm does not have.
//!
//! The controller validates changes here before it commits them; brokers apply them from the metadata. Modelled on Kafka's
//! `DynamicBrokerConfig`.

pub(super) mod client_metrics;
pub(super) mod describe;
mod java_pattern;
pub(super) mod listener_stores;
pub(super) mod origins;
mod reload;
pub(super) mod stored;
mod tiering;
mod topic_defaults;

use super::error::{Error, Place};
use super::model::broker::BrokerConfig;
use super::sources::assignment::{Assignment, Layer};
use super::tables::broker_table;
use super::tables::names::has_listener_prefix;
use super::tables::setting::{Setting, Update};
use super::tables::value::Kind;
use listener_stores::PER_LISTENER_ONLY;
use stored::{DynamicLevel, DynamicSettings};

use std::collections::BTreeMap;

/// Why a change at run time is rejected: one variant per error code, with the message for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DynamicConfigError {
    /// `INVALID_REQUEST`.
    #[error("{0}")]
    InvalidRequest(String),
    /// `INVALID_CONFIG`.
    #[error("{0}")]
    InvalidConfig(String),
}

/// Settings that Kafka changes at run time and Klamm only at a restart.
const RESTART_ONLY: &[&str] = &[
    "config.providers",
    "listener.security.protocol.map",
    "listeners",
    "sasl.enabled.mechanisms",
    "sasl.jaas.config",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
];

/// Whether a new value takes effect at the next start, although Kafka applies it at run time.
pub fn is_fixed_at_start(name: &str) -> bool {
    RESTART_ONLY.contains(&name) || name.starts_with("ssl.") || name.starts_with("sasl.")
}

/// Thread counts. One change may at most double or halve them, as in Kafka.
const THREADS: &[&str] = &[
    "background.threads",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
];

/// The setting with this name, including those that exist only at run time.
pub(super) fn find(name: &str) -> Option<&'static Setting> {
    broker_table::find(name).or_else(|| broker_table::THROTTLES.iter().find(|setting| setting.name == name))
}

/// The list that APPEND and SUBTRACT start from if nothing was set at run time: Kafka's default.
///
/// # Errors
/// The name is unknown, or the setting is not a list.
pub fn broker_list_default(name: &str, verb: &str) -> Result<String, DynamicConfigError> {
    match find(name) {
        None => Err(DynamicConfigError::InvalidConfig(unknown(name))),
        Some(setting) if setting.kind == Kind::List => Ok(setting.default.unwrap_or_default().to_owned()),
        Some(_) => {
            let verb = verb.to_lowercase();
            let text = format!("Config value {verb} is not allowed for config key: {name}");
            Err(DynamicConfigError::InvalidConfig(text))
        }
    }
}

impl BrokerConfig {
    /// The settings that were changed at run time.
    pub fn dynamic(&self) -> &DynamicSettings {
        &self.dynamic
    }

    /// `leader.replication.throttled.rate`: bytes per second that followers may fetch from this broker's throttled replicas.
    pub fn sent_rate_max(&self) -> Option<u64> {
        self.rate("leader.replication.throttled.rate")
    }

    /// `follower.replication.throttled.rate`: bytes per second that this broker may fetch for its throttled replicas.
    pub fn copied_rate_max(&self) -> Option<u64> {
        self.rate("follower.replication.throttled.rate")
    }

    fn rate(&self, name: &str) -> Option<u64> {
        self.dynamic.string(name)?.trim().parse().ok()
    }

    /// This configuration with other dynamic settings.
    ///
    /// # Errors
    /// Kafka's message for the first value that is invalid or contradicts another one.
    pub fn with_dynamic(&self, dynamic: &DynamicSettings) -> Result<BrokerConfig, String> {
        let mut effective = self.settings.clone();
        for texts in [&dynamic.defaults, &dynamic.own] {
            effective = effective.merged_with(layer(texts)).map_err(Error::into_message)?;
        }
        let mut config = BrokerConfig::resolve(effective, self.native()).map_err(Error::into_message)?;
        if config.network.connections_max < 2 && dynamic.string("max.connections").is_some() {
            return Err(
                "max.connections must be at least 2 at run time: tools need two connections to change it again".into(),
            );
        }
        config.warnings.clone_from(&self.warnings);
        config.boot_id.clone_from(&self.boot_id);
        config.cluster_id.clone_from(&self.cluster_id);
        config.settings.clone_from(&self.settings);
        config.dynamic.clone_from(dynamic);
        Ok(config)
    }

    /// Like [`with_dynamic`](BrokerConfig::with_dynamic), for settings that are already stored. Invalid or contradictory ones have
    /// no effect and are returned with the reason. DescribeConfigs shows all of them as stored.
    pub fn with_stored(&self, stored: &DynamicSettings) -> (BrokerConfig, Vec<String>) {
        if let Ok(config) = self.with_dynamic(stored) {
            return (config, Vec::new());
        }
        let mut good = DynamicSettings::default();
        let mut pending: Vec<(DynamicLevel, &String, &String)> = Vec::new();
        pending.extend(stored.defaults.iter().map(|(name, text)| (DynamicLevel::Defaults, name, text)));
        pending.extend(stored.own.iter().map(|(name, text)| (DynamicLevel::Own, name, text)));
        // A value may only be valid together with one that comes later.
        loop {
            let before = pending.len();
            pending.retain(|(level, name, text)| {
                let more = good.with(*level, name, text);
                let is_good = self.with_dynamic(&more).is_ok();
                if is_good {
                    good = more;
                }
                !is_good
            });
            if pending.len() == before {
                break;
            }
        }
        let mut config = self.with_dynamic(&good).expect("each was validated with the others");
        let wrong = pending.into_iter().map(|(level, name, text)| {
            let reason = self.with_dynamic(&good.with(level, name, text)).err();
            format!("{name}={text}: {}", reason.expect("it was rejected before"))
        });
        let wrong = wrong.collect();
        config.dynamic.clone_from(stored);
        (config, wrong)
    }

    /// Validates a change of the dynamic settings of `level`.
    ///
    /// # Errors
    /// Kafka's error for the first setting that may not change like this.
    pub fn check_dynamic(
        &self,
        level: DynamicLevel,
        before: &DynamicSettings,
        after: &DynamicSettings,
    ) -> Result<(), DynamicConfigError> {
        let (stored, mut changed) = match level {
            DynamicLevel::Defaults => (&before.defaults, after.defaults.clone()),
            DynamicLevel::Own => (&before.own, after.own.clone()),
        };
        // A restore can store a setting that no request can. It must not block other changes.
        let is_read_only = |name: &str| find(name).is_some_and(|setting| setting.update == Update::ReadOnly);
        changed.retain(|name, text| !is_read_only(name) || stored.get(name) != Some(text));
        let changed = &changed;
        check_names(changed)?;
        let invalid = |text: String| DynamicConfigError::InvalidRequest(text);
        for (name, text) in changed {
            let setting = find(name).or_else(|| Some(listener_stores::find(name)?.1)).expect("names were checked");
            setting.parse(text).map_err(|error| invalid(error.to_string()))?;
        }
        if level == DynamicLevel::Defaults {
            let text = "Cannot update these configs at default cluster level, broker id must be specified";
            refuse_all(changed, text, |setting| setting.update == Update::PerBroker)?;
            if let Some(name) = changed.keys().find(|name| listener_stores::find(name).is_some()) {
                return Err(invalid(format!("{text}: [{name}]")));
            }
        }
        for name in THREADS.iter().chain(RESTART_ONLY) {
            let at_start = self.settings.string(name).unwrap_or_default();
            let now = before.string(name).unwrap_or(at_start);
            let then = after.string(name).unwrap_or(at_start);
            check_at_run_time(name, now.trim(), then).map_err(invalid)?;
        }
        let Err(text) = self.with_dynamic(after) else { return Ok(()) };
        // An invalid value that is already stored does not block other changes.
        let wrong_before = self.with_stored(before).1;
        let wrong_after = self.with_stored(after).1;
        let is_worse =
            wrong_after.len() > wrong_before.len() || wrong_after.iter().any(|one| !wrong_before.contains(one));
        if is_worse { Err(invalid(text)) } else { Ok(()) }
    }
}

/// Checks that apply to a change from the current value `now`, but not at a start.
fn check_at_run_time(name: &str, now: &str, text: &str) -> Result<(), String> {
    if RESTART_ONLY.contains(&name) && text.trim() != now {
        let shown = if find(name).is_some_and(Setting::is_sensitive) { "[hidden]" } else { text };
        return Err(format!(
            "Invalid value {shown} for configuration {name}: Klamm opens listeners only when it starts. Change the file and restart"
        ));
    }
    let numbers = text.trim().parse::<i64>().ok().zip(now.parse::<i64>().ok());
    let Some((new, current)) = numbers.filter(|_| THREADS.contains(&name)) else { return Ok(()) };
    let bound = match new {
        _ if new > current * 2 => "should not be greater than double",
        _ if new < current / 2 => "should be at least half",
        _ => return Ok(()),
    };
    Err(format!(
        "Invalid value org.apache.kafka.common.config.ConfigException: Dynamic thread count update validation failed for \
         {name}={new}, value {bound} the current value {current} for configuration Invalid dynamic configuration"
    ))
}

fn check_names(changed: &BTreeMap<String, String>) -> Result<(), DynamicConfigError> {
    refuse_all(changed, "Cannot update these configs dynamically", |setting| setting.update == Update::ReadOnly)?;
    let text = "These security configs can be dynamically updated only per-listener using the listener prefix";
    refuse_all(changed, text, |setting| PER_LISTENER_ONLY.contains(&setting.name))?;
    match changed.keys().find(|name| find(name).is_none() && listener_stores::find(name).is_none()) {
        Some(name) => Err(DynamicConfigError::InvalidConfig(unknown(name))),
        None => Ok(()),
    }
}

fn unknown(name: &str) -> String {
    if listener_stores::find(&name.to_lowercase()).is_some() {
        format!("Unknown config name: {name}. Write it in lower case")
    } else if has_listener_prefix(name) {
        format!(
            "'{name}' applies to a single listener and only changes with a restart: change the file and restart. Only its key store \
             and its trust store can change at run time"
        )
    } else {
        format!("Unknown config name: {name}")
    }
}

fn refuse_all(
    changed: &BTreeMap<String, String>,
    text: &str,
    is_refused: impl Fn(&Setting) -> bool,
) -> Result<(), DynamicConfigError> {
    let refused: Vec<&str> =
        changed.keys().filter_map(|name| find(name)).filter(|s| is_refused(s)).map(|s| s.name).collect();
    if refused.is_empty() {
        Ok(())
    } else {
        Err(DynamicConfigError::InvalidRequest(format!("{text}: [{}]", refused.join(", "))))
    }
}

/// The settings of the broker's table as a layer, without replication throttles, which exist only at run time.
fn layer(texts: &BTreeMap<String, String>) -> Layer {
    let assigned = texts.iter().filter_map(|(name, text)| {
        let setting = broker_table::find(name)?;
        Some(Assignment { setting, scope: String::new(), text: text.clone(), place: Place::RunTime })
    });
    Layer { typed: Vec::new(), verbatim: assigned.collect() }
}
