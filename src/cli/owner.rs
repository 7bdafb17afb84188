//! The warning for root when a command writes to the data directory of another user, such as that of the systemd service.
//!
//! It is no error, because a broker in a container often runs as root on a directory of its host.

use super::terminal::printable;
use crate::system;
use std::path::Path;

/// The warning, if this process is root and `directory` belongs to another user.
pub(super) fn root_warning(directory: &Path) -> Option<String> {
    let owner = system::owner_if_run_by_root(directory)?;
    let path = printable(directory.display());
    Some(format!(
        "{path} belongs to user {owner}, but new files in it will belong to root. Before a broker starts there as that user, give it \
         the files with chown -R {owner}"
    ))
}

/// Prints the warning, for commands that have no log.
pub(super) fn warn_root(directory: &Path) {
    if let Some(warning) = root_warning(directory) {
        eprintln!("warning: {warning}");
    }
}
