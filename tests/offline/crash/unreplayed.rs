//! The commands that read files, while acknowledged records are only in the journal.

use std::fs::{self, File};
use std::path::Path;

use crate::support::broker::Broker;
use crate::support::nodes::{batch, klamm};
use crate::support::requests::{Topic, produce};
use crate::support::wait_until;

/// Whether the command succeeds, and its output.
fn log(command: &str, path: &Path) -> (bool, String) {
    let finished = klamm(&["log", command, path.to_str().unwrap()]);
    (finished.succeeded, finished.output + &finished.errors)
}

#[test]
fn cat_and_verify_fail_if_the_files_lack_records_of_the_journal() {
    const VALUE: &str = "acknowledged";
    let mut broker = Broker::start_ours(&[]);
    let client = &mut broker.client();
    let topic = Topic::create(client, 1, &[]);
    let mut last = 0;
    wait_until("the journal has a record", || {
        last = produce(client, 9, &topic, 0, batch(VALUE)).base_offset;
        fs::read(broker.data().join("klamm.journal.0"))
            .is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(VALUE))
    });
    broker.kill();
    let directory = broker.data().join(format!("{}-0", topic.name.as_str()));
    assert!(log("cat", &directory).0);
    let segment = File::options().write(true).open(directory.join(format!("{:020}.log", 0))).unwrap();
    segment.set_len(last as u64 * batch(VALUE).len() as u64).unwrap();
    let (is_complete, output) = log("cat", &directory);
    assert!(!is_complete && output.contains("only in the journal"), "{output}");
    fs::remove_dir_all(directory).unwrap();
    let (is_intact, output) = log("verify", &broker.data());
    assert!(!is_intact && output.contains("has records here, but no directory"), "{output}");
}
