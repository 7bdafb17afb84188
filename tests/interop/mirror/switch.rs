//! Real clients move from a source to its mirror. Both are Klamm. The value of each record in `orders` and `history` is its offset.

use kafka_protocol::messages::GroupId;

use super::clients::{Clients, Library};
use super::side::{SMALL, Side, named, read_log, section, wait_for};
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, Node, concurrently, reserve_address};
use crate::support::nodes::partitions;
use crate::support::relay::Relay;
use crate::support::requests::{commit_request, new_group, set, text};

/// Each is also the name of a transactional producer and of its topic.
const TRANSACTIONAL_ROLES: [&str; 2] = ["idle", "open"];
const HEARTBEAT: [&str; 1] = ["group.consumer.heartbeat.interval.ms=500"];

macro_rules! tests_for {
    ($module:ident, $library:ident) => {
        mod $module {
            use super::Library::$library;

            #[test]
            fn running_clients_continue_on_a_standby_after_the_source_is_killed() {
                super::switch_after_a_kill($library);
            }

            #[test]
            fn running_clients_switch_during_a_promotion() {
                super::switch_during_a_promotion($library);
            }

            #[test]
            fn groups_continue_exactly_before_the_promotion() {
                super::move_groups($library);
            }

            #[test]
            fn a_consumer_at_the_end_keeps_its_position_when_the_leader_changes() {
                super::change_leader($library);
            }
        }
    };
}

tests_for!(java, Java);
tests_for!(librdkafka, Librdkafka);
tests_for!(franz_go, FranzGo);
tests_for!(kafka_python, KafkaPython);

fn switch_after_a_kill(library: Library) {
    let clients = library.launch();
    let mut source = Source::start();
    let (target, here) = source.start_mirror();
    for role in TRANSACTIONAL_ROLES {
        clients.start(role, role, &source.bootstrap.address, role);
        clients.wait_until_ready(role);
        here.wait_for_values(role, [0]);
    }
    // The open transaction follows a record and its marker.
    wait_for(|| end_offset(&target, "open"), |end| *end == 3);
    let traffic = Traffic::start(&clients, library, &source, &here);
    let end = traffic.withhold_acknowledgements(&source, &target);
    source.broker.kill();
    here.shell.output("klamm mirror promote prod --force -y");
    source.redirect(library, &target);
    traffic.check_continuation(end, &here);

    for role in TRANSACTIONAL_ROLES {
        let error = clients.finish(role).expect_err("the mirror lacks the transactional id");
        // The broker's error, not a timeout. Each library spells it in its own way.
        assert!(error.to_lowercase().replace('_', "").contains("idmapping"), "{role}: {error}");
        clients.clear_events();
        clients.start(role, role, &source.bootstrap.address, role);
        assert_eq!(clients.finish(role), Ok(()));
        here.wait_for_values(role, if role == "open" { vec![0, 0, 1, 2] } else { vec![0, 0, 2] });
    }
}

fn switch_during_a_promotion(library: Library) {
    let clients = library.launch();
    let mut source = Source::start();
    let (target, here) = source.start_mirror();
    let traffic = Traffic::start(&clients, library, &source, &here);
    // The first step of the command. The command itself might finish before the clients arrive.
    set(&mut target.client(), &named("orders"), "mirror.state", Some("promoting"));
    let end = traffic.withhold_acknowledgements(&source, &target);
    source.redirect(library, &target);
    for group in library.group_protocols() {
        here.wait_for_group(group, "moved");
    }
    here.shell.output("klamm mirror promote prod");
    traffic.check_continuation(end, &here);
}

fn move_groups(library: Library) {
    let clients = library.launch();
    let source = Source::start();
    let (_target, here) = source.start_mirror();
    let read = |side: &Side, topic: &str, expected: std::ops::Range<i64>| {
        let groups = library.group_protocols().iter().map(|protocol| (protocol, format!("{topic}-{protocol}")));
        clients.clear_events();
        for (protocol, group) in groups.clone() {
            if expected.start > 0 {
                here.wait_for_commit(&group, expected.start);
            }
            clients.start(protocol, &group, &side.servers, topic);
        }
        for (_, group) in groups {
            clients.wait_for_event(&group, "read", expected.end - 1);
            assert_eq!(clients.finish(&group), Ok(()));
            assert_eq!(clients.numbers(&group, "read"), Vec::from_iter(expected.clone()), "{group}");
        }
    };
    // The last consumers start at an offset that was committed to the mirror, while the source still has an earlier one.
    for (side, numbers) in [(&source.side, 0..10), (&here, 10..20), (&here, 20..30)] {
        source.side.write("orders", numbers.clone());
        read(side, "orders", numbers);
    }
    for protocol in library.group_protocols() {
        source.commit_with_present_epoch(&format!("history-{protocol}"), 5);
    }
    read(&here, "history", 5..10);
}

fn change_leader(library: Library) {
    let clients = library.launch();
    let source = Source::start();
    let cluster = Cluster::combined().on_all(SMALL).on_all(["default.replication.factor=3"]);
    let section = section(&source.side.servers) + "topics = 'history'";
    let mut targets = concurrently([1, 2, 3], |id| cluster.node(id).with_toml(&section).start());
    let here = Side::new(&targets.each_ref().map(Broker::address));
    here.wait_for_values("history", 0..10);
    clients.start("tail", "tail", &here.servers, "history");
    clients.wait_until_ready("tail");
    here.wait_for_brokers(3);
    targets[here.leader("history")].kill();
    source.side.write("history", 10..15);
    clients.wait_for_event("tail", "read", 14);
    assert_eq!(clients.numbers("tail", "read"), Vec::from_iter(10..15));
}

/// A broker whose partitions have a leader epoch above 0. Only `history` has records: ten of an earlier epoch.
struct Source {
    broker: Broker,
    _controller: Broker,
    /// Uses a listener without a relay, as the mirror does.
    side: Side,
    bootstrap: Relay,
    /// The address that clients of `bootstrap` find in the metadata.
    advertised: Option<Relay>,
}

impl Source {
    fn start() -> Source {
        let [direct, relayed] = [(); 2].map(|()| reserve_address());
        let [bootstrap, advertised] = [(); 2].map(|()| Relay::start(&relayed));
        let cluster = Cluster::separate().on_brokers(SMALL).on_brokers(HEARTBEAT).on_brokers([
            "offsets.topic.replication.factor=1",
            "transaction.state.log.replication.factor=1",
            "transaction.state.log.min.isr=1",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,RELAYED:PLAINTEXT,CONTROLLER:PLAINTEXT",
            &format!("advertised.listeners=PLAINTEXT://{direct},RELAYED://{}", advertised.address),
        ]);
        let controller = cluster.node(CONTROLLER).start();
        let mut broker = cluster.node(1).listen(&format!("PLAINTEXT://{direct},RELAYED://{relayed}")).start();
        let side = Side::new(&[&direct]);
        side.shell.output("klamm topic create orders history idle open -p 1 -r 1");
        side.write("history", 0..10);
        broker.stop();
        broker.restart();
        side.wait_for_brokers(1);
        assert!(partitions(&mut broker.client(), &named("orders"))[0].leader_epoch > 0);
        new_group(&mut broker.client());
        Source { broker, _controller: controller, side, bootstrap, advertised: Some(advertised) }
    }

    fn start_mirror(&self) -> (Broker, Side) {
        let target = Node::new(1).set(SMALL).set(HEARTBEAT).with_toml(&section(&self.side.servers)).start();
        let side = Side::new(&[target.address()]);
        (target, side)
    }

    /// Cuts all connections of clients, and leads the bootstrap address to the target.
    fn redirect(&mut self, library: Library, target: &Broker) {
        self.bootstrap.redirect(target.address());
        match library {
            Library::Java | Library::Librdkafka | Library::FranzGo => self.advertised = None,
            // It never returns to its bootstrap address.
            Library::KafkaPython => self.advertised.iter().for_each(|relay| relay.redirect(target.address())),
        }
    }

    /// Commits an offset of `history` with an epoch above that of all its batches.
    fn commit_with_present_epoch(&self, group: &str, offset: i64) {
        let mut client = self.broker.client();
        let epoch = partitions(&mut client, &named("history"))[0].leader_epoch;
        let (_, batches) = read_log(self.broker.address(), "history", 0, 0).unwrap();
        assert!(batches.iter().all(|batch| batch.leader_epoch < epoch));
        let mut request = commit_request(&GroupId(text(group)), &named("history"), offset);
        request.topics[0].partitions[0].committed_leader_epoch = epoch;
        wait_for(|| client.call(&request, 8).topics[0].partitions[0].error_code, |code| *code == 0);
    }
}

/// An idempotent producer of `orders`, and a consumer for each group protocol.
struct Traffic<'a> {
    clients: &'a Clients,
    /// Each group with an offset that the mirror has copied.
    copied: Vec<(&'static str, i64)>,
}

impl<'a> Traffic<'a> {
    fn start(clients: &'a Clients, library: Library, source: &Source, here: &Side) -> Traffic<'a> {
        clients.start("idempotent", "producer", &source.bootstrap.address, "orders");
        for protocol in library.group_protocols() {
            clients.start(protocol, protocol, &source.bootstrap.address, "orders");
        }
        let copied = library.group_protocols().iter().map(|group| (*group, here.wait_for_commit(group, 20))).collect();
        Traffic { clients, copied }
    }

    /// Returns the mirror's end offset once it has a record that the producer must send again.
    fn withhold_acknowledgements(&self, source: &Source, target: &Broker) -> i64 {
        source.bootstrap.discard_responses();
        source.advertised.iter().for_each(Relay::discard_responses);
        let acknowledged = || self.clients.numbers("producer", "wrote").len() as i64;
        let ends = || [end_offset(target, "orders"), end_offset(&source.broker, "orders"), acknowledged()];
        wait_for(ends, |[copied, stored, acknowledged]| copied == stored && copied > acknowledged)[0]
    }

    fn check_continuation(self, end_at_switch: i64, here: &Side) {
        self.clients.wait_for_event("producer", "wrote", end_at_switch + 50);
        assert_eq!(self.clients.finish("producer"), Ok(()));
        let end = self.clients.numbers("producer", "wrote").len() as i64;
        here.wait_for_values("orders", 0..end);
        for (group, copied) in self.copied {
            self.clients.wait_for_event(group, "read", end - 1);
            here.wait_for_commit(group, end);
            assert_eq!(self.clients.finish(group), Ok(()), "{group}");
            let mut next = 0;
            for offset in self.clients.numbers(group, "read") {
                assert!(offset <= next, "{group} has skipped from {next} to {offset}");
                assert!(offset == next || offset >= copied, "{group} has returned to {offset}, below {copied}");
                next = offset + 1;
            }
        }
    }
}

fn end_offset(broker: &Broker, topic: &str) -> i64 {
    let (_, batches) = read_log(broker.address(), topic, 0, 0).unwrap_or_default();
    batches.iter().map(|batch| i64::from(batch.last_offset_delta) + 1).sum()
}
