//! The log filter from `KLAMM_LOG` or `RUST_LOG`.
//!
//! Invariants:
//! * directives for single modules leave the default filter in place for all others; only a level without a module replaces it;
//! * common aliases of log levels, such as `warning`, are accepted;
//! * an invalid `KLAMM_LOG` prevents the start. `RUST_LOG` may be meant for another program, so an invalid one is ignored with a warning.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// openraft logs each failed attempt to reach another controller as an error. `kraft::quorum` reports its problems once instead.
const DEFAULT: &str = "info,openraft=off";

/// Crates whose modules can be named without a level.
const PACKAGES: &[&str] = &["klamm", "openraft"];

/// Names of log levels in Python, Java and syslog.
const OTHER_NAMES: &[(&str, &str)] = &[
    ("all", "trace"),
    ("crit", "error"),
    ("critical", "error"),
    ("err", "error"),
    ("fatal", "error"),
    ("fine", "debug"),
    ("none", "off"),
    ("notice", "info"),
    ("severe", "error"),
    ("verbose", "debug"),
    ("warning", "warn"),
];

/// The filter directives from the environment, and a warning about an ignored `RUST_LOG`.
///
/// # Errors
/// `KLAMM_LOG` is invalid.
pub(super) fn from_environment() -> Result<(String, Option<String>), String> {
    let variable = |name| std::env::var(name).ok().filter(|text| !text.trim().is_empty());
    if let Some(text) = variable("KLAMM_LOG") {
        let directives = checked(&text).map_err(|reason| format!("KLAMM_LOG={text}: {reason}"))?;
        return Ok((directives, None));
    }
    match variable("RUST_LOG").map(|text| (checked(&text), text)) {
        None => Ok((DEFAULT.into(), None)),
        Some((Ok(directives), _)) => Ok((directives, None)),
        Some((Err(reason), text)) => {
            let note = format!("ignored RUST_LOG={text}: {reason}. To filter only this program's log, set KLAMM_LOG");
            Ok((DEFAULT.into(), Some(note)))
        }
    }
}

fn checked(text: &str) -> Result<String, String> {
    let directives = directives(text)?;
    EnvFilter::try_new(&directives).map_err(|error| error.to_string())?;
    Ok(directives)
}

/// Normalizes directives, and adds the default filter unless they contain a level for all modules.
fn directives(text: &str) -> Result<String, String> {
    let mut directives = Vec::new();
    let mut is_for_all = false;
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        directives.push(match item.rsplit_once('=') {
            // Filters by span or field have their own syntax.
            _ if item.contains(['[', '{']) => item.to_owned(),
            Some((module, word)) => format!("{}={}", module.trim(), level(word)?),
            None if PACKAGES.contains(&item.split("::").next().unwrap_or_default()) => item.to_owned(),
            None => {
                is_for_all = true;
                level(item)?
            }
        });
    }
    if !is_for_all {
        directives.insert(0, DEFAULT.to_owned());
    }
    Ok(directives.join(","))
}

fn level(word: &str) -> Result<String, String> {
    let word = word.trim().to_lowercase();
    let name = OTHER_NAMES.iter().find(|(other, _)| *other == word).map_or(word.as_str(), |(_, name)| name);
    match name.parse::<LevelFilter>() {
        Ok(level) => Ok(level.to_string()),
        Err(_) => Err(format!(
            "'{word}' is not a log level: use error, warn, info, debug, trace or off, or klamm::MODULE=LEVEL for one module"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_of_levels_are_accepted() {
        for (text, level) in
            [("warning", "warn"), (" WARN ", "warn"), ("Critical", "error"), ("info", "info"), ("none", "off")]
        {
            assert_eq!(directives(text).as_deref(), Ok(level));
        }
        assert_eq!(directives("klamm=warning").unwrap(), format!("{DEFAULT},klamm=warn"));
    }

    #[test]
    fn directives_for_modules_keep_the_default_filter() {
        assert_eq!(directives("myapp=debug").unwrap(), format!("{DEFAULT},myapp=debug"));
        assert_eq!(directives("klamm::storage").unwrap(), format!("{DEFAULT},klamm::storage"));
        assert_eq!(directives("debug,openraft=warn").unwrap(), "debug,openraft=warn");
        assert_eq!(directives("klamm[{peer=x}]=trace").unwrap(), format!("{DEFAULT},klamm[{{peer=x}}]=trace"));
    }

    #[test]
    fn an_unknown_level_is_an_error() {
        for text in ["loud", "klamm=loud", "info,loud", "myapp"] {
            assert!(directives(text).unwrap_err().contains("is not a log level: use error, warn"), "{text}");
        }
    }
}
