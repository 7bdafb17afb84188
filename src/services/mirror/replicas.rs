//! Decides how many replicas a copy needs, and how many of them in sync. These are pure functions.

use super::source::SourceTopic;
use crate::client::admin::TopicSetting;
use crate::config::MirrorConfig;

pub(super) const MIN_ISR: &str = "min.insync.replicas";

/// How safe a topic is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Safety {
    pub(super) replicas: usize,
    pub(super) min_isr: usize,
}

impl Safety {
    pub(super) fn at_source(topic: &SourceTopic, settings: &[TopicSetting]) -> Safety {
        let min_isr = settings.iter().find(|one| one.name == MIN_ISR).and_then(|one| one.value.parse().ok());
        Safety { replicas: topic.replicas, min_isr: min_isr.unwrap_or(1).min(topic.replicas) }
    }

    /// The replicas that a new copy needs in a cluster with so many brokers.
    ///
    /// # Errors
    /// They are too few.
    pub(super) fn needed_replicas(self, mirror: &MirrorConfig, brokers: usize) -> Result<usize, String> {
        if brokers < self.replicas && !accepts_fewer(mirror, brokers) {
            return Err(format!(
                "it has {} replicas at the source, and this cluster has {brokers} brokers. Add brokers, or set `fewer_replicas = true`",
                self.replicas
            ));
        }
        Ok(self.replicas.min(brokers))
    }

    /// Why an existing copy with so many replicas is less safe than its original.
    pub(super) fn weakness(self, mirror: &MirrorConfig, brokers: usize, replicas: usize) -> Option<String> {
        let needed = self.replicas;
        (replicas < needed && !accepts_fewer(mirror, brokers)).then(|| {
            format!(
                "it has {needed} replicas at the source, and {replicas} here. Run `klamm cluster rebalance --replicas {needed}`, or set \
                 `fewer_replicas = true`"
            )
        })
    }

    /// The minimum ISR of a copy with so many replicas. One with fewer than its original still survives the loss of a broker.
    pub(super) fn needed_min_isr(self, mirror: &MirrorConfig, replicas: usize) -> usize {
        if mirror.excluded_settings.matches(MIN_ISR) {
            1
        } else if replicas < self.replicas {
            self.min_isr.min(replicas.saturating_sub(1)).max(1)
        } else {
            self.min_isr
        }
    }
}

fn accepts_fewer(mirror: &MirrorConfig, brokers: usize) -> bool {
    brokers == 1 || mirror.accepts_fewer_replicas
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_broker_or_the_setting_accepts_fewer_replicas() {
        let source = Safety { replicas: 3, min_isr: 2 };
        let strict = MirrorConfig::new("prod");
        let lenient = MirrorConfig { accepts_fewer_replicas: true, ..strict.clone() };
        assert_eq!([1, 2, 5].map(|brokers| source.needed_replicas(&strict, brokers).ok()), [Some(1), None, Some(3)]);
        assert_eq!(source.needed_replicas(&lenient, 2), Ok(2));
        assert_eq!([1, 2, 3].map(|replicas| source.needed_min_isr(&strict, replicas)), [1, 1, 2]);
        assert_eq!([&strict, &lenient].map(|mirror| source.weakness(mirror, 3, 1).is_some()), [true, false]);
    }
}
