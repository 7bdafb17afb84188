//! A broker is killed while a share group works: no record is skipped, and none comes back after it was reported finished.

use crate::support::broker::Broker;
use crate::support::queues::queue::{Queue, create_group, settings};
use crate::support::random::seed;
use crate::support::raw::Client;
use crate::support::requests::Topic;

const KILLS: usize = 6;
/// Snapshots and pruning happen all the time.
const SETTINGS: [&str; 3] = [
    "errors.deadletterqueue.topic.name.prefix=t",
    "share.coordinator.snapshot.update.records.per.snapshot=20",
    "share.coordinator.state.topic.prune.interval.ms=50",
];

fn survive_kills(is_selecting: bool) {
    let mut broker = Broker::start_ours(&SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = &Topic::create(&mut client, 1, &[]);
    let dead_letters = &Topic::create(&mut client, 1, &[("errors.deadletterqueue.group.enable", "true")]);
    let brokers = &[broker.address().to_owned()];
    create_group(brokers, "workers", topic, &settings(dead_letters, is_selecting));
    Queue { brokers, group: "workers", topic, dead_letters, is_selecting }.run(seed(), |progress| {
        for _ in 0..KILLS {
            progress();
            broker.kill();
            broker.start_again_in_place_with(&SETTINGS);
        }
    });
}

#[test]
fn a_share_group_finishes_every_record_despite_kills() {
    survive_kills(false);
}

#[test]
fn delays_and_order_per_key_hold_despite_kills() {
    survive_kills(true);
}
