//! Measures how long a future occupies its worker thread.

use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};

/// Runs `work` and returns its output and the time that it occupied a thread, without waits. The time is zero unless `is_timed`.
///
/// The future is passed pinned, because an `async fn` that takes a future by value stores it twice.
pub async fn polled<F: Future>(is_timed: bool, mut work: Pin<&mut F>) -> (F::Output, Duration) {
    let mut spent = Duration::ZERO;
    let output = std::future::poll_fn(|context| {
        let since = is_timed.then(Instant::now);
        let polled = work.as_mut().poll(context);
        spent += since.map_or(Duration::ZERO, |since| since.elapsed());
        polled
    });
    let output = output.await;
    (output, spent)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold(time: Duration) {
        let since = Instant::now();
        while since.elapsed() < time {
            std::hint::spin_loop();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waits_are_not_counted_but_work_before_and_after_them_is() {
        let work = async {
            hold(Duration::from_millis(2));
            tokio::time::sleep(Duration::from_secs(3600)).await;
            hold(Duration::from_millis(2));
            7
        };
        let (output, spent) = polled(true, std::pin::pin!(work)).await;
        assert_eq!(output, 7);
        assert!((Duration::from_millis(4)..Duration::from_secs(3600)).contains(&spent), "{spent:?}");
    }
}
