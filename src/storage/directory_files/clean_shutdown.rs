//! `.kafka_cleanshutdown`: the marker of a directory whose broker has stopped cleanly.
//!
//! Source: Kafka's `CleanShutdownFileHandler`.

use crate::runtime::Disk;
use crate::types::BrokerEpoch;
use crate::{Error, checkpoint};
use std::path::Path;

/// The name of the file.
pub(crate) const FILE_NAME: &str = ".kafka_cleanshutdown";

/// Writes the marker. The next start sends the broker epoch to the controller (KIP-966); −1 if it is unknown.
pub(crate) fn write(disk: &Disk, directory: &Path, broker_epoch: i64) -> Result<(), Error> {
    let text = format!(r#"{{"version":0,"brokerEpoch":{broker_epoch}}}"#);
    checkpoint::replace(disk, &directory.join(FILE_NAME), text.as_bytes())
}

/// Whether the last process stopped cleanly.
pub(crate) fn exists(directory: &Path) -> bool {
    directory.join(FILE_NAME).exists()
}

/// The broker epoch of the last process, if it had one and stopped cleanly.
pub(crate) fn broker_epoch(directory: &Path) -> Option<BrokerEpoch> {
    let text = std::fs::read_to_string(directory.join(FILE_NAME)).ok()?;
    let digits = text.split("\"brokerEpoch\":").nth(1)?.trim_start();
    let end = digits.find(|c: char| !c.is_ascii_digit()).unwrap_or(digits.len());
    digits[..end].parse().ok().map(BrokerEpoch)
}
