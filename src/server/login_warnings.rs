//! Limits repeated warnings about failed logins and reached limits. Other brokers, for example, retry forever and would fill the log.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// The minimum time between two warnings about the same failure.
const SILENCE: Duration = Duration::from_secs(60);
/// Failures that are tracked at a time.
const CLIENTS_MAX: usize = 1000;

/// The time of the last warning, by address and reason.
#[derive(Debug, Default)]
pub struct LoginWarnings(Mutex<HashMap<(IpAddr, String), Instant>>);

impl LoginWarnings {
    /// Whether to log a warning about this failure.
    pub fn is_new(&self, host: IpAddr, reason: String) -> bool {
        let (mut logged, now) = (self.0.lock(), Instant::now());
        if logged.len() >= CLIENTS_MAX {
            logged.retain(|_, at| now - *at < SILENCE);
        }
        if logged.len() >= CLIENTS_MAX {
            logged.clear();
        }
        let is_silent = logged.get(&(host, reason.clone())).is_some_and(|at| now - *at < SILENCE);
        if !is_silent {
            logged.insert((host, reason), now);
        }
        !is_silent
    }
}
