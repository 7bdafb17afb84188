//! The cost of a cluster's controller. Its brokers are Klamm, whatever the controller is.

use crate::Result;
use crate::admin::Admin;
use crate::peer::{Peer, Recipe};
use crate::process::new_directory;
use crate::recipes::{self, Role};
use crate::report::Better::Lower;
use crate::report::Bound::Ratio;
use crate::report::Compared::{Best, Median};
use crate::rows::{Bench, Row, figure, row};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, MetadataRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use std::time::{Duration, Instant};

const TOPICS: usize = 100;
const PARTITIONS_EACH: i32 = 100;
const LEADERS_WITHIN: Duration = Duration::from_secs(120);

pub const ROWS: &[Row] = &[Row {
    is_repeated: false,
    needs_controller: true,
    ..row(
        "controller",
        "a controller with three brokers: create 10,000 partitions with three replicas, kill a broker, elect other leaders",
        &[
            figure("until all partitions have leaders", "s", Lower, Median, &[]),
            figure("controller CPU until then", "s", Lower, Best, &[Ratio("kafka", 0.25)]),
            figure("from the kill until others lead", "s", Lower, Median, &[]),
            figure("controller CPU until then", "s", Lower, Best, &[Ratio("kafka", 0.25)]),
            figure("anonymous memory", "MB", Lower, Median, &[Ratio("kafka", 0.25)]),
        ],
        measure,
    )
}];

fn broker(bench: &Bench, id: i32, controller: &Peer) -> Recipe {
    let command = format!(
        "{} --node-id {id} --override process.roles=broker --override controller.quorum.bootstrap.servers={}",
        recipes::klamm(bench.binary(), Role::SingleBroker).command,
        controller.address
    );
    Recipe { name: format!("broker {id}"), command }
}

fn measure(bench: &mut Bench, of: &Peer) -> Result<Vec<f64>> {
    let (folder, data) = new_directory(bench)?;
    let recipe = bench.controller(&of.name).ok_or("the row needs --controller")?.clone();
    let controller = Peer::start(&recipe, &data)?;
    let start = |id: i32| Peer::start(&broker(bench, id, &controller), &folder.path().join(format!("broker-{id}")));
    let (one, two, mut three) = (start(1)?, start(2)?, start(3)?);

    let (mut observer, mut creator) = (Admin::connect(one.address)?, Admin::connect(two.address)?);
    let used = controller.processor_time()?;
    let begun = Instant::now();
    for number in 0..TOPICS {
        create(&mut creator, number)?;
    }
    wait_for_leaders(&mut observer, |leader| leader > 0)?;
    let (created_in, creating) = (begun.elapsed(), controller.processor_time()? - used);

    let used = controller.processor_time()?;
    let begun = Instant::now();
    three.kill()?;
    wait_for_leaders(&mut observer, |leader| leader == 1 || leader == 2)?;
    let (elected_in, electing) = (begun.elapsed(), controller.processor_time()? - used);
    let memory = controller.memory()?.anonymous as f64 / 1e6;
    let times = [created_in, creating, elected_in, electing].map(|time| time.as_secs_f64());
    Ok(times.into_iter().chain([memory]).collect())
}

fn create(admin: &mut Admin, number: usize) -> Result<()> {
    let topic = CreatableTopic::default()
        .with_name(TopicName(StrBytes::from_string(format!("topic-{number}"))))
        .with_num_partitions(PARTITIONS_EACH)
        .with_replication_factor(3);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    match admin.call(&request, 4)?.topics.first().map(|topic| topic.error_code) {
        Some(0) => Ok(()),
        code => Err(format!("CreateTopics failed with error {code:?}").into()),
    }
}

/// Waits until the leaders of all partitions are as `is_right` demands.
fn wait_for_leaders(admin: &mut Admin, is_right: impl Fn(i32) -> bool) -> Result<()> {
    let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
    let deadline = Instant::now() + LEADERS_WITHIN;
    loop {
        let topics = admin.call(&request, 8)?.topics;
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        if partitions.filter(|partition| is_right(partition.leader_id.0)).count() == TOPICS * PARTITIONS_EACH as usize {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err("some partitions have no leader".into());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}
