//! Chooses the replicas of new partitions.
//!
//! Invariants:
//! * the replicas of a partition are spread over the racks, and leaders take turns over racks and brokers;
//! * fenced brokers never lead. They are used only if there are too few others, or to spread a partition over racks: a placement lasts
//!   longer than a restart;
//! * brokers that are shutting down, or whose directories are all cordoned, get no replicas. One that has stopped is fenced;
//! * the same start yields the same placement, so that a topic can continue it when it grows.
//!
//! After each round over all brokers their order changes, so that partitions do not always have the same followers.
//!
//! The algorithm and the messages are those of Kafka's `StripedReplicaPlacer`, which also uses racks without an unfenced broker when it
//! has enough others.

use super::TopicError;
use crate::config::Mirrored;
use crate::metadata::{Broker, ClusterImage, PartitionRegistration, Placement, directory_id};
use crate::types::{BrokerId, LeaderEpoch, PartitionEpoch, Random};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Brokers that take turns.
#[derive(Default)]
struct Ring {
    brokers: Vec<BrokerId>,
    start: usize,
    /// How many brokers the current partition has got.
    taken: usize,
}

/// The brokers of a rack.
#[derive(Default)]
struct Rack {
    unfenced: Ring,
    fenced: Ring,
}

/// The brokers that can get replicas, by rack. Brokers without a rack form one.
struct Racks {
    racks: Vec<Rack>,
    /// The rack of the next leader.
    next: usize,
    random: Random,
}

/// Places partitions. `start` selects the first broker, so that the first partitions of all topics do not share one.
pub(super) fn place(
    image: &ClusterImage,
    partitions: i32,
    replication_factor: i16,
    start: u128,
) -> Result<Vec<PartitionRegistration>, TopicError> {
    let fails = |reason: String| {
        let text = format!("Unable to replicate the partition {replication_factor} time(s): {reason}");
        Err(TopicError::InvalidReplicationFactor(text))
    };
    let is_usable =
        |broker: &&Broker| (broker.fenced || !broker.in_controlled_shutdown) && broker.has_uncordoned_directory();
    let usable: Vec<&Broker> = image.brokers.values().filter(is_usable).collect();
    let unfenced = usable.iter().filter(|broker| !broker.fenced).count();
    if unfenced == 0 {
        return fails("All brokers are currently fenced.".into());
    }
    let wanted = usize::try_from(replication_factor).unwrap_or(0);
    if wanted > usable.len() {
        return fails(format!(
            "The target replication factor of {replication_factor} cannot be reached because only {} broker(s) are \
             registered or some brokers have all their log directories cordoned.",
            usable.len()
        ));
    }
    let mut racks = Racks::new(&usable, wanted, start);
    let placed = (0..usize::try_from(partitions).unwrap_or(0)).map(|partition| {
        if partition > 0 && partition % unfenced == 0 {
            racks.shuffle();
        }
        led(image, racks.next_replicas(wanted))
    });
    Ok(placed.collect())
}

impl Ring {
    fn take(&mut self) -> Option<BrokerId> {
        let place = (self.taken < self.brokers.len()).then(|| (self.start + self.taken) % self.brokers.len())?;
        self.taken += 1;
        Some(self.brokers[place])
    }

    /// Begins the next partition. Its first broker is another one if this partition had any.
    fn advance(&mut self) {
        self.start += usize::from(self.taken > 0);
        self.taken = 0;
    }
}

impl Rack {
    fn rings(&mut self) -> [&mut Ring; 2] {
        [&mut self.unfenced, &mut self.fenced]
    }
}

impl Racks {
    fn new(brokers: &[&Broker], replication_factor: usize, start: u128) -> Racks {
        let mut racks = BTreeMap::<Option<&str>, Rack>::new();
        for broker in brokers {
            let rack = racks.entry(broker.rack.as_deref()).or_default();
            let ring = if broker.fenced { &mut rack.fenced } else { &mut rack.unfenced };
            ring.brokers.push(broker.id);
        }
        let mut random = Random::new((start ^ (start >> 64)) as u64);
        let mut racks: Vec<Rack> = racks.into_values().collect();
        let is_working = |rack: &Rack| !rack.unfenced.brokers.is_empty();
        if racks.iter().filter(|rack| is_working(rack)).count() >= replication_factor {
            racks.retain(is_working);
        }
        for ring in racks.iter_mut().flat_map(Rack::rings) {
            ring.start = random.below(ring.brokers.len());
        }
        let next = random.below(racks.len());
        Racks { racks, next, random }
    }

    /// The replicas of the next partition, an unfenced one first. There must be enough brokers.
    fn next_replicas(&mut self, count: usize) -> Vec<BrokerId> {
        let (next, racks) = (self.next, self.racks.len());
        let from_next = (0..racks).map(move |place| (next + place) % racks);
        let mut leader_rack = None;
        let mut replicas = Vec::with_capacity(count);
        for place in from_next.clone() {
            if let Some(leader) = self.racks[place].unfenced.take() {
                leader_rack = Some(place);
                replicas.push(leader);
                break;
            }
        }
        for place in from_next.cycle() {
            if replicas.len() >= count {
                break;
            }
            // In the first turn, the rack of the leader has its replica already.
            if leader_rack.take_if(|rack| *rack == place).is_none() {
                let rack = &mut self.racks[place];
                replicas.extend(rack.unfenced.take().or_else(|| rack.fenced.take()));
            }
        }
        self.racks.iter_mut().flat_map(Rack::rings).for_each(Ring::advance);
        self.next = (next + 1) % racks;
        replicas
    }

    fn shuffle(&mut self) {
        self.random.shuffle(&mut self.racks);
        for ring in self.racks.iter_mut().flat_map(Rack::rings) {
            self.random.shuffle(&mut ring.brokers);
        }
    }
}

/// Gives the new partitions of a mirrored topic their first leader epoch.
pub(super) fn set_first_epoch(configs: &BTreeMap<String, String>, partitions: &mut [PartitionRegistration]) {
    if let Some(epoch) = Mirrored::from_configs(configs).map(|mirrored| mirrored.first_epoch) {
        partitions.iter_mut().for_each(|partition| partition.leader_epoch = epoch);
    }
}

/// A new partition with these replicas. The active ones are in sync, and the first of them is the leader.
pub(super) fn led(image: &ClusterImage, replicas: Vec<BrokerId>) -> PartitionRegistration {
    let is_active = |id: &BrokerId| image.brokers.get(id).is_some_and(Broker::is_active);
    let isr: Vec<_> = replicas.iter().copied().filter(is_active).collect();
    let directory =
        |id: &BrokerId| image.brokers.get(id).map_or(directory_id::UNASSIGNED, |broker| broker.default_directory());
    let directories = replicas.iter().map(directory).collect();
    PartitionRegistration {
        leader: isr.first().copied(),
        replicas: replicas.into(),
        isr: isr.into(),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        placement: Arc::new(Placement { directories, ..Placement::default() }),
    }
}
