//! Verifies Klamm's metadata log, which has Kafka's format, but no indexes and checkpoints.

use super::findings::{Finding, Reporter, Severity, reason};
use crate::StoredMetadata;
use crate::directory_files::{clean_shutdown, registration};
use crate::import::has_json_metadata_log;
use crate::layout::LastStop;
use crate::types::Offset;
use std::path::Path;

/// Reports `if_missing` if the log has no records.
pub(super) fn verify(directory: &Path, last_stop: LastStop, if_missing: Option<Finding>, reporter: &mut Reporter<'_>) {
    let stored = match StoredMetadata::read(directory) {
        Ok(stored) => stored,
        Err(error) => return reporter.report(Finding::problem(directory, reason(&error))),
    };
    if let Some(finding) = if_missing
        && stored.end.offset == Offset::ZERO
        && !has_json_metadata_log(directory)
    {
        return reporter.report(finding);
    }
    if let Err(error) = stored.expect_complete() {
        let severity = if last_stop == LastStop::Clean { Severity::Problem } else { Severity::Note };
        reporter.report(Finding::new(severity, directory, reason(&error)));
    }
}

/// The finding if the data directory `data` has no metadata log in `directory`. A broker of a cluster has only a copy, and the files do not
/// show whether its node is a controller too.
pub(super) fn missing_log(data: &Path, directory: &Path) -> Finding {
    if is_in_cluster(data) {
        let what = "the metadata log is missing. A broker of a cluster copies it again, but a controller needs its own";
        return Finding::new(Severity::Note, directory, what);
    }
    Finding::problem(directory, "the metadata log is missing")
}

/// The metadata in `directory`, if the data directory `data` is that of a single broker. A broker of a cluster may have an outdated copy.
pub(super) fn read_current(data: &Path, directory: &Path) -> Option<StoredMetadata> {
    StoredMetadata::read(directory).ok().filter(|_| !is_in_cluster(data))
}

fn is_in_cluster(data: &Path) -> bool {
    clean_shutdown::broker_epoch(data).is_some() || data.join(registration::FILE_NAME).exists()
}
