//! The random choices of a round. They depend on the seed alone.

use std::time::Duration;

use super::site::IDS;
use crate::support::random::Random;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disaster {
    /// The victim ends, and never returns.
    NodeGone,
    NodeFrozen,
    NodeCutOff,
    DiskFull,
    DiskFails,
    DiskHangs,
    /// The victim starts again with an empty directory.
    Wipe,
    /// The victim starts again with its partitions, but without its metadata log.
    WipeMetadata,
    /// The victim alone is restored from a backup.
    RestoreOne,
    /// All nodes end at once, and return.
    AllDown,
    /// All nodes end at once, and the victim returns with an empty directory.
    AllDownAndWipe,
    /// All nodes end at once, and the victim returns only after the others serve.
    AllDownAndOneLate,
    /// All nodes end at once, and the victim never returns.
    AllDownAndOneGone,
    /// All nodes end at once, and only the victim keeps its disk.
    MajorityGone,
    /// All nodes end at once, and start at other addresses.
    Move,
    /// All nodes are restored from backups.
    Restore,
    /// Backups of all nodes run as a second cluster, beside the first.
    StartCopy,
    /// A bit flips in a record of the victim.
    DamagedRecord,
    /// The same in all replicas.
    DamagedEverywhere,
    /// Only the victim keeps an intact metadata log.
    MostMetadataDamaged,
    AllMetadataDamaged,
    /// The victim starts once without its volume.
    MissingVolume,
    /// `klamm cluster recover` runs on the victim while the others work.
    NeedlessRecovery,
    /// It runs on the victim, whose metadata is old.
    OutdatedRecovery,
    /// `klamm cluster elect` gives up records of the victim, which returns.
    EarlyElection,
    WrongClock,
}

use Disaster::*;

const DISASTERS: [Disaster; 26] = [
    NodeGone,
    NodeFrozen,
    NodeCutOff,
    DiskFull,
    DiskFails,
    DiskHangs,
    Wipe,
    WipeMetadata,
    RestoreOne,
    AllDown,
    AllDownAndWipe,
    AllDownAndOneLate,
    AllDownAndOneGone,
    MajorityGone,
    Move,
    Restore,
    StartCopy,
    DamagedRecord,
    DamagedEverywhere,
    MostMetadataDamaged,
    AllMetadataDamaged,
    MissingVolume,
    NeedlessRecovery,
    OutdatedRecovery,
    EarlyElection,
    WrongClock,
];

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Stop,
    Kill,
    PowerCut,
}

#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub disaster: Disaster,
    pub victim: u8,
    pub end: End,
    /// A node that is killed first, and misses records and metadata until the disaster.
    pub lagging: Option<u8>,
    /// Before the disaster, each partition is trimmed to so many records.
    pub trim: Option<i64>,
    /// The time between the starts of two nodes.
    pub stagger: Duration,
    /// Selects the damaged byte, or a variant of the disaster.
    pub place: u64,
}

/// The disasters that `KLAMM_TEST_DISASTERS` names, separated by commas, or else all.
pub fn selected() -> Vec<Disaster> {
    let Ok(names) = std::env::var("KLAMM_TEST_DISASTERS") else { return DISASTERS.into() };
    let find = |name| DISASTERS.into_iter().find(|disaster| format!("{disaster:?}") == name);
    names.split(',').map(|name| find(name).unwrap_or_else(|| panic!("{name} is none of {DISASTERS:?}"))).collect()
}

/// Draws the rounds of a run. Each disaster occurs once before any is repeated.
pub fn draw(random: &mut Random, disasters: &[Disaster], rounds: usize) -> Vec<Plan> {
    let mut left = Vec::new();
    let draw_one = |_| {
        if left.is_empty() {
            left = disasters.to_vec();
        }
        let disaster = left.swap_remove(random.below(left.len()));
        Plan {
            disaster,
            victim: *random.pick(&IDS),
            end: *random.pick(&[End::Stop, End::Kill, End::Kill, End::PowerCut, End::PowerCut]),
            lagging: random.one_in(3).then(|| *random.pick(&IDS)),
            // Every run has a new replica of a trimmed log.
            trim: (random.one_in(2) || disaster == Wipe).then(|| random.below(40)),
            stagger: Duration::from_millis(*random.pick(&[0, 0, 50, 700])),
            place: random.below(1000),
        }
    };
    (0..rounds).map(draw_one).collect()
}
