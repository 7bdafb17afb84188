//! What a start reads and writes for each partition.

use crate::support::nodes::batch;
use crate::support::requests::{Topic, produce_at};
use crate::{lock, start, support};

const PARTITIONS: i32 = 400;

#[test]
fn a_start_reads_little_and_writes_only_what_it_must_sync() {
    let _alone = lock();
    let (mut broker, _) = start(support::files::memory_directory::make());
    let mut client = broker.client();
    let topic = Topic::create(&mut client, PARTITIONS, &[]);
    (0..PARTITIONS).for_each(|index| produce_at(&mut client, &topic, index, batch("kept"), 0));
    broker.kill();
    broker.restart();
    let [reads, writes, read_bytes] = per_partition(broker.process_id());
    assert!(reads <= 5 && writes == 0 && read_bytes < 16 << 10, "{reads} reads of {read_bytes} bytes, {writes} writes");
    // With default settings, the recovered records are written again and synced before they are served.
    broker.kill_and_restart(&[]);
    let [reads, writes, _] = per_partition(broker.process_id());
    assert!(reads <= 9 && writes <= 2, "{reads} reads, {writes} writes");
    assert!(broker.stop().0.success());
    broker.restart();
    let [reads, writes, _] = per_partition(broker.process_id());
    assert!(reads <= 8 && writes == 0, "{reads} reads, {writes} writes");
}

/// The calls that read, those that write, and the bytes read, rounded down.
fn per_partition(process_id: u32) -> [i32; 3] {
    let text = std::fs::read_to_string(format!("/proc/{process_id}/io")).unwrap();
    let count = |name| text.lines().find_map(|line| line.strip_prefix(name)).unwrap().parse::<i32>().unwrap();
    ["syscr: ", "syscw: ", "rchar: "].map(|name| count(name) / PARTITIONS)
}
