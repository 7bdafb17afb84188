//! `klamm.size`: what `max_size` has done, so that a restart neither hides a shortened topic nor shrinks the directory further.
//!
//! Invariant: no record depends on the file. One that is missing or damaged counts as empty.

use super::DataDirectory;
use crate::{Error, checkpoint};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) const FILE_NAME: &str = "klamm.size";

impl DataDirectory {
    /// The contents of the file; `None` if it is missing or damaged.
    pub fn size_record<T: DeserializeOwned>(&self) -> Option<T> {
        let bytes = std::fs::read(self.path.join(FILE_NAME)).ok()?;
        serde_json::from_str(checkpoint::without_checksum(&bytes)?).ok()
    }

    /// Replaces the contents.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save_size_record(&self, record: &impl Serialize) -> Result<(), Error> {
        let text = serde_json::to_string(record).expect("the keys of the record are text") + "\n";
        checkpoint::replace(self.disk(), &self.path.join(FILE_NAME), checkpoint::with_checksum(text).as_bytes())
    }
}
