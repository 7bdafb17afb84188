//! The folder `metadata` of a bucket: the snapshots and the cuts of the last `delete_delay`.

use crate::metadata::{ClusterImage, Replay};
use crate::remote::{Backup, Error, Store};
use crate::types::{ClusterId, LeaderEpoch, Offset, TimestampMs};

const FOLDER: &str = "metadata";

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Snapshot,
    Cut,
}

/// An object, which is current until the next one of its kind.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) at: TimestampMs,
    pub(super) key: String,
    pub(super) crc32c: u32,
}

/// Both kinds, the oldest first.
pub(super) struct History {
    pub(super) snapshots: Vec<Entry>,
    pub(super) cuts: Vec<Entry>,
}

impl Kind {
    pub(super) fn key(self, at: TimestampMs, crc32c: u32) -> String {
        format!("{FOLDER}/{at}-{crc32c:08x}{}", self.ending())
    }

    pub(super) fn parse(self, key: &str) -> Option<Entry> {
        let (time, crc) = key.split_once('/')?.1.strip_suffix(self.ending())?.split_once('-')?;
        let crc32c = u32::from_str_radix(crc, 16).ok().filter(|_| crc.len() == 8)?;
        Some(Entry { at: TimestampMs(time.parse().ok()?), key: key.to_owned(), crc32c })
    }

    fn ending(self) -> &'static str {
        match self {
            Kind::Snapshot => ".checkpoint",
            Kind::Cut => ".cut.json",
        }
    }
}

impl History {
    pub(super) async fn list(store: &Store) -> Result<History, Error> {
        let objects = store.list(FOLDER).await?.objects;
        let select = |kind: Kind| {
            let mut all =
                Vec::from_iter(objects.iter().filter_map(|(name, _)| kind.parse(&format!("{FOLDER}/{name}"))));
            all.sort_unstable();
            all
        };
        Ok(History { snapshots: select(Kind::Snapshot), cuts: select(Kind::Cut) })
    }
}

impl Entry {
    /// What the name of a snapshot shows.
    pub(super) fn to_backup(&self) -> Backup {
        Backup {
            key: self.key.clone(),
            crc32c: self.crc32c,
            generation: 0,
            offset: Offset(1),
            epoch: LeaderEpoch(1),
            checked_at: self.at,
            complete_at: None,
            cut: None,
        }
    }
}

pub(super) async fn read_metadata(store: &Store, backup: &Backup) -> Result<ClusterImage, Error> {
    let bytes = store.get_checked(&backup.key, backup.crc32c).await?;
    let mut replay = Replay::new(ClusterId::random());
    replay.snapshot(backup.position(), &bytes).map_err(|error| Error::damaged(&backup.key, error))?;
    Ok(replay.image().clone())
}
