//! The settings of object storage: the bucket of a broker, and the tiering of a topic.

use std::collections::BTreeMap;
use std::time::Duration;

const URL_BYTES_MAX: usize = 700;
const SCHEMES: [&str; 4] = ["s3://", "gs://", "az://", "file:///"];
const INTERVAL_MIN: Duration = Duration::from_millis(50);
const TIME_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// Two parts.
const CACHE_BYTES_MIN: u64 = 16 << 20;

/// The section `[tier]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TierConfig {
    pub url: Option<String>,
    /// Whether the metadata and the newest records of all topics are uploaded.
    pub backup: bool,
    /// The time between two backups, and between two renewals of the right to write.
    pub interval: Duration,
    pub cache_bytes: u64,
    /// How long deleted records stay in the bucket, at least.
    pub delete_delay: Duration,
    /// Whether even a claim is refused, as in `klamm dev --from`.
    pub is_read_only: bool,
}

/// Kafka's limits for remote storage, which can change at run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TierLimits {
    pub upload_bytes_per_second: u64,
    pub download_bytes_per_second: u64,
    pub search_timeout: Duration,
}

/// Whether a topic moves its old records to the bucket (KIP-405, KIP-950).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tiering {
    /// It does not.
    Off,
    /// It does.
    On,
    /// The records in the bucket stay readable, but no more are moved.
    Paused,
    /// The records that only the bucket has are deleted.
    Ended,
}

/// The age, or the size of the newer records, at which a segment is due. `None`: no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Threshold {
    /// The age of the segment's newest record.
    pub age: Option<Duration>,
    /// The size of all later segments.
    pub bytes: Option<u64>,
}

impl Default for TierConfig {
    fn default() -> TierConfig {
        TierConfig {
            url: None,
            backup: false,
            interval: Duration::from_secs(60),
            cache_bytes: 512 << 20,
            delete_delay: Duration::from_secs(24 * 60 * 60),
            is_read_only: false,
        }
    }
}

impl TierConfig {
    /// Checks the form of a bucket's URL.
    ///
    /// # Errors
    /// What to write instead.
    pub fn check_url(url: &str) -> Result<(), String> {
        let path = SCHEMES.iter().find_map(|scheme| url.strip_prefix(scheme)).unwrap_or_default();
        if path.trim_end_matches('/').split('/').any(|folder| matches!(folder, "" | "." | "..")) {
            return Err(
                "write s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///DIRECTORY".into()
            );
        }
        if url.len() > URL_BYTES_MAX {
            return Err(format!("write a URL of at most {URL_BYTES_MAX} bytes"));
        }
        let has_login = !url.starts_with("file:") && path.contains(['@', ':']);
        if has_login || url != url.trim() || url.contains(['?', '#', '%']) || url.contains(char::is_control) {
            return Err(
                "write the plain names, without a login, a port, parameters, escapes or white space at the end. \
                        Keys and the endpoint come from environment variables"
                    .into(),
            );
        }
        Ok(())
    }

    pub(crate) fn set(&mut self, key: &str, text: &str) -> Result<(), String> {
        let time = || {
            let time = text.parse().ok().map(Duration::from_millis);
            time.filter(|time| (INTERVAL_MIN..=TIME_MAX).contains(time)).ok_or("write a duration from 50ms to 365d")
        };
        match key {
            "url" if text.trim().is_empty() => self.url = None,
            "url" => self.url = Some(TierConfig::check_url(text.trim()).map(|()| text.trim().to_owned())?),
            "backup" => self.backup = text == "true",
            "interval" => self.interval = time()?,
            "delete_delay" => self.delete_delay = time()?,
            "cache" => {
                let bytes = text.parse().ok().filter(|bytes| *bytes >= CACHE_BYTES_MIN);
                self.cache_bytes = bytes.ok_or("write a size of at least 16MiB")?;
            }
            _ => unreachable!("the table has no other key in [tier]"),
        }
        Ok(())
    }
}

impl Tiering {
    pub(crate) const ENABLE: &str = "remote.storage.enable";

    /// Reads the settings of a topic.
    pub fn from_configs(configs: &BTreeMap<String, String>) -> Tiering {
        let is_set = |name| configs.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        if is_set(Tiering::ENABLE) {
            if is_set("remote.log.copy.disable") { Tiering::Paused } else { Tiering::On }
        } else if is_set("remote.log.delete.on.disable") {
            Tiering::Ended
        } else {
            Tiering::Off
        }
    }

    /// `remote.storage.enable`.
    pub fn is_enabled(self) -> bool {
        matches!(self, Tiering::On | Tiering::Paused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_a_known_scheme_and_plain_names() {
        for url in ["s3://b", "s3://b/", "gs://b/a/c", "az://c/p", "file:///mnt/my bucket"] {
            assert_eq!(TierConfig::check_url(url), Ok(()), "{url}");
        }
        for url in [
            "b",
            "s3://",
            "s3://b//a",
            "s3://b/..",
            "s3://k:s@b",
            "s3://b?x=1",
            "file://a",
            "file:///a%20b",
            "s3://b\n",
        ] {
            assert!(TierConfig::check_url(url).is_err(), "{url}");
        }
    }
}
