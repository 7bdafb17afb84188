//! Combines what many transactions send to one broker into few requests.
//!
//! Invariants:
//! * an item waits only while [`LANES`] requests to its broker are in flight, and a stuck request blocks its lane only for a moment;
//! * a request has at most one item of a key, because the response identifies results by it;
//! * a withdrawn item is not sent. A request is dropped, which resets its connection, once all its items are withdrawn.
//!
//! Source: `InterBrokerSendThread`.

use crate::types::BrokerId;
use futures_util::future::{BoxFuture, join_all};
use klamm_base::runtime::spawn;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The number of requests to one broker that are normally in flight.
const LANES: usize = 4;
/// How long a request blocks its lane. It may wait for the replicas of one partition, which the next items do not need.
const BLOCKING_MAX: Duration = Duration::from_millis(250);
const ITEMS_MAX: usize = 256;

/// The part of a request that belongs to one transaction.
pub(super) trait Item: Sized + Send + 'static {
    type Key: Eq + Hash;
    /// The means to send a request.
    type Sender: Clone + Send + 'static;
    /// The outcome of a whole request.
    type Response: Send + Sync + 'static;

    fn key(&self) -> Self::Key;

    fn send(sender: Self::Sender, broker: BrokerId, items: Vec<Self>) -> BoxFuture<'static, Self::Response>;
}

/// The items that wait for a request, by broker. Each belongs to a waiting producer or an ending transaction.
pub(super) struct Batches<T: Item> {
    sender: T::Sender,
    queues: Mutex<HashMap<BrokerId, Arc<Mutex<Queue<T>>>>>,
}

/// A submitted item. Dropping it withdraws the item.
pub(super) struct Submitted<T: Item> {
    response: oneshot::Receiver<Arc<T::Response>>,
    interest: oneshot::Receiver<()>,
}

struct Queue<T: Item> {
    entries: Vec<(T, Waiter<T>)>,
    busy_lanes: usize,
}

struct Waiter<T: Item> {
    response: oneshot::Sender<Arc<T::Response>>,
    /// Closed when the item is withdrawn.
    interest: oneshot::Sender<()>,
}

impl<T: Item> std::fmt::Debug for Batches<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Batches").finish_non_exhaustive()
    }
}

impl<T: Item> Batches<T> {
    pub(super) fn new(sender: T::Sender) -> Batches<T> {
        Batches { sender, queues: Mutex::default() }
    }

    /// Sends an item with the next request to a broker.
    pub(super) fn submit(&self, broker: BrokerId, item: T) -> Submitted<T> {
        let (waiter, submitted) = Waiter::new();
        let new_queue = || Arc::new(Mutex::new(Queue { entries: Vec::new(), busy_lanes: 0 }));
        let shared = self.queues.lock().entry(broker).or_insert_with(new_queue).clone();
        let mut queue = shared.lock();
        queue.entries.push((item, waiter));
        if queue.busy_lanes < LANES {
            queue.busy_lanes += 1;
            drop(queue);
            spawn(run_lane(self.sender.clone(), broker, shared));
        }
        submitted
    }

    /// Sends an item in a request of its own.
    pub(super) fn submit_alone(&self, broker: BrokerId, item: T) -> Submitted<T> {
        let (waiter, submitted) = Waiter::new();
        spawn(exchange(self.sender.clone(), broker, vec![(item, waiter)]));
        submitted
    }
}

impl<T: Item> Submitted<T> {
    /// The outcome of the request that had the item; `None` if the runtime is shutting down.
    pub(super) async fn response(&mut self) -> Option<Arc<T::Response>> {
        (&mut self.response).await.ok()
    }

    /// Withdraws an item that has no response yet, and waits until no request in flight has it.
    pub(super) async fn withdraw(self) {
        drop(self.interest);
        let _ = self.response.await;
    }
}

impl<T: Item> Waiter<T> {
    fn new() -> (Waiter<T>, Submitted<T>) {
        let response = oneshot::channel();
        let interest = oneshot::channel();
        (
            Waiter { response: response.0, interest: interest.0 },
            Submitted { response: response.1, interest: interest.1 },
        )
    }
}

impl<T: Item> Queue<T> {
    /// Takes the entries of the next request, or frees the caller's lane if there are none.
    fn next_batch(&mut self) -> Option<Vec<(T, Waiter<T>)>> {
        self.entries.retain(|(_, waiter)| !waiter.interest.is_closed());
        if self.entries.is_empty() {
            self.busy_lanes -= 1;
            return None;
        }
        let mut keys = HashSet::new();
        Some(self.entries.extract_if(.., |(item, _)| keys.insert(item.key())).take(ITEMS_MAX).collect())
    }
}

async fn run_lane<T: Item>(sender: T::Sender, broker: BrokerId, queue: Arc<Mutex<Queue<T>>>) {
    loop {
        let Some(batch) = queue.lock().next_batch() else { return };
        let mut request = Box::pin(exchange(sender.clone(), broker, batch));
        if timeout(BLOCKING_MAX, &mut request).await.is_err() {
            spawn(request);
        }
    }
}

async fn exchange<T: Item>(sender: T::Sender, broker: BrokerId, batch: Vec<(T, Waiter<T>)>) {
    let (items, mut waiters): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
    let response = tokio::select! {
        biased;
        _ = join_all(waiters.iter_mut().map(|waiter| waiter.interest.closed())) => return,
        response = T::send(sender, broker, items) => Arc::new(response),
    };
    waiters.into_iter().for_each(|waiter| _ = waiter.response.send(response.clone()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;
    use tokio::time::Instant;

    const BROKER: BrokerId = BrokerId(2);

    /// The items of a request, and the means to respond to it.
    type Request = (Vec<usize>, oneshot::Sender<&'static str>);

    impl Item for usize {
        type Key = usize;
        type Sender = mpsc::Sender<Request>;
        type Response = &'static str;

        fn key(&self) -> usize {
            *self
        }

        fn send(sender: Self::Sender, _: BrokerId, items: Vec<usize>) -> BoxFuture<'static, &'static str> {
            let (reply, response) = oneshot::channel();
            sender.try_send((items, reply)).unwrap();
            Box::pin(async { response.await.unwrap_or("failed") })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn items_share_a_request_while_all_lanes_are_busy_and_pass_stuck_requests() {
        let (sender, mut requests) = mpsc::channel(16);
        let batches = Batches::<usize>::new(sender);
        let since = Instant::now();
        let mut stuck = Vec::new();
        for item in 0..LANES {
            stuck.push((batches.submit(BROKER, item), requests.recv().await.unwrap()));
        }
        let [mut first, withdrawn, mut second, _repeated] = [10, 11, 12, 10].map(|item| batches.submit(BROKER, item));
        drop(withdrawn);
        let _to_another_broker = batches.submit(BrokerId(3), 20);
        assert_eq!((requests.recv().await.unwrap().0, since.elapsed()), (vec![20], Duration::ZERO));
        let (items, reply) = requests.recv().await.unwrap();
        assert_eq!((items, since.elapsed()), (vec![10, 12], BLOCKING_MAX));
        reply.send("done").unwrap();
        assert_eq!([*first.response().await.unwrap(), *second.response().await.unwrap()], ["done"; 2]);
        assert_eq!(requests.recv().await.unwrap().0, [10]);
        for (mut submitted, (_, reply)) in stuck {
            reply.send("late").unwrap();
            assert_eq!(*submitted.response().await.unwrap(), "late");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_dropped_when_all_its_items_are_withdrawn() {
        let (sender, mut requests) = mpsc::channel(16);
        let batches = Batches::<usize>::new(sender);
        let [first, second] = [1, 2].map(|item| batches.submit(BROKER, item));
        let (_, reply) = requests.recv().await.unwrap();
        assert!(timeout(BLOCKING_MAX * 2, first.withdraw()).await.is_err(), "the item may still arrive");
        assert!(!reply.is_closed());
        second.withdraw().await;
        assert!(reply.is_closed());
    }
}
