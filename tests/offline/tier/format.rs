//! `tests/data/bucket-1`, a bucket in format 1: every later version must restore and continue it.
//!
//! This command wrote it. A new format gets a new directory, and this one stays as it is.
//!
//! ```sh
//! cargo test --test offline tier::format -- --ignored
//! ```

use std::fs;
use std::path::Path;

use super::bucket::{Bucket, put};
use super::transactions::read_committed;
use super::{assert_log, claim, consume, create, offset, shell, write_and_offload, write_at};
use crate::support::files::directory::{contents, copy, topic};
use crate::support::requests::set;
use crate::support::tiered::{SMALL_SEGMENTS, TIERED, flush, wait_until_offloaded};
use crate::support::transactions::abort_commit_and_begin;

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/bucket-1");
/// The timestamp of offset 0 in the topic `events`.
const TIME: i64 = 1_700_000_000_000;

fn recorded() -> Bucket {
    let bucket = Bucket::new();
    copy(Path::new(RECORDED), &bucket.path());
    bucket
}

#[test]
fn a_bucket_of_format_1_is_restored_and_continued() {
    let bucket = recorded();
    bucket.assert_intact();
    let broker = bucket.restored_node().set(["offsets.retention.minutes=2147483647"]).start();
    let events = topic(&mut broker.client(), "events");
    assert_eq!(bucket.manifest(&events)["runs"][0]["end"], 128);
    assert_log(&broker, &events, 126..161);
    assert_eq!([127, 140].map(|ms| offset(&broker, &events, TIME + ms)), [127, 140]);
    assert_eq!(consume(&broker, "billing", "events"), [159, 160]);
    assert_eq!(read_committed(&broker, &topic(&mut broker.client(), "payments"), 0), ["committed"]);
    assert_eq!(shell(&broker).output("klamm consume keys -e -f '%k=%s '"), "a=1 b=2 ");

    claim(&broker);
    write_and_offload(&broker, &events, 161..163);
    flush(&broker);
    assert_log(&broker, &events, 126..163);
    bucket.assert_intact();
}

#[test]
fn a_bucket_of_a_later_format_is_refused() {
    let bucket = recorded();
    let path = bucket.path().join("cluster.json");
    put(&path, fs::read_to_string(&path).unwrap().replace("\"format\":1", "\"format\":99").as_bytes());
    let refused = bucket.restore(&["--partial"]).1;
    assert!(refused.code == Some(1) && refused.errors.contains("needs a newer version"), "{}", refused.errors);
}

#[test]
#[ignore = "writes tests/data/bucket-1"]
fn record_a_bucket() {
    assert!(!Path::new(RECORDED).exists(), "a recorded bucket is never replaced");
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().set(["log.retention.ms=-1", "offsets.topic.num.partitions=1"]).start();
    let mut client = broker.client();
    let events = create(&broker, "events", &TIERED);
    write_at(&broker, &events, 0..160, TIME);
    wait_until_offloaded(&mut client, &events, 0, 160);
    // Few files remain: two parts of the index, and the merged tail.
    set(&mut client, &events, SMALL_SEGMENTS.0, None);
    write_at(&broker, &events, 160..161, TIME);
    abort_commit_and_begin(&mut client, &create(&broker, "payments", &TIERED));
    create(&broker, "keys", &[("cleanup.policy", "compact")]);
    shell(&broker).output(
        "klamm topic trim events --before 126 -y
         klamm group seek billing -t events --to 159 -y
         printf 'a:1\\nb:2\\n' | klamm produce keys -K :",
    );
    flush(&broker);
    bucket.wait_for_sweeps(&events);
    bucket.wait_until_swept(&events, 126);
    broker.stop();
    for (path, bytes) in contents(&bucket.path()).into_iter().filter(|(path, _)| !path.ends_with(".lock")) {
        let target = Path::new(RECORDED).join(path.strip_prefix(bucket.path()).unwrap());
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        fs::write(target, bytes).unwrap();
    }
}
