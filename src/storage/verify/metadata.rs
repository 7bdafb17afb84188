//! Verifies Klamm's metadata log, which has Kafka's format, but no indexes and checkpoints.

use super::findings::{Finding, Reporter, Severity, reason};
use crate::storage::StoredMetadata;
use crate::storage::directory::last_stop::LastStop;
use std::path::Path;

pub(super) fn verify(directory: &Path, last_stop: LastStop, reporter: &mut Reporter<'_>) {
    let stored = match StoredMetadata::read(directory) {
        Ok(stored) => stored,
        Err(error) => return reporter.report(Finding::problem(directory, reason(&error))),
    };
    if let Err(error) = stored.expect_complete() {
        let severity = if last_stop == LastStop::Clean { Severity::Problem } else { Severity::Note };
        reporter.report(Finding::new(severity, directory, reason(&error)));
    }
}
