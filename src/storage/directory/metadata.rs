//! What a data directory stores about the metadata log: where it is, and what it begins with.

use super::DataDirectory;
use crate::metadata_log::directory::{self, MetadataDirectory};
use crate::{Error, checkpoint};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::Path;

/// The file with the choices of `klamm format` for a new cluster, as JSON.
const INITIAL_METADATA: &str = "klamm.initial-metadata";

impl DataDirectory {
    /// Locks the directory of `metadata.log.dir`, if that is set. [`format`](DataDirectory::format) records the choice.
    ///
    /// # Errors
    /// That directory is in use or cannot be created, or the data directory still has the metadata log.
    pub fn set_metadata_directory(&mut self, path: Option<&Path>) -> Result<(), Error> {
        let opened = path.map(|path| MetadataDirectory::open(self.disk(), &self.path, path));
        self.metadata_directory = opened.transpose()?.flatten();
        Ok(())
    }

    /// Checks that a metadata log in a separate directory has not been left behind, for a node that cannot simply copy it again.
    ///
    /// # Errors
    /// The log is in another directory than the configured one, or is missing.
    pub fn expect_metadata_log(&self) -> Result<(), Error> {
        directory::expect_log(&self.path, self.metadata_directory.as_ref())
    }

    /// Stores what the metadata log begins with if this node founds a cluster.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save_initial_metadata(&self, initial: &impl Serialize) -> Result<(), Error> {
        let text = serde_json::to_string(initial).expect("it has only numbers and texts");
        checkpoint::replace(self.disk(), &self.path.join(INITIAL_METADATA), text.as_bytes())
    }

    /// What [`save_initial_metadata`](DataDirectory::save_initial_metadata) has stored.
    ///
    /// # Errors
    /// The file is damaged or cannot be read.
    pub fn initial_metadata<T: DeserializeOwned>(&self) -> Result<Option<T>, Error> {
        let path = self.path.join(INITIAL_METADATA);
        let parsed = checkpoint::read_text(&path)?.map(|text| serde_json::from_str(&text)).transpose();
        parsed
            .map_err(|error| Error::Corrupt { path, what: format!("{error}. If the cluster has run, delete the file") })
    }
}
