//! Share groups in a cluster: leaders and share coordinators change under load.

use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::{id_of, partitions, quick_cluster, reassign, wait_until_in_sync};
use crate::support::queues::queue::{Queue, create_group, settings};
use crate::support::queues::share_nodes::{GROUP, move_leader, start_broker, state_topic, topics};
use crate::support::queues::share_session::{ShareSession, VERSION, settings_request};
use crate::support::random::seed;
use crate::support::raw::Client;
use crate::support::wait_until;

#[test]
fn delays_and_order_per_key_hold_while_leaders_and_share_coordinators_are_killed() {
    let cluster = quick_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let mut nodes = [1, 2, 3].map(|id| start_broker(&cluster, id, 3));
    let [topic, dead_letters] = &topics(&nodes[0], 3);
    let brokers = &nodes.each_ref().map(|node| node.address().to_owned());
    create_group(brokers, GROUP, topic, &settings(dead_letters, true));
    let states = &state_topic();
    Queue { brokers, group: GROUP, topic, dead_letters, is_selecting: true }.run(seed(), |progress| {
        for led in [topic, states, dead_letters] {
            progress();
            [topic, states, dead_letters].into_iter().for_each(|one| wait_until_in_sync(&nodes[0], one, 3));
            let leader = partitions(&mut Client::connect(nodes[0].address()), led)[0].leader_id.0;
            let node = nodes.iter_mut().find(|node| id_of(node) == leader).expect("the partition has a leader");
            node.kill();
            progress();
            node.restart();
        }
    });
}

#[test]
fn a_planned_move_raises_no_alarm_for_dead_letters() {
    let cluster = quick_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let nodes = [1, 2].map(|id| start_broker(&cluster, id, 2));
    let [topic, dead_letters] = &topics(&nodes[0], 2);
    let brokers = &nodes.each_ref().map(|node| node.address().to_owned());
    create_group(brokers, GROUP, topic, &settings(dead_letters, false));
    Queue { brokers, group: GROUP, topic, dead_letters, is_selecting: false }.run(seed(), |progress| {
        for replicas in [[1, 2], [2, 1]].into_iter().cycle().take(20) {
            progress();
            move_leader(&nodes[0], topic, replicas);
        }
    });
    for log in nodes.iter().map(Broker::log) {
        assert!(!log.contains("could not write dead letters"), "{log}");
    }
}

#[test]
fn a_leader_says_that_it_cannot_read_the_state_of_a_queue() {
    let cluster = quick_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let [leader, mut coordinator] = [1, 2].map(|id| start_broker(&cluster, id, 2));
    let [topic, _] = &topics(&leader, 2);
    create_group(&[&leader, &coordinator].map(|node| node.address().to_owned()), GROUP, topic, &[]);
    move_leader(&leader, topic, [1, 2]);
    reassign(&mut leader.client(), &state_topic(), &[2]);
    wait_until_in_sync(&leader, &state_topic(), 1);
    coordinator.kill();
    let (mut client, mut session) = (leader.client(), ShareSession::new(GROUP, topic.id, [0]));
    wait_until("the log names the cause", || {
        client.call(&session.fetch(1, 50), VERSION);
        leader.log().contains("a queue delivers nothing")
    });
    coordinator.restart();
    wait_until("the log names the end", || leader.log().contains("a queue delivers again"));
}

#[test]
fn every_broker_refuses_a_dead_letter_topic_that_the_group_reads() {
    let cluster = quick_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let nodes = [1, 2].map(|id| start_broker(&cluster, id, 2));
    let [_, dead_letters] = &topics(&nodes[0], 2);
    create_group(&nodes.each_ref().map(|node| node.address().to_owned()), "support", dead_letters, &[]);
    for node in &nodes {
        let mut client = Client::connect(node.address());
        let mut set =
            |group| client.call(&settings_request(group, &settings(dead_letters, false)), 1).responses.remove(0);
        wait_until("the setting is refused", || {
            set("support").error_message.is_some_and(|text| text.contains("the group reads this topic"))
        });
        assert_eq!((set("support").error_code, set(GROUP).error_code), (40, 0));
    }
}
