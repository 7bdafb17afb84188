//! The findings that only a broker itself can make. The console and `klamm cluster health` show the same list.
//!
//! To add one, write a function that returns a [`Finding`], like those in `disk.rs`, and call it in [`Checks::run`]. It fails
//! `klamm cluster health` only with [`Finding::failing`]. `klamm_tools::health` adds the findings about the whole cluster.
//!
//! A finding has one cause and one next step, which the broker does not refuse. The manual has the alternatives. A test of the source code
//! limits each text to two sentences and 25 words.

pub(crate) mod certificates;
pub mod copies;
mod disk;
mod logins;
mod max_size;
pub mod shares;

use crate::applications::missed::MissedRecords;
use crate::client::security::{Expiry, ListenerSecurity};
use crate::metadata::ClusterImage;
use crate::partition::{Maintenance, PartitionManager};
use crate::recovery::query::RestartObstacles;
use crate::runtime::Clock;
use crate::storage::StrayFiles;
use crate::types::Finding;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

/// Leftovers usually appear at the start, and a search reads every directory.
const SEARCH_INTERVAL: Duration = Duration::from_secs(3600);
/// An alert lasts until the operator has removed the directories.
const SEARCH_INTERVAL_DURING_ALERT: Duration = Duration::from_secs(60);

/// What a broker checks beside its partitions.
#[derive(Default)]
pub struct Checks {
    /// Filled by the task that watches the groups.
    pub missed_records: MissedRecords,
    parts: OnceLock<(Arc<Maintenance>, Listeners)>,
    last_search: Mutex<Option<Search>>,
}

type Listeners = Arc<[Arc<ListenerSecurity>]>;

/// A search for leftovers in the data directory.
#[derive(Clone, Copy)]
struct Search {
    at: Instant,
    /// How many offsets had been set aside by then.
    set_aside: u64,
    found: StrayFiles,
}

/// The broker that a check examines.
struct Examined<'a> {
    partitions: &'a PartitionManager,
    image: &'a ClusterImage,
    clock: &'a Clock,
    maintenance: &'a Maintenance,
    listeners: &'a [Arc<ListenerSecurity>],
}

impl Checks {
    /// Adds the parts that the start creates. Until then, there are no findings.
    pub fn begin(&self, maintenance: Arc<Maintenance>, listeners: Listeners) {
        self.parts.get_or_init(|| (maintenance, listeners));
    }

    /// The findings about this broker's disk and listeners. Blocks on the disk.
    pub(crate) fn run(&self, partitions: &PartitionManager, image: &ClusterImage, clock: &Clock) -> Vec<Finding> {
        let Some((maintenance, listeners)) = self.parts.get() else { return Vec::new() };
        let broker = &Examined { partitions, image, clock, maintenance, listeners };
        let mut findings = Vec::new();
        findings.extend(disk::check_space(broker));
        findings.extend(max_size::check_spared(broker));
        findings.extend(max_size::check_missed(broker, &self.missed_records));
        findings.extend(disk::check_offline(broker));
        findings.extend(disk::check_damage(broker));
        findings.extend(disk::check_flushes(broker));
        findings.extend(disk::check_cleaner(broker));
        findings.extend(disk::check_retention(broker));
        findings.extend(disk::check_timestamps(broker));
        findings.extend(disk::check_leftovers(self.leftovers(partitions)));
        findings.extend(certificates::check(broker));
        findings.extend(logins::check(broker));
        findings
    }

    /// Why a node could not rejoin the cluster after a restart.
    pub fn restart_obstacles(&self, partitions: &PartitionManager, clock: &Clock) -> RestartObstacles {
        let listeners = self.parts.get().map_or(&[][..], |(_, listeners)| listeners);
        certificates::restart_obstacles(listeners, &partitions.config(), clock.now())
    }

    /// When a listener's certificates lock all clients out, if it has any.
    pub fn certificate_expiry(&self, listener: &str) -> Option<Expiry> {
        self.parts.get()?.1.iter().find(|security| security.name == listener)?.tls.as_ref()?.lockout()
    }

    /// The files that were set aside in the data directory, from a recent search. Can block on the disk.
    pub fn leftovers(&self, partitions: &PartitionManager) -> StrayFiles {
        let set_aside = partitions.set_aside_count();
        let last = *self.last_search.lock();
        let is_current = |last: &Search| {
            let interval = if last.found.truncated > 0 { SEARCH_INTERVAL_DURING_ALERT } else { SEARCH_INTERVAL };
            last.set_aside == set_aside && last.at.elapsed() < interval
        };
        if let Some(last) = last.filter(is_current) {
            return last.found;
        }
        // Another finding reports an unreadable directory.
        let found = StrayFiles::count(&partitions.config().data_dir).unwrap_or_default();
        *self.last_search.lock() = Some(Search { at: Instant::now(), set_aside, found });
        found
    }
}
