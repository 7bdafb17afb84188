//! The paths in a configuration: `~` for the home directory, and whether the files can be read.

use super::assignment::{Assignment, Layer};
use crate::BrokerConfig;
use crate::error::{Place, Warning};
use crate::tables::native_table::Native;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

const DIRECTORIES: [&str; 3] = ["log.dirs", "log.dir", "metadata.log.dir"];
const FILES: [&str; 2] = ["ssl.keystore.location", "ssl.truststore.location"];
/// These can have a `file:` URL.
const URLS: [&str; 2] = ["sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.token.endpoint.url"];
const FIRST_USERS: &str = "security.first_users";

/// Expands `~` in the paths of Kafka's settings.
pub(super) fn expand_layer(layer: &mut Layer, warnings: &mut Vec<Warning>) {
    let is_path = |given: &&mut Assignment| DIRECTORIES.iter().chain(&FILES).any(|name| *name == given.setting.name);
    for given in layer.typed.iter_mut().chain(&mut layer.verbatim).filter(is_path) {
        if let Some(path) = expanded(Path::new(given.text.trim()), &given.place, warnings) {
            given.text = path.display().to_string();
        }
    }
}

/// Expands `~` in the paths of Klamm's own keys.
pub(super) fn expand_native(native: &mut Native, warnings: &mut Vec<Warning>) {
    let of_mirrors =
        native.mirrors.iter_mut().map(|one| (format!("mirror.{}.client_file", one.name), &mut one.client_file));
    for (key, path) in of_mirrors.chain([(FIRST_USERS.to_owned(), &mut native.first_users)]) {
        if let Some(whole) = path.as_deref().and_then(|path| expanded(path, &Place::Key(key), warnings)) {
            *path = Some(whole);
        }
    }
}

/// `None` if the path stays as it is. Earlier versions created a directory with the name `~`, which may have the data.
fn expanded(path: &Path, place: &Place, warnings: &mut Vec<Warning>) -> Option<PathBuf> {
    let rest = path.strip_prefix("~").ok()?;
    let message = match std::env::home_dir() {
        Some(home) if !path.exists() => return Some(home.join(rest)),
        Some(_) => {
            let literal = std::path::absolute(path).unwrap_or_else(|_| path.into());
            format!(
                "{} exists, so it stays in use, and ~ is not the home directory: write the whole path",
                literal.display()
            )
        }
        None => "there is no home directory, so ~ is an ordinary name: write the whole path".into(),
    };
    warnings.push(Warning { place: place.clone(), message });
    None
}

impl BrokerConfig {
    /// A warning for each file that the configuration names, and that this process cannot read.
    #[doc(hidden)]
    pub fn unreadable_files(&self) -> Vec<Warning> {
        let files = self.settings.all().filter_map(|given| {
            let (name, text) = (given.setting.name, given.text.trim());
            let url = text.strip_prefix("file:").map(|rest| rest.strip_prefix("//").unwrap_or(rest));
            let path = if FILES.contains(&name) { Some(text) } else { url.filter(|_| URLS.contains(&name)) };
            Some((given.place.clone(), Path::new(path.filter(|path| !path.is_empty())?)))
        });
        let first_users = self.first_users.as_deref().map(|path| (Place::Key(FIRST_USERS.into()), path));
        let warn = |(place, path): (Place, &Path)| {
            let error = try_reading(path).err()?;
            Some(Warning { place, message: format!("could not read {}: {error}", path.display()) })
        };
        files.chain(first_users).filter_map(warn).collect()
    }
}

/// A directory opens, but cannot be read. A pipe is left alone, because it would lose its contents.
fn try_reading(path: &Path) -> io::Result<()> {
    let metadata = path.metadata()?;
    if metadata.is_file() || metadata.is_dir() { File::open(path)?.read(&mut [0]).map(drop) } else { Ok(()) }
}
