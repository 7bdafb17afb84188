//! Applies a changed configuration while the broker runs.

use super::is_fixed_at_start;
use crate::BrokerConfig;
use crate::error::Error;
use crate::sources::settings::Settings;
use crate::tables::broker_table;
use crate::tables::setting::Update;

impl BrokerConfig {
    /// This configuration with all values of `read` that can change at run time, and the names of those that need a restart.
    ///
    /// # Errors
    /// The combined values contradict each other.
    pub fn reloaded(&self, read: &BrokerConfig) -> Result<(BrokerConfig, Vec<&'static str>), Error> {
        let mut waiting = Vec::new();
        let mut settings: Settings = self.settings.clone();
        for setting in broker_table::all() {
            let given = (self.settings.assigned(setting.name), read.settings.assigned(setting.name));
            if given.0.map(|given| given.text.trim()) == given.1.map(|given| given.text.trim()) {
                continue;
            }
            if setting.update == Update::ReadOnly || is_fixed_at_start(setting.name) {
                waiting.push(setting.name);
            } else {
                settings.set(setting.name, given.1.cloned());
            }
        }
        let texts = |config: &BrokerConfig| -> Vec<_> {
            let given = config.settings.for_listeners().iter();
            given.map(|(name, given)| (name.clone(), given.text.trim().to_owned())).collect()
        };
        if texts(self) != texts(read) || self.settings.login_file != read.settings.login_file {
            waiting.push("settings of single listeners");
        }
        if self.native() != read.native() {
            waiting.push("keys without a name in Kafka");
        }
        let mut config = BrokerConfig::resolve(settings, self.native())?;
        config.cluster_id.clone_from(&self.cluster_id);
        Ok((config.with_stored(&self.dynamic).0, waiting))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Flags;

    #[test]
    fn a_reload_applies_dynamic_settings_and_lists_the_others() {
        let parse = |text| BrokerConfig::parse("klamm.toml", text, &Flags::default()).unwrap();
        let before = parse("[topics]\nretention = \"1h\"\n[kafka]\n\"message.max.bytes\" = 5000\n");
        let read = parse(
            "[node]\nid = 7\n[topics]\nretention = \"2h\"\n[admin]\nwrite = true\n[kafka]\n\"max.connections\" = 9\n",
        );
        let (after, waiting) = before.reloaded(&read).unwrap();
        assert_eq!((after.network.connections_max, after.log.message_bytes_max), (9, read.log.message_bytes_max));
        assert_eq!(after.log.retention, read.log.retention);
        assert_eq!(after.node_id, before.node_id);
        assert_eq!(waiting, ["broker.id", "node.id", "keys without a name in Kafka"]);
        assert_eq!(after.reloaded(&after).unwrap(), (after.clone(), Vec::new()));
        let read = parse("[kafka]\nssl.keystore.location = \"/x\"\nlistener.name.a.ssl.keystore.location = \"/x\"\n");
        let (_, waiting) = after.reloaded(&read).unwrap();
        assert!(waiting.contains(&"ssl.keystore.location") && waiting.contains(&"settings of single listeners"));
    }
}
