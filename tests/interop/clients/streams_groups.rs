//! Kafka Streams with `group.protocol=streams`, and `kafka-streams-groups.sh`.

use std::time::Duration;

use crate::external::audit::Audited;
use crate::external::java::Tools;
use crate::external::worker::Worker;
use crate::support::broker::Broker;

const STREAMS_GROUPS: &str = "org.apache.kafka.tools.streams.StreamsGroupCommand";
/// The time in which a Java program must show its first result on a busy machine.
const JAVA_START: Duration = Duration::from_secs(90);

#[test]
fn an_application_survives_its_broker_and_kafka_streams_groups_manages_it() {
    let tools = Tools::gather_version("4.4.0");
    let short_sessions = ["group.streams.session.timeout.ms=10000", "group.streams.min.session.timeout.ms=10000"];
    let mut broker = Audited(Broker::start_ours(&short_sessions));
    let state = tempfile::tempdir().expect("a temporary directory can be created");
    let mut program = tools.program("StreamsLedger");
    let ledger = Worker::start(program.args([broker.address(), "ledger", "instance=state"]).current_dir(state.path()));
    ledger.expect_progress(50, JAVA_START);
    broker.kill();
    broker.start_again_in_place_with(&short_sessions);
    ledger.expect_progress(50, JAVA_START);

    let session = Tools::gather().session(&broker);
    let run = |words: &str| session.output(STREAMS_GROUPS, &words.split(' ').collect::<Vec<_>>());
    assert_eq!(run("--list").trim(), "counter");
    let members = run("--describe --group counter --members");
    assert!(members.contains("StreamThread-2") && members.contains("ACTIVE:"), "{members}");
    let offsets = run("--describe --group counter");
    assert!(offsets.contains("numbers") && offsets.contains("-repartition"), "{offsets}");
    println!("{}", ledger.finish());

    crate::support::wait_until_within(JAVA_START, "the group is empty", || run("--list --state").contains("Empty"));
    let reset = run("--reset-offsets --group counter --all-input-topics --to-earliest --dry-run");
    assert!(reset.contains("numbers"), "{reset}");
    let deleted = run("--delete --group counter --delete-all-internal-topics");
    assert!(deleted.contains("was successful"), "{deleted}");
    let topics = crate::support::nodes::klamm(&["topic", "list", "-b", broker.address()]).output;
    assert!(topics.contains("numbers") && !topics.contains("counter-"), "{topics}");
}
