//! What a seed decides before a history begins: the settings of the topic, and what its operator does.
//!
//! The topic is with or without `flush.messages=1`, compaction and DeleteRecords. The operator changes the voters,
//! wipes one node's disk, or restores one node from a backup (with or without its metadata log).

use crate::coordinator::transaction::TransactionProtocol;
use crate::runtime::simulation::PlantedFault;
use crate::types::BrokerId;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) flush: Flush,
    pub(super) is_compacted: bool,
    pub(super) is_tiered: bool,
    /// Whether clients send DeleteRecords.
    pub(super) has_trims: bool,
    /// Whether the failure detector takes running nodes for dead, and not only for silent.
    pub(super) fakes_deaths: bool,
    pub(super) transactions: TransactionProtocol,
    pub(super) operator: Operator,
    pub(super) planted: Option<PlantedFault>,
}

/// When the topic's records are synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flush {
    EachRecord,
    Never,
}

/// The operator's part in a history. A mixture, or a second node, could remove the majority of the metadata logs for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    ChangesVoters,
    /// Gives this node an empty disk.
    Wipes(BrokerId),
    /// Gives this node an older copy of its data directory.
    Restores(BrokerId),
}

impl Plan {
    pub(super) fn draw(seed: u64) -> Plan {
        let below =
            |purpose: &str, end: u64| BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, purpose)) % end;
        let victim = BrokerId(1 + below("victim", 3) as i32);
        let operators = [Operator::ChangesVoters, Operator::Wipes(victim), Operator::Restores(victim)];
        Plan {
            seed,
            flush: if below("flush", 2) == 0 { Flush::EachRecord } else { Flush::Never },
            is_compacted: below("compaction", 3) == 0,
            is_tiered: false,
            has_trims: below("trims", 2) == 0,
            fakes_deaths: below("lies", 4) == 0,
            transactions: if below("transactions", 2) == 0 { TransactionProtocol::V1 } else { TransactionProtocol::V2 },
            operator: operators[below("operator", 3) as usize],
            planted: None,
        }
    }

    /// For a test that chooses its faults itself: the topic keeps all records.
    pub(super) fn plain() -> Plan {
        Plan { flush: Flush::Never, is_compacted: false, has_trims: false, ..Plan::draw(1) }
    }

    pub(super) fn topic_settings(&self) -> Vec<(&'static str, &'static str)> {
        let mut settings = vec![("retention.ms", "-1")];
        if self.flush == Flush::EachRecord {
            settings.push(("flush.messages", "1"));
        }
        if self.is_compacted || self.has_trims || self.is_tiered {
            settings.extend([("segment.ms", "400"), ("file.delete.delay.ms", "100")]);
        }
        if self.is_tiered {
            // With 0, even the active segment leaves the disk.
            let local_bytes = if self.seed.is_multiple_of(2) { "0" } else { "200" };
            settings.extend([("remote.storage.enable", "true"), ("local.retention.bytes", local_bytes)]);
        }
        if self.is_compacted {
            settings.extend([
                ("cleanup.policy", "compact,delete"),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("delete.retention.ms", "300"),
                ("message.timestamp.after.max.ms", "0"),
            ]);
        }
        settings
    }
}
