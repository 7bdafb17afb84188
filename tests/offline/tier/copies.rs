//! Only one cluster writes to a bucket: copies, other clusters, claims and `klamm dev --from`.

use std::fs;

use tempfile::TempDir;

use super::bucket::{Bucket, put};
use super::{
    assert_log, claim, consume, create, create_offloaded, offset, shell, wait_for_problem, wait_until_healthy,
    write_and_offload,
};
use crate::support::batch::Batch;
use crate::support::broker::{Broker, DATA, program};
use crate::support::files::directory::{contents, copy};
use crate::support::files::memory_directory;
use crate::support::requests::produce_at;
use crate::support::tiered::{EARLIEST_LOCAL, TIERED, flush, wait_until_offloaded, write};

/// Stops a broker, and returns a directory with a copy of its data.
fn stop_and_copy(broker: &mut Broker) -> TempDir {
    broker.stop();
    let directory = memory_directory::make();
    copy(&broker.data(), &directory.path().join(DATA));
    directory
}

/// Gives a broker more than two `delete_delay`s, and a flush, to write what it must not.
fn assert_flush_fails(broker: &Broker) {
    shell(broker).fails("klamm tier flush --wait 500ms", 1, "not complete");
}

#[test]
fn a_copy_of_the_data_directory_only_reads_the_bucket() {
    let bucket = Bucket::new();
    let mut original = bucket.backup_node().start();
    let topic = create_offloaded(&original, "events", 4);
    let other = create_offloaded(&original, "other", 1);
    let directory = stop_and_copy(&mut original);
    let before = contents(&bucket.path());

    let copy = bucket.backup_node().in_directory(directory).start();
    wait_for_problem(&copy, "its data directory is a copy");
    write(&mut copy.client(), &topic, 0, 4..8);
    assert_log(&copy, &topic, 0..8);
    shell(&copy).output("klamm topic trim events --before 2 -y; klamm topic delete other -y");
    assert_flush_fails(&copy);
    assert_eq!(offset(&copy, &topic, EARLIEST_LOCAL), 4);
    assert!(contents(&bucket.path()) == before);

    original.restart();
    wait_until_healthy(&original);
    assert_log(&original, &topic, 0..4);
    assert_log(&original, &other, 0..1);
}

#[test]
fn a_moved_broker_claims_its_bucket_without_force_and_the_copy_of_a_killed_one_does_not() {
    let bucket = Bucket::new();
    let mut original = bucket.backup_node().start();
    let topic = create_offloaded(&original, "events", 3);
    let mut moved = bucket.backup_node().in_directory(stop_and_copy(&mut original)).start();
    moved.stop();
    moved.restart();
    wait_for_problem(&moved, "was moved");
    shell(&moved).output("klamm tier claim --yes");
    write_and_offload(&moved, &topic, 3..6);

    moved.kill();
    let directory = memory_directory::make();
    copy(&moved.data(), &directory.path().join(DATA));
    let other = bucket.backup_node().in_directory(directory).start();
    wait_for_problem(&other, "only reads");
    shell(&other).fails("klamm tier claim --yes", 1, "Another broker wrote");
}

#[test]
fn a_mistaken_claim_is_undone_by_a_claim_of_the_right_cluster() {
    let bucket = Bucket::new();
    let mut original = bucket.backup_node().start();
    let topic = create_offloaded(&original, "events", 3);
    let directory = stop_and_copy(&mut original);
    original.restart();
    write_and_offload(&original, &topic, 3..6);
    let later = create_offloaded(&original, "later", 2);

    let copy = bucket.backup_node().in_directory(directory).start();
    wait_for_problem(&copy, "only reads");
    let refused = shell(&copy).run("klamm tier claim --yes");
    for warning in ["Another broker wrote", "lacks topic later", "events: this cluster lacks up to 3 offsets"] {
        assert!(refused.code == Some(1) && refused.errors.contains(warning), "{}", refused.errors);
    }
    claim(&copy);
    produce_at(&mut copy.client(), &topic, 0, Batch::of(&["mistake"; 5]).build(), 3);
    wait_until_offloaded(&mut copy.client(), &topic, 0, 8);
    bucket.wait_for_sweeps(&topic);
    assert!(bucket.has_set_aside(&topic));

    wait_for_problem(&original, "another cluster has claimed it");
    write(&mut original.client(), &topic, 0, 6..10);
    original.kill();
    original.restart();
    assert_log(&original, &topic, 0..10);
    claim(&original);
    wait_for_problem(&copy, "another cluster has claimed it");
    flush(&original);
    bucket.wait_for_sweeps(&topic);
    let restored = bucket.start_restored();
    assert_log(&restored, &topic, 0..10);
    assert_log(&restored, &later, 0..2);
}

#[test]
fn another_cluster_cannot_use_or_claim_the_bucket() {
    let bucket = Bucket::new();
    create_offloaded(&bucket.backup_node().start(), "events", 2);
    let before = contents(&bucket.path());

    let other = bucket.backup_node().start();
    let topic = create(&other, "events", &TIERED);
    write(&mut other.client(), &topic, 0, 0..4);
    wait_for_problem(&other, "the bucket belongs to the cluster");
    shell(&other).fails("klamm tier claim --force --yes", 2, "the bucket belongs to the cluster");
    assert_flush_fails(&other);
    assert_eq!(offset(&other, &topic, EARLIEST_LOCAL), 0);
    assert!(contents(&bucket.path()) == before);
}

#[test]
fn a_moved_bucket_needs_no_claim() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 2);
    broker.stop();
    let moved = Bucket::new();
    copy(&bucket.path(), &moved.path());
    fs::remove_dir_all(bucket.path()).unwrap();

    let broker = moved.node().in_directory(broker.into_directory()).start();
    write_and_offload(&broker, &topic, 2..4);
    assert_log(&broker, &topic, 0..4);
}

#[test]
fn klamm_dev_serves_a_backup_and_never_writes_to_it() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let tiered = create_offloaded(&broker, "tiered", 4);
    let plain = create(&broker, "plain", &[]);
    write(&mut broker.client(), &plain, 0, 0..2);
    shell(&broker).output("klamm group seek billing -t tiered --to 2 -y");
    flush(&broker);
    drop(broker);
    let before = contents(&bucket.path());

    let directory = memory_directory::make();
    let mut command = program();
    command.args(["dev", "--from", &bucket.url()]).env("TMPDIR", directory.path());
    let mut dev = Broker::start_by(directory, command).0;
    assert_log(&dev, &plain, 0..2);
    write(&mut dev.client(), &tiered, 0, 4..6);
    assert_log(&dev, &tiered, 0..6);
    assert_eq!(consume(&dev, "billing", "tiered"), [2, 3, 4, 5]);
    let shell = shell(&dev);
    shell.output("klamm topic trim tiered --before end -y; klamm topic delete plain -y");
    shell.fails("klamm tier claim --force --yes", 2, "never writes");
    assert!(!shell.run("klamm tier flush --wait 500ms").succeeded);
    assert!(dev.stop().0.success());
    assert!(contents(&bucket.path()) == before);
}

#[test]
fn set_aside_records_are_reported_only_while_their_manifest_exists() {
    let bucket = Bucket::new();
    let mut original = bucket.backup_node().start();
    let topic = create(&original, "plain", &[]);
    write(&mut original.client(), &topic, 0, 0..2);
    flush(&original);
    let directory = stop_and_copy(&mut original);
    original.restart();
    write(&mut original.client(), &topic, 0, 2..4);
    flush(&original);
    drop(original);
    let copy = bucket.backup_node().in_directory(directory).start();
    wait_for_problem(&copy, "only reads");
    claim(&copy);
    let are_reported = || {
        flush(&copy);
        let (_directory, restored) = bucket.restore(&[]);
        assert_eq!(restored.code, Some(0), "{}", restored.errors);
        [shell(&copy).run("klamm tier status").errors.contains("set aside"), restored.errors.contains("--set-aside")]
    };
    assert_eq!(are_reported(), [true; 2]);

    let name = bucket.objects(&topic).into_iter().find(|name| name.ends_with(".set-aside.json")).unwrap();
    let path = bucket.folder(&topic).join(name);
    let manifest = fs::read(&path).unwrap();
    bucket.discard(&copy, &path, "--yes").expect_success("klamm tier discard");
    assert_eq!(are_reported(), [false; 2]);
    assert_eq!(bucket.manifest(&topic)["set_aside_end"], 4, "mirrors rely on it");
    put(&path, &manifest);
    assert_eq!(are_reported(), [true; 2]);
}
