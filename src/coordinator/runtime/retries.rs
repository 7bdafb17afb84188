//! Keeps the requests between coordinators from waiting longer than an election takes.

use crate::partition::PartitionManager;
use crate::types::Offset;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

const FIRST_PAUSE: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// The pauses between the attempts of one operation. They grow, and new metadata ends them.
#[derive(Debug)]
pub struct Retries {
    applied: watch::Receiver<Offset>,
    pause: Duration,
}

impl Retries {
    /// Must be created before the first attempt looks its destination up.
    pub fn new(partitions: &PartitionManager) -> Retries {
        Retries { applied: partitions.subscribe_applied(), pause: FIRST_PAUSE }
    }

    /// Waits for the time of the next attempt.
    pub async fn pause(&mut self) {
        self.pause = tokio::select! {
            biased;
            // Another broker may apply the same metadata a moment later.
            Ok(()) = self.applied.changed() => FIRST_PAUSE,
            () = sleep(self.pause) => (2 * self.pause).min(PAUSE_MAX),
        };
    }

    /// Waits for the response to a request, or until the metadata shows that its destination `has_moved`. A broker that has vanished
    /// closes no connection.
    pub(crate) async fn unless_moved<T>(
        &self,
        has_moved: impl Fn() -> bool,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let mut applied = self.applied.clone();
        let moved = async move { applied.wait_for(|_| has_moved()).await.is_ok() };
        tokio::select! {
            biased;
            response = request => Some(response),
            true = moved => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::pin::pin;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_until_new_metadata_arrives() {
        let (metadata, applied) = watch::channel(Offset(1));
        let mut retries = Retries { applied, pause: FIRST_PAUSE };
        let mut pause = async || {
            let since = Instant::now();
            retries.pause().await;
            since.elapsed().as_millis()
        };
        for expected in [5, 10, 20, 40, 80, 160, 250, 250] {
            assert_eq!(pause().await, expected);
        }
        metadata.send_replace(Offset(2));
        assert_eq!([pause().await, pause().await], [0, 5]);
    }

    #[tokio::test]
    async fn a_request_is_given_up_only_when_its_destination_has_moved() {
        let (metadata, applied) = watch::channel(Offset(1));
        let retries = Retries { applied, pause: FIRST_PAUSE };
        let has_moved = std::cell::Cell::new(false);
        let mut request = pin!(retries.unless_moved(|| has_moved.get(), std::future::pending::<()>()));
        metadata.send_replace(Offset(2));
        assert_eq!(request.as_mut().now_or_never(), None);
        has_moved.set(true);
        metadata.send_replace(Offset(3));
        assert_eq!(request.now_or_never(), Some(None));
    }
}
