//! Limits the rate of uploads or of downloads (KIP-956).

use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// How soon a waiting transfer notices a new limit.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The start and the size of the last transfer.
#[derive(Debug, Default)]
pub struct Throttle(Mutex<Option<(Instant, u64)>>);

impl Throttle {
    /// Waits until the previous transfer is within the rate.
    pub async fn admit(&self, bytes: u64, bytes_per_second: impl Fn() -> u64) {
        let mut last = self.0.lock().await;
        while let Some((since, earlier_bytes)) = *last {
            let needed = Duration::from_secs_f64(earlier_bytes as f64 / bytes_per_second().max(1) as f64);
            let rest = needed.saturating_sub(since.elapsed());
            if rest.is_zero() {
                break;
            }
            sleep(rest.min(RECHECK_INTERVAL)).await;
        }
        *last = Some((Instant::now(), bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn transfers_keep_to_the_rate() {
        let throttle = Throttle::default();
        let since = Instant::now();
        for _ in 0..5 {
            throttle.admit(2500, || 1000).await;
        }
        assert_eq!(since.elapsed().as_secs(), 10);
    }
}
