//! Where profiles are stored: properties files in the format of the Java clients, under `~/.config/klamm`.
//!
//! | file | content |
//! |---|---|
//! | `client.properties` | the profile `default` |
//! | `profiles/NAME.properties` | another profile |
//! | `current-profile` | the name that `klamm profile use` has selected |

use crate::client::Error;
use crate::system;
use std::path::PathBuf;

pub(crate) const DEFAULT: &str = "default";
const NAME_BYTES_MAX: usize = 100;

fn directory() -> Result<PathBuf, Error> {
    let chosen = std::env::var_os("XDG_CONFIG_HOME").filter(|path| !path.is_empty());
    let base = chosen.map(PathBuf::from).or_else(system::settings_directory);
    Ok(base.ok_or_else(|| Error::Usage("profiles need a directory: set HOME or XDG_CONFIG_HOME".into()))?.join("klamm"))
}

/// The file of a profile, which need not exist.
pub fn path(name: &str) -> Result<PathBuf, Error> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if !name.starts_with(char::is_alphanumeric) || !name.chars().all(is_allowed) || name.len() > NAME_BYTES_MAX {
        return Err(Error::Usage(format!(
            "invalid profile '{name}': use up to {NAME_BYTES_MAX} letters, digits, dots, hyphens and underscores"
        )));
    }
    let file = if name == DEFAULT { "client.properties".into() } else { format!("profiles/{name}.properties") };
    Ok(directory()?.join(file))
}

/// The file of a profile that exists. Only the default profile may have none.
pub(crate) fn find(name: &str) -> Result<Option<PathBuf>, Error> {
    match path(name) {
        Ok(path) if path.exists() => Ok(Some(path)),
        _ if name == DEFAULT => Ok(None),
        Ok(_) => Err(Error::Usage(format!(
            "there is no profile '{name}', only {}: create it with `klamm profile set {name} -b HOST:PORT`",
            all().join(", ")
        ))),
        Err(error) => Err(error),
    }
}

/// The names of all profiles, with the default one first.
pub fn all() -> Vec<String> {
    let entries = directory().ok().and_then(|directory| std::fs::read_dir(directory.join("profiles")).ok());
    let name = |entry: std::fs::DirEntry| Some(entry.file_name().to_str()?.strip_suffix(".properties")?.to_owned());
    let mut names: Vec<String> = entries.into_iter().flatten().flatten().filter_map(name).collect();
    names.retain(|name| name != DEFAULT && path(name).is_ok());
    names.sort_unstable();
    names.insert(0, DEFAULT.to_owned());
    names
}

/// The file with the name of the selected profile.
pub(crate) fn selection_path() -> Result<PathBuf, Error> {
    Ok(directory()?.join("current-profile"))
}

/// The profile that `klamm profile use` has selected.
pub(crate) fn selected() -> Option<String> {
    let text = klamm_config::read_text(&selection_path().ok()?).ok()?;
    Some(text.trim().to_owned()).filter(|name| !name.is_empty())
}

/// The profile of a command without `--profile`.
pub(crate) fn current() -> String {
    let named = std::env::var("KLAMM_PROFILE").ok().filter(|name| !name.is_empty());
    named.or_else(selected).unwrap_or_else(|| DEFAULT.to_owned())
}
