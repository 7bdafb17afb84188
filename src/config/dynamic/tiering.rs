//! The settings of tiered storage in which those of a topic and of the broker meet.
//!
//! Source: `LogConfig.validateTopicLogConfigValues`.

use crate::BrokerConfig;
use crate::model::log::Layers;
use crate::model::tier::{TierLimits, Tiering};
use crate::sources::settings::Settings;
use crate::tables::value::Value;
use std::collections::BTreeMap;

/// The value of a local retention that stands for the topic's retention.
const SAME: i64 = -2;
const UNLIMITED: i64 = -1;

impl BrokerConfig {
    pub fn tier_limits(&self) -> TierLimits {
        let rate = |name| self.effective.number(name).unsigned_abs();
        TierLimits {
            upload_bytes_per_second: rate("remote.log.manager.copy.max.bytes.per.second"),
            download_bytes_per_second: rate("remote.log.manager.fetch.max.bytes.per.second"),
            search_timeout: self.effective.duration("remote.list.offsets.request.timeout.ms"),
        }
    }

    /// The defaults that decide when records and offsets expire, where they differ from those of an empty configuration.
    pub fn retention_defaults(&self) -> Vec<(String, String)> {
        let names = [
            "log.cleanup.policy",
            "log.cleaner.min.compaction.lag.ms",
            "log.cleaner.delete.retention.ms",
            "log.retention.ms",
            "log.retention.bytes",
            "log.local.retention.ms",
            "log.local.retention.bytes",
            "log.cleaner.max.compaction.lag.ms",
            "log.message.timestamp.type",
            "log.roll.ms",
            "log.segment.bytes",
            "offsets.retention.minutes",
        ];
        let changed = |name: &str| {
            let value = self.effective.effective_string(name)?;
            (Some(&value) != Settings::default().effective_string(name).as_ref()).then(|| (name.to_owned(), value))
        };
        names.into_iter().filter_map(changed).collect()
    }

    /// Checks the settings of a tiered topic against each other.
    ///
    /// # Errors
    /// The contradiction.
    pub fn check_tiering(&self, overrides: &BTreeMap<String, String>) -> Result<(), String> {
        let layers = Layers { overrides, broker: &self.effective };
        if matches!(layers.value("cleanup.policy"), Ok(Value::List(all)) if all.iter().any(|one| one == "compact")) {
            return Err("A compacted topic cannot have remote.storage.enable=true. A backup includes it anyway.".into());
        }
        let number = |name| layers.number(name).map_err(|error| error.to_string());
        for (name, local_name) in [("retention.ms", "local.retention.ms"), ("retention.bytes", "local.retention.bytes")]
        {
            let total = number(name)?;
            let local = number(local_name)?;
            if total >= 0 && (local == UNLIMITED || local > total) {
                return Err(format!("{local_name} ({local}) must not keep more than {name} ({total})."));
            }
            // A mirror changes the retention by itself.
            let is_mirrored = overrides.contains_key(crate::Mirrored::NAME);
            if Tiering::from_configs(overrides) == Tiering::Paused && !is_mirrored && local != SAME && local != total {
                return Err(format!(
                    "With remote.log.copy.disable=true, new records stay on the disk. Set {local_name} to -2, or to the value of {name}."
                ));
            }
        }
        Ok(())
    }
}
