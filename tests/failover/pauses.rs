//! Measures how long a partition cannot be written while its leader is killed or stops.

use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::cluster::{Cluster, TIMEOUT, partitions};
use crate::network::address;
use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_request};
use crate::support::wait_until_within;

pub struct Pause {
    /// The longest time without an acknowledgement.
    pub without_writes: Duration,
    /// From the signal until the process has ended.
    pub until_exit: Duration,
}

/// The leader of the partition, according to a broker other than `excluded`.
fn leader(excluded: u8, topic: &Topic, partition: i32) -> Option<u8> {
    let other = if excluded == 1 { 2 } else { 1 };
    let all = partitions(other, topic)?;
    let found = all.iter().find(|found| found.partition_index == partition)?;
    u8::try_from(found.leader_id.0).ok()
}

/// Sends `signal` to the leader of a partition, writes until another broker leads, and restarts the first one.
pub fn pause(cluster: &mut Cluster, id: u8, signal: Signal) -> Pause {
    let topic = &Topic { name: cluster.topic.name.clone(), id: cluster.topic.id };
    let all = partitions(id, topic).expect("the broker responds");
    let led =
        all.iter().find(|partition| partition.leader_id.0 == i32::from(id)).expect("the broker leads a partition");
    let request = produce_request(9, topic, &[(led.partition_index, Batch::of(&["x"]).build())]);
    let (mut writes_to, mut client) = (id, None);
    let mut write = || {
        let connected =
            client.take().or_else(|| Client::connect_unless_killed(&format!("{}:9092", address(writes_to))));
        let answer = connected.and_then(|mut connected| {
            let answer = connected.call_unless_killed(&request, 9)?;
            client = Some(connected);
            Some(answer.responses[0].partition_responses[0].error_code)
        });
        if answer != Some(0) {
            // The backoff of a client. Without one, the test would take a core from the nodes.
            std::thread::sleep(Duration::from_millis(5));
            (writes_to, client) = (leader(id, topic, led.partition_index).unwrap_or(writes_to), None);
        }
        (answer == Some(0)).then_some(writes_to)
    };
    let begin = Instant::now();
    wait_until_within(TIMEOUT, "the leader accepts records", || write() == Some(id));
    let node = cluster.node(id);
    node.signal(signal);
    let since = Instant::now();
    let (mut last, mut without_writes, mut acknowledged_by_others, mut exit) = (since, Duration::ZERO, 0, None);
    while acknowledged_by_others < 100 {
        assert!(begin.elapsed() < TIMEOUT, "no broker takes over");
        if let Some(by) = write() {
            (without_writes, last) = (without_writes.max(last.elapsed()), Instant::now());
            acknowledged_by_others += usize::from(by != id);
        }
        exit = exit.or_else(|| node.has_failed().then(|| since.elapsed()));
    }
    node.wait();
    let until_exit = exit.unwrap_or_else(|| since.elapsed());
    node.start();
    cluster.wait_until_in_sync();
    Pause { without_writes, until_exit }
}
