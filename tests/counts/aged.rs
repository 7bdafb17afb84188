//! A broker does not grow with its age: days of commits, dead groups and gone producers pass on a manual clock.

use crate::allocations::{Counted, heap_bytes};
use crate::support::batch::Batch;
use crate::support::group_member::{GroupMember, HEARTBEAT};
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, new_producer, produce, text};
use crate::support::vitals::{descriptors, observe};
use crate::support::wait_until;
use kafka_protocol::messages::GroupId;
use klamm::internal::runtime::Clock;
use std::path::Path;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(24 * 3600);
const PARTITIONS: i32 = 10;
const GROUPS: usize = 10;
/// For each day.
const DEAD_GROUPS: usize = 100;
const GONE_PRODUCERS: usize = 200;
const COMMITS: i64 = 40;
const SETTINGS: [&str; 8] = [
    "offsets.topic.num.partitions=1",
    "offsets.retention.check.interval.ms=100",
    "producer.id.expiration.check.interval.ms=100",
    "log.retention.check.interval.ms=100",
    "log.flush.offset.checkpoint.interval.ms=100",
    "log.cleaner.backoff.ms=100",
    "log.segment.delete.delay.ms=0",
    "log.roll.ms=43200000",
];

struct Run {
    broker: Counted,
    clock: Clock,
    client: Client,
    topic: Topic,
}

#[derive(Clone, Copy, Debug)]
struct Size {
    heap_bytes: usize,
    files: usize,
    file_bytes: usize,
    descriptors: usize,
    series: usize,
}

impl Run {
    fn start() -> Run {
        let clock = Clock::manual(Clock::system().now());
        let overrides = SETTINGS.map(String::from).into();
        let broker = Counted::start_with_clock(crate::SETTINGS, overrides, "127.0.0.1:0", clock.clone());
        let mut client = Client::connect(&broker.target.address);
        let topic = Topic::create(&mut client, PARTITIONS, &[]);
        new_group(&mut client);
        Run { broker, clock, client, topic }
    }

    fn commit(&mut self, group: &str, metadata: &str) {
        let mut request = commit_request(&GroupId(text(group)), &self.topic, 0);
        let first = request.topics[0].partitions[0].clone().with_committed_metadata(Some(text(metadata)));
        request.topics[0].partitions = (0..PARTITIONS).map(|index| first.clone().with_partition_index(index)).collect();
        assert_eq!(self.client.call(&request, 8).topics[0].partitions[0].error_code, 0);
    }

    fn metric(&self, name: &str) -> usize {
        let page = self.broker.console().get("/metrics").1;
        page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect("the metric exists")
    }

    fn groups(&self) -> usize {
        self.metric("kafka_coordinator_group_groupmetadatamanager_numgroups ")
    }

    fn pass_day(&mut self, day: usize) {
        self.clock.advance(DAY);
        wait_until("yesterday's producers have expired", || self.metric("klamm_producers ") == 0);
        let metadata = "x".repeat(500);
        for group in (0..COMMITS).flat_map(|_| 0..GROUPS) {
            self.commit(&format!("billing-{group}"), &metadata);
        }
        (0..DEAD_GROUPS).for_each(|group| self.commit(&format!("anonymous-{day}-{group}"), ""));
        for partition in (0..PARTITIONS).cycle().take(GONE_PRODUCERS) {
            let batch = Batch::at(&[&metadata], self.clock.now().0).by(new_producer(&mut self.client), 0, 0);
            assert_eq!(produce(&mut self.client, 9, &self.topic, partition, batch.build()).error_code, 0);
        }
        wait_until("the groups of a week ago have expired", || self.groups() == GROUPS + day.min(7) * DEAD_GROUPS);
    }

    fn size(&self) -> Size {
        // Quantiles exist only for the requests since a sample, which is taken by the real time.
        let is_lasting = |line: &&str| !line.starts_with('#') && !line.contains("quantile=");
        let series = self.broker.console().get("/metrics").1.lines().filter(is_lasting).count();
        let (files, file_bytes) = files(self.broker.data.path());
        Size { heap_bytes: heap_bytes(), files, file_bytes, descriptors: descriptors(std::process::id()), series }
    }
}

/// The number and the size of the files in a directory.
fn files(directory: &Path) -> (usize, usize) {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| {
        let found = entry.metadata().ok()?;
        Some(if found.is_dir() { files(&entry.path()) } else { (1, found.len() as usize) })
    });
    sizes.fold((0, 0), |sum, more| (sum.0 + more.0, sum.1 + more.1))
}

#[test]
fn heap_files_descriptors_and_series_are_level_after_twenty_and_forty_days() {
    let _alone = crate::lock();
    let mut run = Run::start();
    (1..=20).for_each(|day| run.pass_day(day));
    // Twenty days of commits are 45 MB.
    let earlier = observe(|| run.size(), |size| size.file_bytes < 16 << 20);
    (21..=40).for_each(|day| run.pass_day(day));
    let is_level = |later: &Size| {
        later.heap_bytes < earlier.heap_bytes + (1 << 20)
            && later.files <= earlier.files + 10
            && later.file_bytes < 16 << 20
            && later.descriptors <= earlier.descriptors + 10
            && later.series <= earlier.series
    };
    let later = observe(|| run.size(), is_level);
    println!("{earlier:?}\n{later:?}");
    assert!(is_level(&later), "{earlier:?} has become {later:?}");
    assert_eq!(run.metric("klamm_consumergroups_left_out "), 7 * DEAD_GROUPS - 200);
}

#[test]
fn a_group_on_a_quiet_topic_keeps_its_offsets_for_the_retention_after_its_last_member() {
    let _alone = crate::lock();
    let mut run = Run::start();
    run.commit("quiet", "");
    let mut member = GroupMember::new("only", &GroupId(text("quiet")), std::slice::from_ref(&run.topic.name));
    member.apply(&run.client.call(&member.heartbeat(), HEARTBEAT)).unwrap();
    // The expiry of another group shows that a round has run.
    let pass = |run: &mut Run, days: u32| {
        run.clock.advance(days * DAY);
        wait_until("the other group has expired", || {
            !run.broker.console().get("/metrics").1.contains("consumergroup=\"other\"")
        });
        run.groups()
    };
    run.commit("other", "");
    assert_eq!(pass(&mut run, 30), 1);
    run.commit("other", "");
    run.clock.advance(DAY);
    assert_eq!(run.client.call(&member.leave_request(), HEARTBEAT).error_code, 0);
    assert_eq!(pass(&mut run, 6), 1);
    run.clock.advance(DAY);
    wait_until("the group has expired", || run.groups() == 0);
}
