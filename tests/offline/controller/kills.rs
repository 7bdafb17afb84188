//! `kill -9` of the controller before each change of its files, one after the other: during its start, and while topics are created. The
//! brokers continue, and nothing that was acknowledged is lost.

use std::sync::atomic::AtomicBool;

use crate::controller::failpoint::{CHANGES_WHILE_RUNNING, create_topics, kill_at_each_change, wait_until_all_are_led};
use crate::support::StopOnDrop;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::{partitions, quick_cluster, replicated, wait_until_in_sync, write};
use crate::support::raw::Client;
use crate::support::requests::{fetch, values};

#[test]
fn brokers_continue_and_no_metadata_is_lost_if_the_controller_is_killed_at_any_change() {
    let [mut controller, brokers @ ..] = quick_cluster().start([CONTROLLER, 1, 2, 3]);
    let address = controller.address().to_owned();
    let [one, two, three] = &brokers;
    let topic = replicated(&[one, two, three], 3);
    wait_until_in_sync(one, &topic, 3);
    write(&[one, two, three], &topic, "first");

    let data = controller.data();
    controller.kill();
    let is_over = AtomicBool::new(false);
    let (kills, created) = std::thread::scope(|scope| {
        let running = StopOnDrop(&is_over);
        let creating = scope.spawn(|| create_topics(one, &is_over));
        let kills = kill_at_each_change(data, &address, 1);
        write(&[one, two, three], &topic, "without a controller");
        drop(running);
        controller.restart();
        (kills, creating.join().expect("topics can be created"))
    });
    println!("{kills} kills, {} topics", created.len());
    assert!(kills > CHANGES_WHILE_RUNNING && created.len() > 3, "{kills} kills, {} topics", created.len());
    brokers.iter().for_each(|broker| wait_until_all_are_led(broker.address(), &created));
    write(&[one, two, three], &topic, "last");
    wait_until_in_sync(one, &topic, 3);
    let mut client = Client::connect(one.address());
    let led_here = partitions(&mut client, &topic).into_iter().filter(|partition| partition.leader_id.0 == 1);
    for partition in led_here {
        let mut read = values(&fetch(&mut client, 12, &topic, partition.partition_index, 0));
        // A record whose response was lost may exist twice.
        read.dedup();
        assert_eq!(read, ["first", "without a controller", "last"]);
    }
}
