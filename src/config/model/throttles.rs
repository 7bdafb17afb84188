//! The replicas whose replication is throttled.
//!
//! Source: `ReplicationQuotaManager`, `TopicConfigHandler.parseThrottledPartitions`, `BrokerConfigHandler`.

use crate::types::{BrokerId, PartitionIndex};
use std::collections::{BTreeMap, BTreeSet};

/// The partitions of a topic that a broker replicates at a limited rate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Throttled {
    /// None.
    #[default]
    Nothing,
    /// All.
    Everything,
    /// Some.
    Partitions(BTreeSet<PartitionIndex>),
}

impl Throttled {
    /// Reads the topic's setting `name` for one broker: `*`, or a list of PARTITION:BROKER.
    pub(crate) fn for_broker(overrides: &BTreeMap<String, String>, name: &str, broker: BrokerId) -> Throttled {
        let text = overrides.get(name).map(|text| text.trim()).unwrap_or_default();
        if text == "*" {
            return Throttled::Everything;
        }
        let replicas = text.split(',').filter_map(|replica| {
            let (partition, of) = replica.trim().split_once(':')?;
            (of.parse() == Ok(broker.0)).then_some(PartitionIndex(partition.parse().ok()?))
        });
        let partitions: BTreeSet<_> = replicas.collect();
        if partitions.is_empty() { Throttled::Nothing } else { Throttled::Partitions(partitions) }
    }

    /// Whether this partition is throttled.
    pub fn contains(&self, partition: PartitionIndex) -> bool {
        match self {
            Throttled::Nothing => false,
            Throttled::Everything => true,
            Throttled::Partitions(partitions) => partitions.contains(&partition),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_replicas_of_this_broker_are_throttled() {
        let throttles = |text: &str| {
            let overrides = BTreeMap::from([("name".to_owned(), text.to_owned())]);
            let throttled = Throttled::for_broker(&overrides, "name", BrokerId(2));
            [0, 1, 7].map(|index| throttled.contains(PartitionIndex(index)))
        };
        assert_eq!(throttles(""), [false; 3]);
        assert_eq!(throttles(" * "), [true; 3]);
        assert_eq!(throttles("0:1,1:2, 7:2"), [false, true, true]);
        assert_eq!(throttles("0:12"), [false; 3]);
    }
}
