//! The defaults of topics in a cluster, where the settings of a broker, of the controllers and of the metadata meet.
//!
//! Invariant: the `min.insync.replicas` in the metadata applies to all nodes. A new cluster stores it with its first records.
//!
//! Source: `DefaultAutoTopicCreationManager`, `ActivationRecordsGenerator`.

use crate::BrokerConfig;

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The replication factors of topics that have no `min.insync.replicas` of their own.
const REPLICATION_FACTORS: [&str; 2] = ["default.replication.factor", "offsets.topic.replication.factor"];

impl BrokerConfig {
    /// `num.partitions`, if this node sets it.
    pub fn explicit_partitions(&self) -> Option<i32> {
        let name = "num.partitions";
        self.settings.is_explicit(name).then(|| i32::try_from(self.settings.number(name)).expect("an INT"))
    }

    /// `default.replication.factor`, if this node sets it.
    pub fn explicit_replication_factor(&self) -> Option<i16> {
        let name = "default.replication.factor";
        self.settings.is_explicit(name).then(|| self.settings.short(name))
    }

    /// The replication factor of a coordinator's topic with this `configured` one, while so many brokers are registered. `None`: one
    /// replica, because no other broker can join this one.
    pub fn internal_replication_factor(&self, configured: i16, brokers: usize) -> Option<i16> {
        self.cluster.as_ref()?;
        // A broker with its own controller may be meant to stay alone, whatever its file says about replicas.
        let own_controller = self.controller.as_ref().filter(|own| own.bootstrap.is_empty());
        let nodes = own_controller.and_then(|own| i16::try_from(own.voters.len().max(brokers)).ok());
        Some(nodes.map_or(configured, |nodes| configured.min(nodes)))
    }

    /// The `min.insync.replicas` of a cluster that this node founds. The value that three voters imply does not apply if topics get two
    /// replicas, because they would take no writes while one broker is down.
    pub fn initial_min_insync_replicas(&self) -> u32 {
        let has_two_replicas = REPLICATION_FACTORS.iter().any(|name| self.settings.number(name) == 2);
        if has_two_replicas && !self.settings.is_explicit(MIN_INSYNC_REPLICAS) {
            return 1;
        }
        self.settings.count(MIN_INSYNC_REPLICAS)
    }

    /// A warning if the `min.insync.replicas` that applies is not what this node's settings suggest. `of_cluster` is the value in the
    /// metadata.
    pub fn min_insync_replicas_warning(&self, of_cluster: Option<u32>) -> Option<String> {
        let own = self.settings.count(MIN_INSYNC_REPLICAS);
        let applied = of_cluster.unwrap_or(own);
        let command = |count: u32| format!("klamm config set broker '' {MIN_INSYNC_REPLICAS}={count}");
        if self.settings.is_explicit(MIN_INSYNC_REPLICAS) {
            return (applied != own).then(|| {
                format!(
                    "{MIN_INSYNC_REPLICAS}={own} has no effect, because the cluster has the value {applied}. To change that for all \
                     brokers, run: {}",
                    command(own)
                )
            });
        }
        let mut factors = REPLICATION_FACTORS.into_iter().filter(|name| self.settings.is_explicit(name));
        let name = factors.find(|name| (2..=i64::from(applied)).contains(&self.settings.number(name)))?;
        let replicas = self.settings.count(name);
        Some(format!(
            "the cluster has {MIN_INSYNC_REPLICAS}={applied}, so with {name}={replicas}, writes with acks=all fail while one replica is \
             down. To accept that, set {MIN_INSYNC_REPLICAS}={applied} on this node. To allow such writes, run: {}",
            command(replicas - 1)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Flags;

    fn voter(overrides: &[&str]) -> BrokerConfig {
        let all = ["controller.quorum.voters=1@a:1,2@b:1,3@c:1"].iter().chain(overrides);
        let flags = Flags { overrides: all.map(ToString::to_string).collect(), ..Flags::default() };
        BrokerConfig::parse("", "", &flags).unwrap()
    }

    #[test]
    fn implied_values_are_not_explicit() {
        let explicit = |config: BrokerConfig| (config.explicit_partitions(), config.explicit_replication_factor());
        assert_eq!(explicit(voter(&[])), (None, None));
        assert_eq!(explicit(voter(&["num.partitions=1", "default.replication.factor=3"])), (Some(1), Some(3)));
    }

    #[test]
    fn a_single_broker_ignores_the_settings_of_replication() {
        let overrides = vec!["replica.lag.time.max.ms=7".into(), "replica.selector.class=Unknown".into()];
        let config = BrokerConfig::parse("", "", &Flags { overrides, ..Flags::default() }).unwrap();
        assert_eq!(config.internal_replication_factor(3, 1), None);
        assert_eq!((config.replicas().lag_max.as_secs(), config.replicas().selects_by_rack), (30, false));
    }

    #[test]
    fn a_new_cluster_with_two_replicas_needs_one_in_sync() {
        for (overrides, expected) in [
            (&[][..], 2),
            (&["default.replication.factor=3"], 2),
            (&["default.replication.factor=2"], 1),
            (&["offsets.topic.replication.factor=2"], 1),
            (&["default.replication.factor=2", "min.insync.replicas=2"], 2),
        ] {
            let config = voter(overrides);
            assert_eq!(config.initial_min_insync_replicas(), expected, "{overrides:?}");
            assert_eq!(config.min_insync_replicas_warning(Some(expected)), None, "{overrides:?}");
        }
    }

    #[test]
    fn an_existing_cluster_keeps_its_value_and_warns() {
        let config = voter(&["default.replication.factor=2"]);
        assert_eq!(config.log.insync_replicas_min, 2, "a cluster that began as a single broker has no stored value");
        for of_cluster in [Some(2), None] {
            let warning = config.min_insync_replicas_warning(of_cluster).unwrap();
            assert!(warning.ends_with("klamm config set broker '' min.insync.replicas=1"), "{warning}");
        }
        let warning = voter(&["min.insync.replicas=2"]).min_insync_replicas_warning(Some(1)).unwrap();
        assert!(warning.starts_with("min.insync.replicas=2 has no effect"), "{warning}");
    }
}
