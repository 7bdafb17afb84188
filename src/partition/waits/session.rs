//! Tells a fetch session which of its partitions have changed, and lets its fetches wait for them.
//!
//! Invariants:
//! * a session [watches](SessionWait::watch) a partition before it reads it, so the read or a mark shows each change;
//! * a round sets its count of missing bytes before it takes the marks, so an append is read in that round or counted;
//! * a partition drops a session that it has marked, unless a fetch of that session still waits for bytes. An abandoned session therefore
//!   costs each partition one mark;
//! * a session holds no partition, so it keeps no file open.

use super::SessionMarks;
use crate::hosted::Partition;
use crate::storage::Bound;
use std::sync::Arc;
use tokio::time::Instant;

/// The changes of the partitions of one fetch session.
#[derive(Debug, Default)]
pub struct SessionWait {
    marks: Arc<SessionMarks>,
    /// The marks of the last round. The two lists are swapped, so that a round allocates nothing.
    taken: Vec<usize>,
}

impl SessionWait {
    /// Sets how many bytes the fetch needs, and returns the positions of the partitions that have changed since they were watched.
    pub fn begin_round(&mut self, bytes: u32) -> &[usize] {
        self.marks.missing.set(i64::from(bytes.max(1)));
        self.taken.clear();
        std::mem::swap(&mut self.taken, &mut *self.marks.changed.lock());
        &self.taken
    }

    /// Asks for a mark with this position at the next change of a partition. New records count if they are below `bound`.
    pub fn watch(&self, partition: &Partition, position: usize, bound: Bound) {
        partition.waits().watch(&self.marks, position, bound);
    }

    /// Waits for the missing bytes after the partitions were read and had `found_bytes`, or until the deadline.
    pub async fn wait_for_rest(&self, found_bytes: u64, deadline: Instant) {
        let _waiting = Waiting(self);
        self.marks.missing.wait_for_rest(found_bytes, deadline).await;
    }

    /// Ends the last round of a fetch.
    pub fn end_fetch(&self) {
        self.marks.missing.set(0);
    }
}

/// Ends the count of missing bytes with the wait, also if the fetch is cancelled because its client has gone.
struct Waiting<'a>(&'a SessionWait);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.end_fetch();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::waits::Waits;
    use std::time::Duration;

    #[test]
    fn a_change_is_marked_once_and_later_appends_do_not_visit_the_session() {
        let (mut session, waits) = (SessionWait::default(), Waits::default());
        waits.watch(&session.marks, 6, Bound::LogEnd);
        waits.watch(&session.marks, 7, Bound::LogEnd);
        // Only the high watermark has moved.
        waits.moved(|_| 0);
        assert_eq!(waits.count(), 0);
        waits.moved(|_| 10);
        assert_eq!(session.begin_round(1), [7]);
        assert!(session.begin_round(1).is_empty());
        waits.watch(&session.marks, 7, Bound::LogEnd);
        waits.wake_all();
        assert_eq!(session.begin_round(1), [7]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_fetch_counts_all_appends_to_a_partition_that_was_idle() {
        let (mut session, waits) = (SessionWait::default(), Waits::default());
        let deadline = Instant::now() + Duration::from_secs(5);
        waits.watch(&session.marks, 7, Bound::HighWatermark);
        session.begin_round(100);
        (0..3).for_each(|_| waits.moved(|_| 30));
        session.wait_for_rest(10, deadline).await;
        assert!(Instant::now() < deadline);
        assert_eq!(session.begin_round(100), [7]);
        session.wait_for_rest(99, deadline).await;
        assert!(Instant::now() >= deadline);
    }

    #[tokio::test(start_paused = true)]
    async fn appends_do_not_keep_visiting_the_session_of_a_cancelled_fetch() {
        let (mut session, waits) = (SessionWait::default(), Waits::default());
        waits.watch(&session.marks, 7, Bound::HighWatermark);
        session.begin_round(100);
        let wait = session.wait_for_rest(0, Instant::now() + Duration::from_secs(5));
        assert!(tokio::time::timeout(Duration::from_secs(1), wait).await.is_err());
        waits.moved(|_| 1);
        assert_eq!(waits.count(), 0);
        assert_eq!(session.begin_round(100), [7]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_append_wakes_the_second_follower_whatever_the_first_one_does() {
        for first_one in ["continues", "is cancelled", "still reads"] {
            let (mut sessions, waits) = ([(); 2].map(|()| SessionWait::default()), Waits::default());
            let deadline = Instant::now() + Duration::from_secs(5);
            for session in &mut sessions {
                waits.watch(&session.marks, 0, Bound::LogEnd);
                session.begin_round(1);
            }
            let [first, second] = sessions;
            let second = tokio::spawn(async move { second.wait_for_rest(0, deadline).await });
            let first = tokio::spawn(async move {
                if first_one == "still reads" {
                    tokio::time::sleep_until(deadline).await;
                }
                first.wait_for_rest(0, deadline).await;
            });
            tokio::time::sleep(Duration::from_secs(1)).await;
            waits.moved(|_| 1);
            if first_one == "is cancelled" {
                first.abort();
            }
            second.await.unwrap();
            assert!(Instant::now() < deadline, "{first_one}");
        }
    }

    #[test]
    fn an_idle_partition_does_not_collect_sessions_that_have_ended() {
        let waits = Waits::default();
        (0..1000).for_each(|_| waits.watch(&SessionWait::default().marks, 0, Bound::LogEnd));
        assert!(waits.count() < 10);
    }
}
