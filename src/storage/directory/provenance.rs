//! What a data directory can prove about its records. Recovery, the registration and the quorum ask only this.
//!
//! | `klamm.boot` | after a clean stop | otherwise |
//! |---|---|---|
//! | is the original, of this boot | `Clean` | `Killed` |
//! | is of another boot, damaged or missing | `Clean` | `PowerLoss` |
//! | is a copy | `CleanCopy` | `Copy` |
//! | names a backup | `CleanCopy` | `Backup` |
//!
//! A copy over the original can leave `klamm.boot` as it was. But each stop creates a new marker, and a backdated one means `CleanCopy` too.

use crate::directory::boot::{self, BootRecord, Origin};
use crate::directory::clean_shutdown;
use crate::directory::registration::Registration;
use crate::types::BrokerEpoch;
use crate::{Error, original, system};
use std::path::Path;

/// How the previous process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastStop {
    /// It stopped cleanly and closed all logs.
    Clean,
    /// It died, but the machine has not restarted since: everything that the process wrote is still there.
    Killed,
    /// The machine restarted, or this is unknown: writes that were not synced may be lost.
    Lost,
}

/// How a data directory got into its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provenance {
    /// Its broker has stopped cleanly.
    Clean,
    /// The process has died, and the page cache has all that it wrote.
    Killed,
    /// The machine has restarted, or that is unknown.
    PowerLoss,
    /// It is a copy of a stopped node, which may have continued since.
    CleanCopy,
    /// It is a copy of a running node, so its files may be from different moments.
    Copy,
    /// `klamm backup` has written it. The files of each log are from one moment.
    Backup,
}

/// Which acknowledged records of its previous process a broker of a cluster certainly has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Completeness {
    /// All records, up to a clean stop in this epoch (KIP-966).
    pub stopped_in: Option<BrokerEpoch>,
    /// The process that has crashed. Its synced topics are complete, and the others unless `may_lack_records`.
    pub crashed: Option<Registration>,
    /// Whether records that were written may be missing.
    pub may_lack_records: bool,
}

/// What the files say about the last stop.
#[derive(Clone, Copy)]
struct Evidence<'a> {
    has_clean_marker: bool,
    is_marker_backdated: bool,
    boot: Option<&'a BootRecord>,
    boot_id: Option<&'a str>,
}

impl Provenance {
    pub(crate) fn read(path: &Path) -> Result<Provenance, Error> {
        Ok(Provenance::for_directory(path, BootRecord::read(&path.join(boot::FILE_NAME))?.as_ref()))
    }

    pub(crate) fn for_directory(path: &Path, boot: Option<&BootRecord>) -> Provenance {
        Provenance::from_evidence(Evidence {
            has_clean_marker: clean_shutdown::exists(path),
            is_marker_backdated: original::is_backdated(&path.join(clean_shutdown::FILE_NAME)),
            boot,
            boot_id: system::boot_id().as_deref(),
        })
    }

    fn from_evidence(Evidence { has_clean_marker, is_marker_backdated, boot, boot_id }: Evidence<'_>) -> Provenance {
        let is_copy = boot.is_some_and(|boot| matches!(boot.origin, Origin::Copied | Origin::Backup(..)));
        match (has_clean_marker, is_copy || is_marker_backdated) {
            (true, false) => Provenance::Clean,
            (true, true) => Provenance::CleanCopy,
            (false, true) if boot.is_some_and(|boot| matches!(boot.origin, Origin::Backup(..))) => Provenance::Backup,
            (false, true) => Provenance::Copy,
            (false, false) if boot.is_some_and(|boot| boot.is_from_boot(boot_id)) => Provenance::Killed,
            (false, false) => Provenance::PowerLoss,
        }
    }

    /// Whether all logs were closed, so that none needs recovery.
    pub fn is_clean(self) -> bool {
        self.last_stop() == LastStop::Clean
    }

    /// Whether records that the previous process has written may be missing.
    pub fn may_lack_records(self) -> bool {
        self.last_stop() == LastStop::Lost
    }

    /// Whether the cluster may have continued beyond the state of this directory.
    pub fn is_restored(self) -> bool {
        matches!(self, Provenance::CleanCopy | Provenance::Copy | Provenance::Backup)
    }

    /// Whether it is a copy whose logs need recovery.
    pub(super) fn is_unclean_copy(self) -> bool {
        self.is_restored() && !self.is_clean()
    }

    pub(crate) fn last_stop(self) -> LastStop {
        match self {
            Provenance::Clean | Provenance::CleanCopy => LastStop::Clean,
            Provenance::Killed => LastStop::Killed,
            Provenance::PowerLoss | Provenance::Copy | Provenance::Backup => LastStop::Lost,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Provenance::*;
    use super::*;

    #[test]
    fn each_row_of_the_table_holds() {
        for (boot, expected) in [
            (Some(("this", Origin::Here)), [Clean, Killed]),
            (Some(("this", Origin::Unknown)), [Clean, Killed]),
            (Some(("other", Origin::Here)), [Clean, PowerLoss]),
            (None, [Clean, PowerLoss]),
            (Some(("this", Origin::Copied)), [CleanCopy, Copy]),
            (Some(("backup", Origin::Backup("monday".into(), boot::BackupFormat::Plain))), [CleanCopy, Backup]),
        ] {
            let boot = boot.map(|(id, origin)| BootRecord { boot_id: id.into(), origin, failed: Default::default() });
            let evidence = |has_clean_marker| Evidence {
                has_clean_marker,
                is_marker_backdated: false,
                boot: boot.as_ref(),
                boot_id: Some("this"),
            };
            assert_eq!([true, false].map(evidence).map(Provenance::from_evidence), expected, "{boot:?}");
        }
    }
}
