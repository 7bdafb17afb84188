//! Backups of a broker or a cluster under transactions: each is whole or absent after a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::TransactionalId;
use tempfile::TempDir;

use super::wait_until;
use crate::support::StopOnDrop;
use crate::support::batch::{Batch, Record, TRANSACTIONAL};
use crate::support::broker::{self, Broker};
use crate::support::cluster::{CONTROLLER, Cluster, concurrently};
use crate::support::nodes::{self, create_on, id_of, quick_cluster, wait_until_in_sync};
use crate::support::raw::Client;
use crate::support::requests::{self, Topic};
use crate::support::transactions::{Transactor, abort_commit_and_begin, find_coordinator, init, partitions};

const SETTINGS: [&str; 3] = ["transaction.state.log.num.partitions=3", "log.cleaner.backoff.ms=5", "log.roll.ms=20"];
const PARTITIONS: [i32; 4] = [0, 1, 2, 3];
const PRODUCERS: [&str; 3] = ["a", "b", "c"];

fn connect(brokers: &[Broker]) -> Vec<Client> {
    brokers.iter().map(Broker::client).collect()
}

/// Tries the brokers in turn, instead of looking up a leader or coordinator.
fn at_any(clients: &mut [Client], what: &str, mut attempt: impl FnMut(&mut Client) -> bool) {
    wait_until(what, || clients.iter_mut().any(&mut attempt));
}

/// The same for a request that a single broker must accept at once.
fn at_leader(clients: &mut [Client], what: &str, mut attempt: impl FnMut(&mut Client) -> bool) {
    match clients {
        [only] => assert!(attempt(only), "{what}"),
        _ => at_any(clients, what, attempt),
    }
}

/// Aborts the open transaction of this name.
fn begin(clients: &mut [Client], name: &str) -> Transactor {
    let name = TransactionalId(requests::text(name));
    at_any(clients, "the coordinator is available", |client| client.call(&find_coordinator(&name), 3).error_code == 0);
    let mut response = None;
    at_any(clients, "the producer is initialized", |client| {
        response.insert(client.call(&init(&name, 60_000), 4)).error_code == 0
    });
    let response = response.unwrap();
    Transactor { name, id: response.producer_id, epoch: response.producer_epoch }
}

/// Writes the value `NAME NUMBER` to all partitions, under the key `NAME`.
fn write(clients: &mut [Client], producer: &Transactor, topic: &Topic, number: usize) {
    at_any(clients, "the partitions are added", |client| {
        let added = client.call(&producer.add(3, vec![partitions(topic, &PARTITIONS)]), 3);
        added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
    });
    let name = producer.name.as_str();
    let timestamp = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let value = Some(format!("{name} {number}").into());
    let records = vec![Record { timestamp, key: Some(name.into()), value, headers: Vec::new() }];
    let batch = Batch { records, ..Batch::of(&[]) }.by(producer.id.0, producer.epoch, number as i32);
    let batch = batch.with_attributes(TRANSACTIONAL).build();
    let mut request = requests::produce_request(9, topic, &PARTITIONS.map(|index| (index, batch.clone())));
    request.transactional_id = Some(producer.name.clone());
    let mut written = BTreeSet::new();
    at_leader(clients, "all partitions have the record", |client| {
        let responses = client.call(&request, 9).responses.remove(0).partition_responses;
        written.extend(responses.iter().filter(|one| one.error_code == 0).map(|one| one.index));
        written.len() == PARTITIONS.len()
    });
}

fn back_up(broker: &Broker) -> TempDir {
    let (directory, finished) = nodes::back_up(broker, &[]);
    finished.expect_success("klamm backup");
    directory
}

/// The number of each producer's last committed transaction in a partition.
fn last_commits(clients: &mut [Client], topic: &Topic, index: i32) -> BTreeMap<String, usize> {
    let (mut last, mut offset) = (BTreeMap::new(), 0);
    let is_cluster = clients.len() > 1;
    at_any(clients, "all transactions have ended, and are read", |client| {
        loop {
            // Only a leader serves this version.
            let request = requests::fetch_request(10, topic, &[(index, offset)]).with_isolation_level(1);
            let fetched = requests::the_partition(client.call(&request, 10), 10, topic);
            if fetched.error_code != 0 {
                assert!(is_cluster, "the fetch failed with error {}", fetched.error_code);
                break false;
            }
            for value in requests::committed_values(&fetched) {
                let (name, number) = value.split_once(' ').unwrap();
                last.insert(name.to_owned(), number.parse().unwrap());
            }
            match requests::batches(&fetched).last() {
                Some(batch) => offset = batch.base_offset + 1,
                None => break offset == fetched.high_watermark,
            }
        }
    });
    last
}

/// Backs the busy brokers up one after the other, several times, and checks what `restore` makes of each round.
fn back_up_and_restore<const N: usize>(
    brokers: [Broker; N],
    rounds: usize,
    restore: impl Fn([(i32, TempDir); N]) -> [Broker; N],
) {
    let compacted = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01")];
    let topics = [&compacted[..], &[("segment.ms", "1000")]].map(|configs| {
        let (name, mut client) = (requests::new_name(), brokers[0].client());
        let mut request = requests::create_request(&name, 4, configs);
        request.topics[0].replication_factor = N as i16;
        Topic { name, id: client.call(&request, 7).topics[0].topic_id }
    });
    let stop = AtomicBool::new(false);
    let committed = PRODUCERS.map(|_| AtomicUsize::new(0));
    let progress = || committed.each_ref().map(|number| number.load(Ordering::Relaxed));
    let backups = std::thread::scope(|scope| {
        let _running = StopOnDrop(&stop);
        for (name, committed) in PRODUCERS.iter().zip(&committed) {
            let (mut clients, topics, stop) = (connect(&brokers), &topics, &stop);
            scope.spawn(move || {
                let producer = begin(&mut clients, name);
                for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    topics.iter().for_each(|topic| write(&mut clients, &producer, topic, number));
                    let commits = number % 4 != 3;
                    at_leader(&mut clients, "the transaction ends", |client| {
                        client.call(&producer.end(commits), 3).error_code == 0
                    });
                    committed.fetch_max(if commits { number } else { 0 }, Ordering::Relaxed);
                }
            });
        }
        Vec::from_iter((0..rounds).map(|_| {
            let before = progress();
            wait_until("all producers continue", || progress().iter().zip(before).all(|(now, before)| *now > before));
            brokers.iter().for_each(|broker| topics.iter().for_each(|topic| wait_until_in_sync(broker, topic, N)));
            (progress(), brokers.each_ref().map(|broker| (id_of(broker), back_up(broker))))
        }))
    });
    drop(brokers);
    for (acknowledged, directories) in backups {
        let restored = restore(directories);
        let mut clients = connect(&restored);
        PRODUCERS.iter().for_each(|name| drop(begin(&mut clients, name)));
        // These records raise the high watermarks of new leaders.
        let last = begin(&mut clients, "aborted");
        topics.iter().for_each(|topic| write(&mut clients, &last, topic, 0));
        begin(&mut clients, "aborted");
        let found = topics.each_ref().map(|topic| PARTITIONS.map(|index| last_commits(&mut clients, topic, index)));
        assert!(found.as_flattened().iter().all(|last| *last == found[0][0]), "{found:?}");
        for (name, acknowledged) in PRODUCERS.into_iter().zip(acknowledged) {
            assert!(found[0][0][name] >= acknowledged && found[0][0][name] % 4 != 3, "{name}: {found:?}");
        }
        for log in restored.iter().map(Broker::log) {
            assert!(!log.contains("ERROR") && !log.contains("does not know") && !log.contains("do not match"), "{log}");
        }
    }
}

#[test]
fn a_backup_splits_no_transaction_while_segments_are_rolled_and_compacted() {
    back_up_and_restore([Broker::start_ours(&SETTINGS)], 4, |[(_, directory)]| [Broker::start_in(directory, &[])]);
}

#[test]
fn backups_of_running_nodes_with_all_partitions_split_no_transaction() {
    let settings = [SETTINGS[0], "log.cleaner.backoff.ms=100", "log.roll.ms=300"];
    back_up_and_restore(Cluster::combined().on_all(settings).start([1, 2, 3]), 2, |directories| {
        let site = Cluster::combined().on_all(nodes::COMBINED_SETTINGS);
        concurrently(directories, |(id, directory)| site.node(id).in_directory(directory).start())
    });
}

#[test]
fn a_node_that_lacks_a_partition_is_backed_up_with_transactions_only_while_all_are_stopped() {
    let cluster = quick_cluster().on_brokers([
        SETTINGS[0],
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "offsets.topic.replication.factor=1",
        "offsets.topic.num.partitions=1",
    ]);
    let controller = cluster.node(CONTROLLER).start();
    let mut one = cluster.node(1).start();
    let producer = begin(&mut [one.client()], "pay");
    let group = find_coordinator(&producer.name).with_key_type(0);
    wait_until("groups have a coordinator", || one.client().call(&group, 3).error_code == 0);
    let mut two = cluster.node(2).start();
    let topic = create_on(&mut two.client(), requests::new_name(), &[2]);
    let expect = |broker: &Broker, options: &[&str], succeeds: bool, message: &str| {
        let (directory, finished) = nodes::back_up(broker, options);
        let is_complete = directory.path().join("data/meta.properties").exists();
        assert_eq!((finished.succeeded, is_complete), (succeeds, succeeds), "{}", finished.errors);
        assert!(
            finished.errors.contains(message) && finished.errors.is_empty() == message.is_empty(),
            "{}",
            finished.errors
        );
    };
    expect(&two, &[], true, "warning: broker ");

    // Broker 2 gets a commit marker, but has no replica of `__transaction_state`.
    wait_until("the partition is added", || {
        let added = one.client().call(&producer.add(3, vec![partitions(&topic, &[0])]), 3);
        added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
    });
    assert_eq!(one.client().call(&producer.end(true), 3).error_code, 0);
    begin(&mut [one.client()], "pay");
    expect(&one, &[], false, "has no in-sync replica of");
    expect(&two, &[], false, "could split a transaction");
    expect(&two, &["--force"], true, "");
    expect(&controller, &[], false, "has no in-sync replica of");

    two.stop();
    expect(&two, &[], false, "this node is stopped, but another broker");
    one.stop();
    [&one, &two, &controller].into_iter().for_each(|broker| expect(broker, &[], true, "before any starts"));
}

#[test]
fn a_restore_refuses_each_backup_from_another_round_unless_it_is_forced() {
    let site = || quick_cluster().on_brokers([SETTINGS[0], "transaction.state.log.replication.factor=2"]);
    let cluster = site();
    let (controller, mut brokers) = (cluster.node(CONTROLLER).start(), cluster.start([1, 2]));
    begin(&mut connect(&brokers), "pay");
    let [running, much_later] = [(); 2].map(|()| [&brokers[0], &controller].map(back_up));
    for path in much_later.iter().map(|backup| backup.path().join("data/klamm.boot")) {
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(path, text.replace(r#""taken_at":1"#, r#""taken_at":10"#)).unwrap();
    }
    let of_second = back_up(&brokers[1]);
    let [first_stop, second_stop] = [false, true].map(|restarts| {
        brokers.iter_mut().filter(|_| restarts).for_each(Broker::restart);
        brokers.iter_mut().for_each(|broker| _ = broker.stop());
        [&brokers[0], &controller].map(back_up)
    });
    let rounds = [running, much_later, first_stop, second_stop];
    let restore = |backup: &TempDir, options: &[&str]| {
        let directory = tempfile::tempdir().unwrap();
        let paths = [backup, &directory].map(|root| root.path().join("data"));
        assert!(broker::program().arg("backup").args(options).args(paths).output().unwrap().status.success());
        directory
    };
    for (round, [own, metadata]) in rounds.iter().enumerate() {
        let site = site();
        let mut controller = site.node(CONTROLLER).in_directory(restore(metadata, &[])).start();
        for (place, [other, _]) in rounds.iter().enumerate().filter(|(place, _)| *place != round) {
            // No restart gets past the check.
            (0..2).fold(restore(other, &[]), |directory, _| {
                let (directory, log) = site.node(1).in_directory(directory).expect_failure();
                let is_ahead = place > round && log.contains("older metadata log");
                assert!(is_ahead || log.contains("could split a transaction"), "{log}");
                directory
            });
            controller.stop();
            controller.restart();
        }
        let accepted = if round == 2 { restore(&rounds[0][0], &["--force"]) } else { restore(own, &[]) };
        site.node(1).in_directory(accepted).start();
    }

    // Without a stamp of the controller, the first broker's counts.
    let second_site = site();
    let controller = second_site.node(CONTROLLER).in_directory(restore(&rounds[2][1], &["--force"])).start();
    let mut two = second_site.node(2).in_directory(restore(&of_second, &[])).start();
    let (_, log) = second_site.node(1).in_directory(restore(&rounds[2][0], &[])).expect_failure();
    assert!(log.contains("does not fit that of node 2"), "{log}");

    let third_site = site();
    let _controller = third_site.node(CONTROLLER).in_directory(back_up(&controller)).start();
    let (_, log) = third_site.node(1).in_directory(restore(&rounds[0][0], &[])).expect_failure();
    assert!(log.contains("was restored between them"), "{log}");

    // The controller keeps running, and broker 2 returns to its backup from before the restore.
    let mut one = second_site.node(1).in_directory(restore(&rounds[0][0], &[])).start();
    [&mut one, &mut two].into_iter().for_each(|broker| _ = broker.stop());
    let later = back_up(&one);
    let _two = second_site.node(2).in_directory(restore(&of_second, &[])).start();
    let (_, log) = second_site.node(1).in_directory(later).expect_failure();
    assert!(log.contains("was restored between them"), "{log}");
}

#[test]
fn a_producer_from_before_a_restore_cannot_commit_what_the_backup_has_of_its_transaction() {
    let back_up_stopped = |broker: &mut Broker| {
        broker.stop();
        let directory = back_up(broker);
        // As if it were copied over the files of a stopped broker.
        std::fs::copy(broker.data().join(".kafka_cleanshutdown"), directory.path().join("data/.kafka_cleanshutdown"))
            .unwrap();
        directory
    };
    let copy_killed = |broker: &mut Broker| {
        let directory = tempfile::tempdir().unwrap();
        broker.kill();
        super::backup::copy(&broker.data(), &directory.path().join("data"));
        directory
    };
    let recover = |broker: &mut Broker| {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        broker.stop();
        super::backup::copy(&broker.data(), &data);
        let output = broker::program().args(["cluster", "recover", "--yes", "--data-dir"]).arg(data).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        directory
    };
    for copy in [|broker: &mut Broker| back_up(broker), back_up_stopped, copy_killed, recover] {
        let mut broker = Broker::start_ours(&SETTINGS[..1]);
        let topic = Topic::create(&mut broker.client(), 4, &[]);
        let producer = abort_commit_and_begin(&mut broker.client(), &topic);
        let mut restored = Broker::start_in(copy(&mut broker), &[]);
        wait_until("the open transaction is aborted", || is_stable(&restored, &topic));
        for _ in 0..2 {
            assert_eq!(restored.client().call(&producer.end(true), 3).error_code, ResponseError::ProducerFenced.code());
            restored.kill_and_restart(&[]);
        }
        let mut clients = [restored.client()];
        let restarted = begin(&mut clients, "pay");
        write(&mut clients, &restarted, &topic, 0);
        assert_eq!(clients[0].call(&restarted.end(true), 3).error_code, 0);
    }
}

fn is_stable(broker: &Broker, topic: &Topic) -> bool {
    let found = requests::fetch(&mut broker.client(), 12, topic, 0, 0);
    found.last_stable_offset == found.high_watermark
}

#[test]
fn a_transaction_that_begins_after_a_restore_is_aborted_when_its_old_producer_is_fenced() {
    let original = Broker::start_ours(&SETTINGS[..1]);
    let topic = Topic::create(&mut original.client(), 4, &[]);
    let producer = begin(&mut [original.client()], "pay");
    let restored = Broker::start_in(back_up(&original), &[]);
    write(&mut [restored.client()], &producer, &topic, 0);
    assert!(!is_stable(&restored, &topic));
    assert_eq!(restored.client().call(&producer.end(true), 3).error_code, ResponseError::ProducerFenced.code());
    wait_until("the transaction is aborted", || is_stable(&restored, &topic));
}

#[test]
fn a_transaction_continues_after_a_move_or_a_change_of_mode() {
    let without_hidden_files = "mkdir copy && cp -a data/* copy && rm -r data && mv copy data";
    for (script, sync) in [
        ("chmod -R g+w data", "acks"),
        ("cp -a data copy && cp -a copy/. data", "acks"),
        ("cp -a data copy && rm -r data && mv copy data", "acks"),
        (without_hidden_files, "acks"),
        (without_hidden_files, "background"),
    ] {
        let mut broker = Broker::start_by_file(tempfile::tempdir().unwrap(), &format!("[storage]\nsync = \"{sync}\""));
        let topic = Topic::create(&mut broker.client(), 1, &[]);
        let producer = abort_commit_and_begin(&mut broker.client(), &topic);
        broker.stop();
        assert!(Command::new("sh").args(["-c", script]).current_dir(broker.directory()).status().unwrap().success());
        broker.restart();
        broker.kill_and_restart(&[]);
        let moved_again = super::epochs::start_copy(&mut broker);
        assert_eq!(moved_again.client().call(&producer.end(true), 3).error_code, 0, "{script}");
    }
}

#[test]
fn a_backup_that_hangs_pauses_transactions_only_briefly() {
    let broker = Broker::start_ours(&SETTINGS[..1]);
    let request = std::fs::File::open(broker.data()).unwrap();
    request.lock_shared().unwrap();
    wait_until("a producer begins after the pause", || {
        begin(&mut [broker.client()], "pay");
        broker.log().contains("paused transactions for `klamm backup`")
    });
}

#[test]
fn a_restore_continues_in_leader_epochs_that_the_original_has_not_used() {
    let cluster = quick_cluster();
    let (controller, mut brokers) = (cluster.node(CONTROLLER).start(), cluster.start([1, 2]));
    let topic = create_on(&mut brokers[0].client(), requests::new_name(), &[1, 2]);
    let epoch = |broker: &Broker| {
        nodes::wait_until_in_sync(broker, &topic, 2);
        nodes::partitions(&mut broker.client(), &topic)[0].leader_epoch
    };
    // Like plain copies, these have no stamp.
    let [one, two, metadata] = [&brokers[0], &brokers[1], &controller].map(|node| nodes::back_up(node, &["--force"]).0);
    for at in [0, 1, 0] {
        brokers[at].stop();
        brokers[at].restart();
        epoch(&brokers[at]);
    }
    let site = quick_cluster().on_brokers(["offsets.topic.replication.factor=2", "offsets.topic.num.partitions=1"]);
    let _controller = site.node(CONTROLLER).in_directory(metadata).start();
    let restored = concurrently([(1, one), (2, two)], |(id, backup)| site.node(id).in_directory(backup).start());
    assert!((epoch(&brokers[0]) + 1..6100).contains(&epoch(&restored[0])), "only one broker skips");
    // The epoch of a client changes no commit, in a cluster either.
    let leader = nodes::partitions(&mut restored[0].client(), &topic)[0].leader_id.0 as usize;
    requests::produce_at(&mut restored[leader - 1].client(), &topic, 0, Batch::of(&["new"]).build(), 0);
    for read_in in [0, 500, 9999] {
        let group = format!("in-{read_in}");
        let find = kafka_protocol::messages::FindCoordinatorRequest::default().with_key(requests::text(&group));
        let coordinator = || restored[0].client().call(&find, 3).node_id.0;
        crate::support::wait_until("the group has a coordinator", || coordinator() > 0);
        let client = &mut restored[coordinator() as usize - 1].client();
        assert_eq!(super::epochs::commit_in(client, &group, &topic, read_in, 1), 1);
    }
}

#[test]
fn a_restored_single_broker_skips_the_leader_epochs_of_the_original() {
    let mut original = Broker::start_ours(&[]);
    let topic = create_on(&mut original.client(), requests::new_name(), &[1]);
    let epoch = |broker: &Broker| nodes::partitions(&mut broker.client(), &topic)[0].leader_epoch;
    let backup = back_up(&original);
    original.kill_and_restart(&[]);
    assert!(epoch(&Broker::start_in(backup, &[])) > epoch(&original));
}
