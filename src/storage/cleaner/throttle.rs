//! Limits the speed at which the cleaner reads and writes (`log.cleaner.io.max.bytes.per.second`, Kafka's `Throttler`).

use crate::Error;
use crate::log::Log;
use std::thread;
use std::time::{Duration, Instant};

/// The longest pause before the cleaner checks again whether the log is online.
const PAUSE_MAX: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Throttle {
    bytes_per_second_max: Option<u64>,
    since: Instant,
    bytes: u64,
}

impl Throttle {
    pub(super) fn new(bytes_per_second_max: Option<u64>) -> Throttle {
        Throttle { bytes_per_second_max, since: Instant::now(), bytes: 0 }
    }

    /// Waits until the cleaner may process `bytes` more. Blocks.
    ///
    /// # Errors
    /// The log went offline.
    pub(super) fn spend(&mut self, log: &Log, bytes: usize) -> Result<(), Error> {
        log.check_online()?;
        let Some(bytes_per_second) = self.bytes_per_second_max else { return Ok(()) };
        self.bytes += bytes as u64;
        let due = Duration::from_secs_f64(self.bytes as f64 / bytes_per_second as f64);
        while let Some(pause) = due.checked_sub(self.since.elapsed()).filter(|pause| !pause.is_zero()) {
            thread::sleep(pause.min(PAUSE_MAX));
            log.check_online()?;
        }
        Ok(())
    }
}
