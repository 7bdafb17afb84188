//! Deadlines that allow for pauses of the whole process: after SIGSTOP, or when its machine was suspended or migrated.
//!
//! When the process resumes, all deadlines have expired, although the awaited data may have arrived and is just unread. Code that would
//! give up at a deadline therefore checks how late it runs, and first waits for a [grace period](grace). This needs no timer of its own.

use std::future::{Future, pending};
use std::pin::pin;
use std::time::Duration;
use tokio::time::Instant;
use tokio::time::error::Elapsed;

/// Delays below this are normal on a busy machine.
const PUNCTUAL_WITHIN: Duration = Duration::from_secs(1);
/// Enough time to read the input of thousands of connections.
const GRACE_MIN: Duration = Duration::from_millis(500);
/// After an outage, peers retransmit within the length of the outage, and within two minutes at most.
const GRACE_MAX: Duration = Duration::from_secs(120);

/// If a pause ends this long before a deadline, there is enough time left to read what has arrived.
pub const READ_WITHIN: Duration = PUNCTUAL_WITHIN.saturating_add(GRACE_MIN);

/// The grace period for a deadline whose expiry was noticed `late`.
pub fn grace(late: Duration) -> Duration {
    late.clamp(GRACE_MIN, GRACE_MAX)
}

/// How late the process noticed the deadline; `None` if it was on time.
pub fn overdue_by(deadline: Instant) -> Option<Duration> {
    Some(deadline.elapsed()).filter(|late| *late > PUNCTUAL_WITHIN)
}

/// Like tokio's `timeout_at`, but adds a grace period if the process was paused.
///
/// # Errors
/// The deadline has passed before the work was done.
pub async fn timeout_at<F: Future>(deadline: Instant, work: F) -> Result<F::Output, Elapsed> {
    let mut work = pin!(work);
    let timed_out = match tokio::time::timeout_at(deadline, &mut work).await {
        Ok(done) => return Ok(done),
        Err(elapsed) => elapsed,
    };
    match overdue_by(deadline) {
        Some(late) => tokio::time::timeout(grace(late), work).await,
        None => Err(timed_out),
    }
}

/// Like tokio's `sleep_until`, but adds a grace period if the process was paused.
pub async fn sleep_until(deadline: Instant) {
    let _ = timeout_at(deadline, pending::<()>()).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;
    use tokio::time::{advance, sleep};

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_deadline_missed_in_a_pause_has_a_grace_period() {
        let (since, deadline) = (Instant::now(), Instant::now() + SECOND);
        assert!(timeout_at(deadline, pending::<()>()).await.is_err());
        assert_eq!(since.elapsed(), SECOND, "there is no grace period without a pause");

        let (done, work) = oneshot::channel();
        let waiting = tokio::spawn(timeout_at(Instant::now() + SECOND, work));
        let in_vain = tokio::spawn(timeout_at(Instant::now() + SECOND, pending::<()>()));
        tokio::task::yield_now().await;
        advance(5 * SECOND).await;
        sleep(3 * SECOND).await;
        done.send(7).unwrap();
        assert_eq!(waiting.await.unwrap().unwrap().unwrap(), 7);
        let resumed_at = Instant::now() - 3 * SECOND;
        assert!(in_vain.await.unwrap().is_err());
        assert_eq!(resumed_at.elapsed(), 4 * SECOND, "the grace period is as long as the delay");
    }
}
