//! What a data directory can prove about its records. Recovery, the registration and the quorum ask only this.
//!
//! | `klamm.boot` | after a clean stop | otherwise |
//! |---|---|---|
//! | is the original, of this boot | `Clean` | `Killed` |
//! | is of another boot, damaged or missing | `Clean` | `PowerLoss` |
//! | is a copy | `Moved` | `Copy` |
//! | names a backup | `CleanBackup` | `Backup` |
//!
//! A volume can fail and be mounted again during one boot. So `Killed` becomes `PowerLoss` if recovery finds that unsynced bytes are missing.
//!
//! The times of files prove nothing: `chown -R` changes them too. So files that are copied over the originals can pass for them.

use crate::directory_files::boot::{self, BootRecord, Origin};
use crate::directory_files::clean_shutdown;
use crate::directory_files::registration::Registration;
use crate::layout::LastStop;
use crate::types::BrokerEpoch;
use crate::{Error, system};
use std::path::Path;

/// How a data directory got into its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provenance {
    /// Its broker has stopped cleanly.
    Clean,
    /// The process has died, and the page cache has all that it wrote.
    Killed,
    /// The machine has restarted, or that is unknown.
    PowerLoss,
    /// It is a copy of a cleanly stopped node. Usually nothing is lost, but the original may have continued since.
    Moved,
    /// It is a copy of a running node, so its files may be from different moments.
    Copy,
    /// `klamm backup` has written it. The files of each log are from one moment.
    Backup,
    /// The same, or the result of `klamm restore`, with the marker of a clean stop.
    CleanBackup,
}

/// What a start from a copy of the data directory means for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyKind {
    /// Nothing: they continue as after a restart.
    Move,
    /// Records may be missing that they have written or read.
    Restore,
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
            boot,
            boot_id: system::boot_id().as_deref(),
        })
    }

    fn from_evidence(Evidence { has_clean_marker, boot, boot_id }: Evidence<'_>) -> Provenance {
        match (boot.map(|boot| &boot.origin), has_clean_marker) {
            (Some(Origin::Backup(..)), true) => Provenance::CleanBackup,
            (Some(Origin::Backup(..)), false) => Provenance::Backup,
            (Some(Origin::Copied), true) => Provenance::Moved,
            (Some(Origin::Copied), false) => Provenance::Copy,
            (Some(Origin::Here) | None, true) => Provenance::Clean,
            (_, false) if boot.is_some_and(|boot| boot.is_from_boot(boot_id)) => Provenance::Killed,
            (Some(Origin::Here) | None, false) => Provenance::PowerLoss,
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

    /// `None` for an original. Otherwise the cluster may have continued beyond the state of this directory.
    pub(crate) fn copy_kind(self) -> Option<CopyKind> {
        match self {
            Provenance::Clean | Provenance::Killed | Provenance::PowerLoss => None,
            Provenance::Moved => Some(CopyKind::Move),
            Provenance::Copy | Provenance::Backup | Provenance::CleanBackup => Some(CopyKind::Restore),
        }
    }

    /// Whether it is a copy whose logs need recovery.
    pub(crate) fn is_unclean_copy(self) -> bool {
        self.copy_kind().is_some() && !self.is_clean()
    }

    pub(crate) fn last_stop(self) -> LastStop {
        match self {
            Provenance::Clean | Provenance::Moved | Provenance::CleanBackup => LastStop::Clean,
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
            (Some(("other", Origin::Here)), [Clean, PowerLoss]),
            (None, [Clean, PowerLoss]),
            (Some(("this", Origin::Copied)), [Moved, Copy]),
            (Some(("backup", Origin::Backup("monday".into(), boot::BackupFormat::Plain))), [CleanBackup, Backup]),
        ] {
            let boot = boot.map(|(id, origin)| BootRecord { boot_id: id.into(), origin, failed: Default::default() });
            let evidence = |has_clean_marker| Evidence { has_clean_marker, boot: boot.as_ref(), boot_id: Some("this") };
            assert_eq!([true, false].map(evidence).map(Provenance::from_evidence), expected, "{boot:?}");
        }
    }
}
