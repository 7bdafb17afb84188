//! Applies a changed configuration while the broker runs.

use super::is_fixed_at_start;
use crate::BrokerConfig;
use crate::StartTopic;
use crate::error::Error;
use crate::sources::assignment::Assignment;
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
        let (before, after) = (self.settings.for_listeners(), read.settings.for_listeners());
        let text = |given: Option<&Assignment>| given.map(|given| given.text.trim().to_owned());
        for (name, given) in before.iter().chain(after) {
            if text(before.get(name)) != text(after.get(name)) && !waiting.contains(&given.setting.name) {
                waiting.push(given.setting.name);
            }
        }
        if self.settings.login_file != read.settings.login_file {
            waiting.push("java.security.auth.login.config");
        }
        if self.native() != read.native() {
            waiting.extend(self.native_texts.changed(&read.native_texts));
        }
        waiting.extend((self.mirrors != read.mirrors).then_some("[mirror.NAME]"));
        waiting.extend((self.admin.ingest.webhooks != read.admin.ingest.webhooks).then_some("[ingest.webhook.NAME]"));
        let is_new = |topic: &StartTopic| self.start_topics.iter().all(|known| known.name != topic.name);
        waiting.extend(read.start_topics.iter().any(is_new).then_some("[topic.NAME]"));
        let mut config = BrokerConfig::resolve(settings, self.native())?;
        config.boot_id.clone_from(&self.boot_id);
        config.cluster_id.clone_from(&self.cluster_id);
        Ok((config.with_stored(&self.dynamic).0, waiting))
    }

    /// The settings of file, environment and command line that have no effect, because another value was set at run time.
    #[doc(hidden)]
    pub fn hidden_settings(&self) -> Vec<String> {
        let mut hidden = Vec::new();
        for setting in broker_table::all().iter().filter(|setting| self.settings.is_explicit(setting.name)) {
            let names = setting.family.names(setting.name);
            let first = names[0];
            let is_set = names.into_iter().any(|name| self.dynamic.string(name).is_some());
            let value = |settings: &Settings| settings.effective_string(first).map(|text| setting.normalized(&text));
            hidden.extend((is_set && value(&self.settings) != value(&self.effective)).then(|| setting.name.to_owned()));
        }
        let differs = |(name, given): &(&String, &Assignment)| {
            self.dynamic.string(name).is_some_and(|text| text.trim() != given.text.trim())
        };
        hidden.extend(self.settings.for_listeners().iter().filter(differs).map(|(name, _)| name.clone()));
        hidden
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
        assert_eq!(waiting, ["broker.id", "node.id", "admin.write"]);
        assert_eq!(after.reloaded(&after).unwrap(), (after.clone(), Vec::new()));
        let read = parse("[kafka]\nssl.keystore.location = \"/x\"\nlistener.name.a.ssl.keystore.location = \"/x\"\n");
        let (_, waiting) = after.reloaded(&read).unwrap();
        assert!(waiting.contains(&"ssl.keystore.location"));
        let read = parse("[topic.new]\n[kafka]\nlistener.name.a.ssl.client.auth = \"required\"\n");
        assert_eq!(after.reloaded(&read).unwrap().1, ["ssl.client.auth", "[topic.NAME]"]);
    }
}
