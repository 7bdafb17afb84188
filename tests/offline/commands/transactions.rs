//! Commands while a transaction is open.

use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_request, text};
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;
use kafka_protocol::messages::TransactionalId;
use serde_json::json;

#[test]
fn a_hanging_transaction_is_found_and_aborted() {
    let broker = Broker::start_ours(&["transaction.partition.verification.enable=false"]);
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let batch = Batch::at(&["hanging"], 1_700_000_000_000).by(7, 0, 0).with_attributes(TRANSACTIONAL);
    let mut request = produce_request(9, &topic, &[(0, batch.build())]);
    request.transactional_id = Some(TransactionalId(text("pay")));
    assert_eq!(client.call(&request, 9).responses[0].partition_responses[0].error_code, 0);
    assert_eq!(shell.json("klamm txn hanging --older 0s")[0]["producer_id"], 7);
    let health = shell.run("klamm cluster health");
    assert!(health.code == Some(1) && health.output.contains("`klamm txn abort "), "{}", health.output);
    shell.output(&format!("klamm txn abort {} 0 --producer-id 7 -y; klamm cluster health", topic.name.as_str()));
    broker.assert_logged_change("aborted transaction");
    assert_eq!(shell.json("klamm txn hanging --older 0s"), json!([]));
}

#[test]
fn the_coordinators_are_not_asked_for_each_hanging_transaction() {
    const PRODUCERS: i64 = 20;
    let broker = Broker::start_ours(&["transaction.partition.verification.enable=false"]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    for producer in 0..PRODUCERS {
        let batch = Batch::of(&["hanging"]).by(producer, 0, 0).with_attributes(TRANSACTIONAL);
        let mut request = produce_request(9, &topic, &[(0, batch.build())]);
        request.transactional_id = Some(TransactionalId(text("pay")));
        assert_eq!(client.call(&request, 9).responses[0].partition_responses[0].error_code, 0);
    }
    let listed = Shell::new(broker.address()).json("klamm txn hanging --older 0s");
    assert_eq!(listed.as_array().unwrap().len(), PRODUCERS as usize);
    let (_, metrics) = Console::of(&broker).get("/metrics");
    let prefix = r#"kafka_network_requestmetrics_requests_total{request="ListTransactions","#;
    let lines = metrics.lines().filter(|line| line.starts_with(prefix));
    let count: i64 = lines.map(|line| line.rsplit(' ').next().unwrap().parse::<i64>().unwrap()).sum();
    assert!((1..PRODUCERS).contains(&count), "{count}");
}

#[test]
fn a_transaction_that_its_coordinator_will_end_is_not_aborted() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let producer = abort_commit_and_begin(&mut client, &topic);
    let name = topic.name.as_str();
    assert_eq!(shell.json("klamm txn hanging --older 0s"), json!([]));
    shell.fails(&format!("klamm txn abort {name} 0 --producer-id {} -y", producer.id.0), 2, "is not hanging");
    assert!(shell.json("klamm txn describe pay")[0]["open_seconds"].is_number());
    assert_eq!(client.call(&producer.end(true), 3).error_code, 0);
    wait_until("the commit is complete", || shell.output("klamm txn list").contains("CompleteCommit"));
    assert!(shell.json("klamm txn describe pay")[0]["open_seconds"].is_null());
    wait_until("the record is committed", || shell.output(&format!("klamm consume {name} -e")).contains("open"));
}

#[test]
fn an_open_transaction_does_not_move_a_group_back() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    abort_commit_and_begin(&mut client, &topic);
    let name = topic.name.as_str();
    shell.output(&format!("seq 5 | klamm produce {name}"));
    for (position, offset) in [("7", 7), ("stored+1", 8), ("end", 4)] {
        shell.output(&format!("klamm group seek g -t {name} --to {position} -y"));
        assert_eq!(shell.json("klamm group export g")[0]["offset"], offset, "{position}");
    }
    let preview = shell.output(&format!("klamm topic delete {name} --dry-run 2>&1"));
    assert!(preview.contains("up to 10 records"), "{preview}");
}

#[test]
fn a_transaction_that_the_user_may_not_describe_is_not_surely_hanging() {
    let broker = Broker::start_ours(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let producer = abort_commit_and_begin(&mut client, &topic);
    shell.output("klamm acl create --user other --transactional-id '*' --operation all");
    wait_until("the rule applies", || shell.run("klamm txn hanging").errors.contains("may still be committed"));
    let abort = format!("klamm txn abort {} 0 --producer-id {} --dry-run 2>&1", topic.name.as_str(), producer.id.0);
    assert!(shell.output(&abort).contains("may still be committed"));
}

#[test]
fn reindex_restores_a_transaction_index_that_was_lost_before_it_had_a_checksum() {
    let mut broker = Broker::start_ours(&[]);
    let (shell, data) = (Shell::new(broker.address()), broker.data());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    abort_commit_and_begin(&mut client, &topic);
    let (name, reindex) = (topic.name.as_str(), format!("klamm log reindex '{}'", data.display()));
    shell.fails(&reindex, 2, "in use");
    broker.stop();
    // As an earlier release would have left it: the recovery points have no checksum either.
    let directory = data.join(format!("{name}-0"));
    shell.output(&format!(
        "cd '{}' && rm *.txnindex klamm.checksums && sed -i \"/__klamm_checksum/d; 2s/.*/$(($(sed -n 2p ../recovery-point*) - 1))/\" ../recovery-point*",
        directory.display()
    ));
    shell.output(&format!("sed -i s/format.version=3/format.version=1/ '{}/meta.properties'", data.display()));
    let consume = |broker: &Broker| {
        Shell::new(broker.address()).output(&format!("klamm consume {name} --exit -X isolation.level=read_committed"))
    };
    broker.restart();
    assert_eq!(consume(&broker), "aborted\ncommitted\n");
    broker.stop();
    shell.fails(&format!("{reindex} missing"), 2, "no topic or partition 'missing'");
    shell.output(&format!("{reindex} {name}"));
    broker.restart();
    assert_eq!(consume(&broker), "committed\n");
}
