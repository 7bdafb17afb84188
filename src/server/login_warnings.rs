//! Limits repeated warnings about failed logins and reached limits. Other brokers, for example, retry forever and would fill the log.

use crate::runtime::RepeatedErrors;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::time::Duration;

/// The minimum time between two warnings about the same failure.
const SILENCE: Duration = Duration::from_secs(60);

/// The recent warnings, by address and reason.
#[derive(Debug)]
pub struct LoginWarnings(Mutex<RepeatedErrors>);

impl Default for LoginWarnings {
    fn default() -> LoginWarnings {
        LoginWarnings(Mutex::new(RepeatedErrors::every(SILENCE)))
    }
}

impl LoginWarnings {
    /// Whether to log a warning about this failure.
    pub fn is_new(&self, host: IpAddr, reason: &str) -> bool {
        self.0.lock().is_new(&format_args!("{host} {reason}"))
    }
}
