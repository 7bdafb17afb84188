//! `kill -9` of the controller before each change of its files, one after the other: during its start, and while topics are created. The
//! brokers continue, and nothing that was acknowledged is lost.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::controller::failpoint::{CHANGES_WHILE_RUNNING, create_topics, kill_at_each_change, wait_until_all_are_led};
use crate::support::nodes::{replicated, start_broker, start_controller, wait_until_in_sync, write};
use crate::support::raw::Client;
use crate::support::requests::{fetch, values};

#[test]
fn brokers_continue_and_no_metadata_is_lost_if_the_controller_is_killed_at_any_change() {
    let controller = start_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0", &[]);
    let address = controller.address().to_owned();
    let brokers = [1, 2, 3].map(|id| start_broker(id, &address));
    let [one, two, three] = &brokers;
    let topic = replicated(&[one, two, three], 3);
    wait_until_in_sync(one, &topic, 3);
    write(&[one, two, three], &topic, "first");

    let data = controller.data();
    let directory = controller.into_directory();
    let is_over = AtomicBool::new(false);
    let (kills, created) = std::thread::scope(|scope| {
        let creating = scope.spawn(|| create_topics(one, &is_over));
        let kills = kill_at_each_change(data, &address, 1);
        write(&[one, two, three], &topic, "without a controller");
        is_over.store(true, Ordering::Relaxed);
        let controller = start_controller(directory, &address, &[]);
        let created = creating.join().expect("topics can be created");
        (kills, (created, controller))
    });
    let (created, _controller) = created;
    println!("{kills} kills, {} topics", created.len());
    assert!(kills > CHANGES_WHILE_RUNNING && created.len() > 3, "{kills} kills, {} topics", created.len());
    brokers.iter().for_each(|broker| wait_until_all_are_led(broker.address(), &created));
    write(&[one, two, three], &topic, "last");
    wait_until_in_sync(one, &topic, 3);
    let mut client = Client::connect(one.address());
    let led_here = crate::support::nodes::partitions(&mut client, &topic)
        .into_iter()
        .filter(|partition| partition.leader_id.0 == 1);
    for partition in led_here {
        let mut read = values(&fetch(&mut client, 12, &topic, partition.partition_index, 0));
        // A record whose response was lost may exist twice.
        read.dedup();
        assert_eq!(read, ["first", "without a controller", "last"]);
    }
}
