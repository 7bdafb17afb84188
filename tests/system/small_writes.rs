//! The sync of a small record writes few bytes, whichever pages the kernel has built for its segment before.

use std::fs::File;

use rustix::fs::{Advice, fadvise};

use crate::loop_device::LoopDevice;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, fetch, produce, set};

const WRITTEN_BYTES_MAX: u64 = 32 << 10;
const MEASURED_RECORDS: u64 = 20;

/// A broker with one partition, on a file system of its own.
struct Setup {
    broker: Broker,
    topic: Topic,
    device: LoopDevice,
}

impl Setup {
    fn append(&self, count: u64, record_bytes: usize) {
        let (mut client, batch) = (self.broker.client(), Batch::of(&[&"x".repeat(record_bytes)]).build());
        (0..count).for_each(|_| assert_eq!(produce(&mut client, 9, &self.topic, 0, batch.clone()).error_code, 0));
    }

    /// Reads the partition from the disk, so that the kernel reads ahead beyond its end.
    fn consume_from_disk(&self) {
        self.device.sync();
        let segment = self.broker.data().join(format!("{}-0/{:020}.log", self.topic.name.as_str(), 0));
        fadvise(File::open(segment).unwrap(), 0, None, Advice::DontNeed).unwrap();
        let (mut client, mut next) = (self.broker.client(), 0);
        while let count @ 1.. = batches(&fetch(&mut client, 12, &self.topic, 0, next)).len() {
            next += count as i64;
        }
    }

    /// Appends records of 100 bytes, each with a sync of its own.
    fn expect_small_writes(&self, after: &str) {
        let mut client = Client::connect(self.broker.address());
        set(&mut client, &self.topic, "flush.messages", Some("1"));
        // This record shares its sync with those before it.
        self.append(1, 100);
        self.device.sync();
        let before = self.device.written_bytes();
        self.append(MEASURED_RECORDS, 100);
        let each = (self.device.written_bytes() - before) / MEASURED_RECORDS;
        println!("{each} bytes for each record after {after}");
        assert!((1..=WRITTEN_BYTES_MAX).contains(&each), "{each} bytes for each record after {after}");
        set(&mut client, &self.topic, "flush.messages", None);
    }
}

fn small_records_write_little(file_system: &str) {
    let device = LoopDevice::mount(file_system);
    // Without a journal, each sync writes the segment.
    let broker = Broker::start_by_file(device.folder(), "[storage]\nsync = \"background\"\n");
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    let mut setup = Setup { broker, topic, device };
    // Read-ahead would reach its largest pages shortly before the file is extended, at 32 MiB.
    setup.append(17_000, 1800);
    setup.expect_small_writes("many small records");
    setup.append(3, 900_000);
    setup.expect_small_writes("large records");
    setup.append(20, 5000);
    setup.expect_small_writes("padded records");
    setup.consume_from_disk();
    setup.expect_small_writes("a consumer");
    setup.append(500, 1800);
    setup.expect_small_writes("small records in the pages that were read ahead");
    setup.broker.kill();
    setup.broker.restart();
    setup.expect_small_writes("a kill");
    setup.broker.stop();
    setup.broker.restart();
    setup.consume_from_disk();
    setup.expect_small_writes("a restart and a consumer");
}

#[test]
fn small_records_write_little_on_ext4() {
    small_records_write_little("ext4");
}

#[test]
fn small_records_write_little_on_xfs() {
    small_records_write_little("xfs");
}
