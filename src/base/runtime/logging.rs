//! The macros for log lines: those of `tracing`, with a target that does not depend on the crate.
//!
//! Users filter the log by targets such as `klamm::storage::log`. `tracing` would name that module `klamm_storage::log`.

#[doc(hidden)]
pub use tracing;

/// Crates that only group modules, and modules that lie in the crate of another one. Neither name of the crate is part of a target.
const GROUPED: [&str; 6] = [
    "klamm_base::",
    "klamm_protocol::",
    "klamm_services::",
    "klamm_client::net",
    "klamm_client::security",
    "klamm_partition::remote",
];
const ROOT: &str = "klamm::";

/// The part of a module's path that follows `klamm::` in its target.
const fn inner_path(module: &str) -> &[u8] {
    let module = module.as_bytes();
    let mut skipped = if starts_with(module, "klamm_") { "klamm_".len() } else { after_crate(module) };
    let mut at = 0;
    while at < GROUPED.len() {
        if starts_with(module, GROUPED[at]) {
            skipped = after_crate(module);
        }
        at += 1;
    }
    module.split_at(skipped).1
}

/// The length of a module's target.
#[doc(hidden)]
pub const fn target_length(module: &str) -> usize {
    ROOT.len() + inner_path(module).len()
}

/// A module's target, which has [`target_length`] bytes.
#[doc(hidden)]
pub const fn target_bytes<const LENGTH: usize>(module: &str) -> [u8; LENGTH] {
    let mut target = [0; LENGTH];
    let (root, rest) = target.split_at_mut(ROOT.len());
    root.copy_from_slice(ROOT.as_bytes());
    rest.copy_from_slice(inner_path(module));
    target
}

/// The position after the crate's name and the colons.
const fn after_crate(module: &[u8]) -> usize {
    let mut at = 0;
    while at < module.len() && module[at] != b':' {
        at += 1;
    }
    if at < module.len() { at + 2 } else { at }
}

const fn starts_with(text: &[u8], start: &str) -> bool {
    let mut at = 0;
    while at < start.len() && at < text.len() && text[at] == start.as_bytes()[at] {
        at += 1;
    }
    at == start.len()
}

/// The target of the calling module.
#[doc(hidden)]
#[macro_export]
macro_rules! log_target {
    () => {{
        const BYTES: [u8; $crate::runtime::logging::target_length(module_path!())] =
            $crate::runtime::logging::target_bytes(module_path!());
        const TARGET: &str = match str::from_utf8(&BYTES) {
            Ok(target) => target,
            Err(_) => unreachable!(),
        };
        TARGET
    }};
}

/// Somebody must act.
#[doc(hidden)]
#[macro_export]
macro_rules! log_error {
    ($($line:tt)+) => { $crate::runtime::logging::tracing::error!(target: $crate::log_target!(), $($line)+) };
}

/// The broker continued despite a problem.
#[doc(hidden)]
#[macro_export]
macro_rules! log_warn {
    ($($line:tt)+) => { $crate::runtime::logging::tracing::warn!(target: $crate::log_target!(), $($line)+) };
}

/// A change that matters a day later.
#[doc(hidden)]
#[macro_export]
macro_rules! log_info {
    ($($line:tt)+) => { $crate::runtime::logging::tracing::info!(target: $crate::log_target!(), $($line)+) };
}

/// A single request.
#[doc(hidden)]
#[macro_export]
macro_rules! log_debug {
    ($($line:tt)+) => { $crate::runtime::logging::tracing::debug!(target: $crate::log_target!(), $($line)+) };
}

pub use {log_debug as debug, log_error as error, log_info as info, log_warn as warn};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_the_path_that_the_module_would_have_in_one_crate() {
        assert_eq!(log_target!(), "klamm::runtime::logging::tests");
        for (module, inner) in [
            ("klamm_storage", "storage"),
            ("klamm_storage::log::sync", "storage::log::sync"),
            ("klamm_services::tier::replica", "tier::replica"),
            ("klamm_client::router", "client::router"),
            ("klamm_client::net::listener", "net::listener"),
            ("klamm_partition::remote", "remote"),
        ] {
            assert_eq!(inner_path(module), inner.as_bytes());
        }
    }
}
