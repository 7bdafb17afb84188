//! The features that this version supports (KIP-584): capabilities of the cluster, each with a level that all nodes agree on.
//!
//! Invariants: the finalized level of a feature is within its supported range, or the broker does not start. A range includes a level only
//! if everything that the level promises is implemented. As in Kafka, features whose only level is 0 are not listed.
//!
//! * `transaction.version` determines the transaction protocol. At 2, each transaction has its own epoch (KIP-890). Older clients use
//!   the old protocol, which works at every level.
//! * `group.version` 1 enables groups with the consumer protocol (KIP-848).
//! * `share.version` 1 enables share groups (KIP-932), 2 their dead letters (KIP-1191).
//! * `streams.version` 1 enables streams groups (KIP-1071).
//! * `metadata.version` determines the content of the metadata. The supported levels are those of Kafka 4.1 to 4.4.
//!   `docs/internals/decisions/0008-features.md` has the reasons.
//!
//! At each start, a single broker also enables the features that are missing from its log, with these exceptions:
//!
//! * A feature that you have set to level 0 stays disabled.
//! * The broker enables nothing while its metadata still lists it as a cluster's controller, because in a cluster a
//!   missing feature means "disabled".
//!
//! Dead letters normally need `share.version` 2. Klamm also writes them at level 1, if every registered broker supports
//! level 2. In ApiVersions, the epoch of the finalized features is the offset up to which the node has applied the
//! metadata log.

use std::ops::RangeInclusive;

/// A feature with its supported levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Feature {
    /// Its name in Kafka.
    pub name: &'static str,
    /// The supported levels.
    pub levels: RangeInclusive<i16>,
    /// The level in a new cluster; 0 if it is not finalized there.
    pub initial: i16,
}

/// The levels of a feature that a node supports (KIP-584).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SupportedFeature {
    /// Its name.
    pub name: String,
    /// The lowest supported level.
    pub min_level: i16,
    /// The highest supported level.
    pub max_level: i16,
}

impl SupportedFeature {
    /// The feature with which a broker registers the boot id of its machine.
    pub fn for_boot_id(boot_id: &str) -> SupportedFeature {
        SupportedFeature { name: format!("{BOOT_ID_PREFIX}{boot_id}"), min_level: 0, max_level: 1 }
    }

    pub(super) fn boot_id(&self) -> Option<&str> {
        self.name.strip_prefix(BOOT_ID_PREFIX)
    }
}

impl From<&Feature> for SupportedFeature {
    fn from(feature: &Feature) -> SupportedFeature {
        let (min_level, max_level) = (*feature.levels.start(), *feature.levels.end());
        SupportedFeature { name: feature.name.to_owned(), min_level, max_level }
    }
}

/// The feature that determines the content of the metadata.
pub const METADATA_VERSION: &str = "metadata.version";

/// `IBP_4_1_IV1` of Kafka's `MetadataVersion`.
const METADATA_VERSION_4_1: i16 = 27;
/// The lowest supported level of `metadata.version`.
pub const METADATA_VERSION_MIN: i16 = METADATA_VERSION_4_1;
/// `IBP_4_3_IV0`, which adds cordoned log directories. Brokers need not have any. Lower levels would lose them.
pub const METADATA_VERSION_4_3: i16 = 30;
/// `IBP_4_4_IV1`, which adds ranges of addresses to ACLs.
pub const METADATA_VERSION_ADDRESS_RANGES: i16 = 32;
/// `IBP_4_4_IV2`, which adds the record that unregisters a controller.
pub const METADATA_VERSION_4_4: i16 = 33;

/// The feature of eligible leader replicas (KIP-966).
pub const ELR_VERSION: &str = "eligible.leader.replicas.version";
/// The feature of lists of voters in the metadata log (KIP-853), with its level there. It is not among the finalized features.
pub const KRAFT_VERSION: (&str, i16) = ("kraft.version", 1);

/// The feature of share groups.
pub const SHARE_VERSION: &str = "share.version";
/// The level of [`SHARE_VERSION`] with dead letters. Kafka 4.3 does not support it.
pub const SHARE_VERSION_DEAD_LETTERS: i16 = 2;
/// The feature of streams groups.
pub const STREAMS_VERSION: &str = "streams.version";
/// A feature that Klamm's brokers name when they register, and that is never finalized: their share groups support delays and order per
/// key.
pub const RECORD_SELECTION: Feature = Feature { name: "klamm.share.selection.version", levels: 0..=1, initial: 0 };
/// A feature that Klamm's brokers name when they register in a cluster, and that is never finalized: they report the logs of partitions
/// without a leader.
pub const LOG_REPORTS: Feature = Feature { name: "klamm.log.reports.version", levels: 0..=1, initial: 0 };
/// A feature that Klamm's brokers name when they register, and that is never finalized: they support mirrored topics.
pub const MIRRORS: Feature = Feature { name: "klamm.mirror.version", levels: 0..=1, initial: 0 };
/// A feature that Klamm's brokers name when they register in a cluster, and that is never finalized: they append all markers of a request
/// before they wait for any.
pub const MARKER_BATCHES: Feature = Feature { name: "klamm.marker.batches.version", levels: 0..=1, initial: 0 };
/// A feature that a broker names when it registers if it checks the contracts of topics. It is never finalized.
pub const CONTRACTS: Feature = Feature { name: "klamm.contracts.version", levels: 0..=1, initial: 0 };
/// A feature that a broker names when it registers if it has a bucket. It is never finalized.
pub const BUCKET: Feature = Feature { name: "klamm.bucket.version", levels: 0..=1, initial: 0 };
/// A feature that a controller names when it registers if it responds to pings. It is never finalized.
pub const PINGS: Feature = Feature { name: "klamm.pings.version", levels: 0..=1, initial: 0 };
/// A feature that a broker names when it registers in a cluster if it probes its links to other brokers. It is never finalized.
pub const LINK_PROBES: Feature = Feature { name: "klamm.link.probes.version", levels: 0..=1, initial: 0 };
/// A feature that a broker or controller names when it registers if it grants leases and respects them. It is never finalized.
pub const LEASES: Feature = Feature { name: "klamm.leases.version", levels: 0..=1, initial: 0 };
/// A feature that a broker names when it registers in a cluster if its file system ignores upper and lower case. It is never finalized.
pub const IGNORES_CASE: Feature = Feature { name: "klamm.ignores.case.version", levels: 0..=1, initial: 0 };
/// The start of the name of a feature that is never finalized. A broker in a cluster registers it with its machine's boot id as the rest.
/// Any controller stores the names of features, so all brokers get the id with the metadata, before this one can join an ISR.
const BOOT_ID_PREFIX: &str = "klamm.boot.id.";

/// The features that this version supports. The level of the cluster must be within the range, and a feature that is not listed must be at
/// level 0. The initial levels are those of a new cluster of Kafka 4.4.
pub const CLUSTER_FEATURES: &[Feature] = &[
    Feature { name: ELR_VERSION, levels: 0..=1, initial: 1 },
    Feature { name: "group.version", levels: 0..=1, initial: 1 },
    Feature { name: KRAFT_VERSION.0, levels: 0..=1, initial: 0 },
    Feature {
        name: METADATA_VERSION,
        levels: METADATA_VERSION_4_1..=METADATA_VERSION_4_4,
        initial: METADATA_VERSION_4_4,
    },
    Feature { name: SHARE_VERSION, levels: 0..=2, initial: SHARE_VERSION_DEAD_LETTERS },
    Feature { name: STREAMS_VERSION, levels: 0..=1, initial: 1 },
    Feature { name: "transaction.version", levels: 0..=2, initial: 2 },
];
