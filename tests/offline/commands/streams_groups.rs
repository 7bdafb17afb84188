//! Streams groups on the command line and in the console.

use crate::support::console::{each, start};
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{Topic, new_group, topic_name};
use crate::support::streams_member::{STREAMS_HEARTBEAT, StreamsMember, internal, reading};
use crate::support::wait_until;
use kafka_protocol::messages::StreamsGroupDescribeRequest;
use serde_json::json;

fn heartbeat(client: &mut Client, member: &mut StreamsMember) {
    member.apply(&client.call(&member.heartbeat(), STREAMS_HEARTBEAT)).expect("the heartbeat succeeds");
}

#[test]
fn tasks_standbys_and_lag_are_shown_also_after_a_restart() {
    let (mut broker, console) = start("");
    let shell = Shell::new(broker.address());
    let mut client = broker.client();
    let group = new_group(&mut client);
    let id = group.as_str();
    shell.output("klamm topic create wide -p 2; klamm topic create narrow -p 1; seq 3 | klamm produce wide -p 1");
    shell.output(&format!("klamm config set group {id} streams.num.standby.replicas=1"));
    let subtopology = reading("0", &[&topic_name("wide"), &topic_name("narrow")]);
    let subtopologies = [subtopology.with_state_changelog_topics(vec![internal(&topic_name("log"))])];
    let mut members = ["a", "b"].map(|name| StreamsMember::new(name, &group, &subtopologies));
    wait_until("both members have a task and a standby", || {
        members.iter_mut().for_each(|member| heartbeat(&mut client, member));
        members.iter().all(|member| member.active_count() == 1 && member.standby.len() == 1 && !member.must_report)
    });

    let described = shell.json(&format!("klamm group describe {id}"));
    assert_eq!(each(&described["tasks"], "task"), json!(["0_0", "0_1"]));
    assert_eq!(described["tasks"][0]["standbys"], json!([described["tasks"][0]["active"]]));
    assert_eq!(each(&described["partitions"], "lag"), json!([0, 0, 3]), "narrow has no second partition");
    let lag = shell.on_terminal(&format!("klamm lag {id} --seconds"));
    assert!(lag.contains("STANDBYS") && lag.contains("0_1"), "{lag}");
    let page = console.json(&format!("/group?id={id}"));
    assert_eq!((each(&page["tasks"], "id"), each(&page["tasks"], "lag")), (json!(["0_1", "0_0"]), json!([3, 0])));
    assert!(console.get(&format!("/group?id={id}")).1.contains("Active on"));
    wait_until("the list has the lag", || console.json("/groups")["groups"][0]["lag"] == 3);

    broker.kill();
    broker.start_again(&[]);
    assert_eq!(Shell::new(broker.address()).json(&format!("klamm group describe {id}")), described);
}

#[test]
fn the_reason_why_a_group_is_not_ready_is_shown_and_logged_once() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    let mut client = broker.client();
    let group = new_group(&mut client);
    let id = group.as_str();
    let changelog = internal(&topic_name("log")).with_replication_factor(5);
    let subtopology = reading("0", &[&topic_name("in")]).with_state_changelog_topics(vec![changelog]);
    let mut member = StreamsMember::new("a", &group, &[subtopology]);
    let mut assert_reason = |reason: &str| {
        (0..2).for_each(|_| heartbeat(&mut client, &mut member));
        assert_eq!(member.interval.as_secs(), 5);
        for command in ["lag", "group describe"] {
            let errors = shell.run(&format!("klamm {command} {id}")).errors;
            assert!(errors.contains(&format!("group {id} is not ready: {reason}")), "{errors}");
        }
        assert!(console.json(&format!("/group?id={id}"))["diagnosis"].as_str().unwrap().contains(reason));
    };
    assert_reason("Source topics in are missing.");
    shell.output("klamm topic create in");
    assert_reason(
        "Internal topics are missing: log; Creation failed: log (Unable to replicate the partition 5 time(s)",
    );
    assert_eq!(broker.log().matches("could not create the internal topics of a streams group").count(), 1);
}

#[test]
fn a_request_that_repeats_a_group_gets_only_a_few_descriptions() {
    let (broker, _) = start("");
    let mut client = broker.client();
    let group = new_group(&mut client);
    heartbeat(&mut client, &mut StreamsMember::new("a", &group, &[reading("0", &[&topic_name("in")])]));
    let described = client.call(&StreamsGroupDescribeRequest::default().with_group_ids(vec![group; 1000]), 0).groups;
    assert_eq!(described.iter().map(|group| group.members.len()).collect::<Vec<_>>(), [1; 4]);
}

#[test]
fn a_topology_cannot_multiply_its_tasks_by_reading_a_topic_many_times() {
    let (broker, _) = start("");
    let mut client = broker.client();
    let topic = Topic::create(&mut client, 10, &[]);
    let readers = Vec::from_iter((0..102).map(|id| reading(&id.to_string(), &[&topic.name])));
    let mut refused = StreamsMember::new("a", &new_group(&mut client), &readers);
    let mut admitted = StreamsMember::new("a", &new_group(&mut client), &readers[1..]);
    wait_until("only the smaller topology has tasks", || {
        heartbeat(&mut client, &mut admitted);
        heartbeat(&mut client, &mut refused);
        admitted.active_count() == 1010 && broker.log().contains("They repeat 1010 partitions")
    });
    assert_eq!(refused.active_count(), 0);
}

#[test]
fn the_settings_for_warm_ups_are_accepted_and_those_without_effect_are_named() {
    let (broker, _) = start("");
    let shell = Shell::new(broker.address());
    let mut client = broker.client();
    let group = new_group(&mut client);
    let set = |setting: &str| format!("klamm config set group {} streams.{setting}", group.as_str());
    for (setting, is_ignored) in
        [("num.warmup.replicas=5", true), ("acceptable.recovery.lag=7", true), ("task.offset.interval.ms=20000", false)]
    {
        assert_eq!(shell.output(&(set(setting) + " 2>&1")).contains("no effect"), is_ignored, "{setting}");
    }
    assert_eq!(broker.log().matches("group setting has no effect").count(), 2);
    shell.fails(&set("num.warmup.replicas=21"), 1, "less than or equal to 20");
    shell.fails(&set("task.offset.interval.ms=1"), 1, "greater than or equal to 15000");
    let member = StreamsMember::new("a", &group, &[reading("0", &[&topic_name("in")])]);
    assert_eq!(client.call(&member.heartbeat(), STREAMS_HEARTBEAT).task_offset_interval_ms, 20_000);
}
