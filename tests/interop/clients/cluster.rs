//! kafka-features, kafka-cluster, kafka-metadata-quorum, kafka-log-dirs, kafka-reassign-partitions between directories,
//! kafka-leader-election, kafka-broker-api-versions and kafka-acls.

use super::{
    BROKER_API_VERSIONS, CLUSTER_TOOL, LEADER_ELECTION, LOG_DIRS, METADATA_QUORUM, REASSIGN_PARTITIONS, new_topic,
};
use crate::external::commands::FEATURE_COMMAND;
use crate::external::java::Tools;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request, produce_at};
use klamm::internal::wire::api::{APIS, NodeRole, TELEMETRY_APIS};

#[test]
fn kafka_features_describes_and_changes_feature_levels() {
    let tools = Tools::gather();
    // The test changes feature levels, so it needs its own broker.
    let broker = Broker::start_ours(&[]);
    let session = tools.session(&broker);
    let output = |words: &[&str]| session.output(FEATURE_COMMAND, words);
    let describe = || -> Vec<(String, String)> {
        let line = |line: &str| {
            let words = line.split_whitespace().collect::<Vec<_>>().join(" ");
            let (levels, epoch) = words.rsplit_once(" Epoch: ").expect("the line ends with an epoch");
            (levels.to_owned(), epoch.to_owned())
        };
        output(&["describe"]).lines().map(line).collect()
    };
    let before = describe();
    // The tool of Kafka 4.3 has no name for the level of 4.4.
    let expected = [
        "Feature: eligible.leader.replicas.version SupportedMinVersion: 0 SupportedMaxVersion: 1 FinalizedVersionLevel: 0",
        "Feature: group.version SupportedMinVersion: 0 SupportedMaxVersion: 1 FinalizedVersionLevel: 1",
        "Feature: kraft.version SupportedMinVersion: 0 SupportedMaxVersion: 1 FinalizedVersionLevel: 1",
        "Feature: metadata.version SupportedMinVersion: 4.1-IV1 SupportedMaxVersion: UNKNOWN 33 \
         FinalizedVersionLevel: UNKNOWN 33",
        "Feature: share.version SupportedMinVersion: 0 SupportedMaxVersion: 2 FinalizedVersionLevel: 2",
        "Feature: streams.version SupportedMinVersion: 0 SupportedMaxVersion: 1 FinalizedVersionLevel: 1",
        "Feature: transaction.version SupportedMinVersion: 0 SupportedMaxVersion: 2 FinalizedVersionLevel: 2",
    ];
    assert_eq!(before.iter().map(|(levels, _)| levels).collect::<Vec<_>>(), expected);
    assert!(before.iter().all(|(_, epoch)| epoch.parse::<i64>().is_ok_and(|epoch| epoch > 0)), "{before:?}");

    let upgraded = output(&["upgrade", "--feature", "metadata.version=33"]);
    assert!(upgraded.contains("metadata.version was upgraded to 33."), "{upgraded}");
    let all = "The update failed for all features since the following feature had an error: Invalid update version";
    for (words, text) in [
        (&["upgrade", "--feature", "metadata.version=34"][..], "Local controller 1 only supports versions 27-33"),
        (&["upgrade", "--feature", "metadata.version=34", "--dry-run"], "Can not upgrade metadata.version to 34."),
        (&["downgrade", "--metadata", "4.3-IV0"], "it might delete metadata information"),
        (&["downgrade", "--metadata", "4.0-IV3"], "Local controller 1 only supports versions 27-33"),
        (&["downgrade", "--metadata", "3.9-IV0", "--unsafe"], "Local controller 1 only supports versions 27-33"),
        (&["upgrade", "--feature", "transaction.version=3"], "Local controller 1 only supports versions 0-2"),
        (&["upgrade", "--release-version", "4.1-IV1"], "5 out of 5 operation(s) failed."),
        (&["disable", "--feature", "nope"], "Feature nope not found."),
    ] {
        let refused = session.expect_failure(FEATURE_COMMAND, words);
        assert!(refused.contains(text) && refused.contains(all), "{words:?}: {refused}");
    }
    assert_eq!(describe(), before, "nothing has changed");
    assert!(output(&["disable", "--feature", "transaction.version"]).contains("transaction.version was disabled."));
    assert!(describe()[6].0.ends_with("FinalizedVersionLevel: 0"));

    let release = ["--bootstrap-server", broker.address(), "upgrade", "--release-version", "4.4"];
    let upgraded = Tools::gather_version("4.4.0").run(FEATURE_COMMAND, &release, "");
    assert_eq!(upgraded.code, Some(0), "{}{}", upgraded.output, upgraded.errors);
    let after = describe();
    assert!(after[0].0.ends_with("Level: 1") && after[6].0.ends_with("Level: 2"), "{after:?}");

    let mapped = output(&["version-mapping", "--release-version", "4.1-IV1"]);
    assert!(mapped.contains("metadata.version=27 (4.1-IV1)"), "{mapped}");
    let dependencies = output(&["feature-dependencies", "--feature", "group.version=1"]);
    assert!(dependencies.contains("group.version=1 has no dependencies."), "{dependencies}");
}

#[test]
fn kafka_cluster_and_kafka_metadata_quorum_fail_where_a_single_broker_cannot_comply() {
    let tools = Tools::gather();
    let broker = Broker::start_ours(&[]);
    let session = tools.session(&broker);
    // kafka-cluster expects its command first.
    let cluster = |words: &[&str]| {
        session
            .run_as_given(CLUSTER_TOOL, &[&words[..1], &["--bootstrap-server", broker.address()], &words[1..]].concat())
    };
    let refused = |words: &[&str], text: &str| {
        let failed = cluster(words);
        assert!(!failed.succeeded && (failed.output + &failed.errors).contains(text), "{words:?}");
    };
    refused(&["unregister", "--id", "77"], "Broker ID 77 is not currently registered");
    refused(&["unregister", "--id", "1"], "Broker ID 1 is running");
    let endpoints = cluster(&["list-endpoints", "--include-fenced-brokers"]).expect_success("list-endpoints");
    assert_eq!(endpoints.lines().count(), 2, "{endpoints}");
    let controller = ["list-endpoints", "--bootstrap-controller", broker.address()];
    let not_one = session.run_as_given(CLUSTER_TOOL, &controller);
    assert!(!not_one.succeeded && not_one.errors.contains("MismatchedEndpointTypeException"), "{}", not_one.errors);

    let quorum = |words: &[&str]| session.expect_failure(METADATA_QUORUM, words);
    let directory = "AAAAAAAAAAAAAAAAAAAAAQ";
    let remove = ["remove-controller", "--controller-id", "1", "--controller-directory-id", directory];
    assert!(quorum(&remove).contains("VoterNotFoundException"));
    // The tool reads the new voter from the settings and the directory of a controller.
    let settings = tempfile::NamedTempFile::new().expect("a temporary file can be created");
    let lines = format!(
        "process.roles=controller\nnode.id=1\ncontroller.listener.names=C\nlisteners=C://127.0.0.1:9\n\
         controller.quorum.bootstrap.servers=127.0.0.1:9\nlog.dirs={}\n",
        broker.data().display()
    );
    std::fs::write(settings.path(), lines).expect("the file can be written");
    let add = ["--command-config", &settings.path().display().to_string(), "add-controller"];
    assert!(quorum(&add).contains("DuplicateVoterException"));
    assert!(quorum(&["describe"]).contains("One of --status or --replication must be specified"));
    let readable = session.output(METADATA_QUORUM, &["describe", "--replication", "--human-readable"]);
    assert!(readable.contains(" ms ago"), "{readable}");
}

#[test]
fn kafka_log_dirs_and_reassignments_find_the_only_directory() {
    let tools = Tools::gather();
    let mut broker = Broker::start();
    let mut client = Client::connect(broker.address());
    let (topic, other) = (Topic::create(&mut client, 2, &[]), Topic::create(&mut client, 1, &[]));
    let batch = Batch::of(&["a"]).build();
    produce_at(&mut client, &topic, 1, batch.clone(), 0);
    let id = client.call(&metadata_request(&[]), 12).brokers[0].node_id.0;
    let name = topic.name.to_string();
    let directories = |tools: &Tools, broker: &Broker| {
        let session = tools.session(broker);
        let shown = session.output(LOG_DIRS, &["--describe", "--topic-list", &name, "--broker-list", &id.to_string()]);
        let json = shown.lines().find(|line| line.starts_with('{')).expect("a line of JSON");
        let shown: serde_json::Value = serde_json::from_str(json).expect("the line is JSON");
        shown["brokers"][0]["logDirs"][0].clone()
    };
    let partition = |index: usize, size: usize| {
        let name = format!("{name}-{index}");
        serde_json::json!({"partition": name, "size": size, "offsetLag": 0, "isFuture": false})
    };
    let found = directories(&tools, &broker);
    let mut partitions = found["partitions"].as_array().expect("a list").clone();
    partitions.sort_by_key(|partition| partition["partition"].to_string());
    assert_eq!(partitions, [partition(0, 0), partition(1, batch.len())]);
    assert_eq!(found["error"], serde_json::Value::Null);
    let here = found["logDir"].as_str().expect("a path").to_owned();

    {
        let session = tools.session(&broker);
        let all = session.output(LOG_DIRS, &["--describe"]);
        assert!(all.contains(other.name.as_str()) && all.contains(&format!("\"logDir\":\"{here}\"")), "{all}");
        let unknown = session.output(LOG_DIRS, &["--describe", "--topic-list", &new_topic()]);
        assert!(unknown.contains("\"partitions\":[]"), "{unknown}");
        let nobody = session.expect_failure(LOG_DIRS, &["--describe", "--broker-list", "77"]);
        assert!(nobody.contains("The given brokers do not exist from --broker-list: 77"), "{nobody}");

        let file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
        let path = file.path().display().to_string();
        let moved_to = |directory: &str| {
            let wanted = format!(
                r#"{{"version":1,"partitions":[{{"topic":"{name}","partition":1,"replicas":[{id}],"log_dirs":["{directory}"]}}]}}"#
            );
            std::fs::write(file.path(), wanted).expect("the file can be written");
            session.run(REASSIGN_PARTITIONS, &["--reassignment-json-file", &path, "--execute"])
        };
        let moved = moved_to(&here).expect_success("a move to the current directory");
        let started =
            format!("Successfully started moving log directory to {here} for replica {name}-1 with broker {id}");
        assert!(moved.contains(&started), "{moved}");
        let current = format!(r#""partition":1,"replicas":[{id}],"log_dirs":["{here}"]"#);
        assert!(moved.contains(&current), "the output has the current assignment: {moved}");
        moved_to("any").expect_success("a move to any directory");
        for directory in ["/nowhere", "relative"] {
            let failed = moved_to(directory);
            let written = failed.output + &failed.errors;
            assert!(!failed.succeeded && written.contains("LogDirNotFoundException"), "{directory}: {written}");
        }
    }
    if broker.is_klamm() {
        produce_at(&mut client, &topic, 0, batch.clone(), 0);
        broker.stop();
        let segment = broker.data().join(format!("{name}-0/00000000000000000000.log"));
        std::fs::remove_file(&segment).expect("the segment exists");
        std::fs::create_dir(&segment).expect("a directory can replace it");
        broker.start_again(&[]);
        let found = directories(&tools, &broker);
        assert_eq!(
            found["partitions"],
            serde_json::json!([partition(1, batch.len())]),
            "the offline partition is omitted"
        );
    }
}

#[test]
fn kafka_leader_election_reports_the_result_of_each_partition() {
    let tools = Tools::gather();
    let broker = Broker::start();
    let topic = Topic::create(&mut Client::connect(broker.address()), 2, &[]).name.to_string();
    let unknown = new_topic();
    let session = tools.session(&broker);
    let elect = |words: &[&str]| session.output(LEADER_ELECTION, &[&["--election-type"], words].concat());
    let refuse = |words: &[&str]| session.expect_failure(LEADER_ELECTION, &[&["--election-type"], words].concat());
    let elected = format!("Valid replica already elected for partitions {topic}-0");
    for kind in ["preferred", "unclean"] {
        assert!(elect(&[kind, "--topic", &topic, "--partition", "0"]).contains(&elected), "{kind}");
        elect(&[kind, "--all-topic-partitions"]);
    }
    let file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
    let partitions = [&topic, &unknown].map(|name| format!(r#"{{"topic":"{name}","partition":0}}"#));
    let wanted = format!(r#"{{"partitions":[{}]}}"#, partitions.join(","));
    std::fs::write(file.path(), wanted).expect("the file can be written");
    let both = refuse(&["preferred", "--path-to-json-file", &file.path().display().to_string()]);
    assert!(both.contains(&elected) && both.contains(&format!("No such topic as {unknown}")), "{both}");
    assert!(both.contains("1 replica(s) could not be elected"), "{both}");
    let missing = refuse(&["preferred", "--topic", &topic, "--partition", "77"]);
    assert!(missing.contains(&format!("No such partition as {topic}-77")), "{missing}");
    assert!(refuse(&["sideways", "--topic", &topic, "--partition", "0"]).contains("Cannot parse argument 'sideways'"));
}

#[test]
fn kafka_broker_api_versions_lists_exactly_the_supported_versions() {
    let tools = Tools::gather();
    let broker = Broker::start_ours(&[]);
    let output = tools.session(&broker).output(BROKER_API_VERSIONS, &[]);
    let lines: Vec<&str> = output.lines().map(str::trim).filter(|line| line.contains("): ")).collect();
    let served = APIS.iter().filter(|api| api.is_served_by(NodeRole::Broker) && !TELEMETRY_APIS.contains(&api.key));
    // The tool is from Apache Kafka 4.3, and has no names for the APIs of 4.4.
    let (apis, newer): (Vec<_>, Vec<_>) = served.partition(|api| api.key.code() <= 92);
    for api in newer {
        assert!(output.contains(&format!("UNKNOWN({}): ", api.key.code())), "{output}");
    }
    for api in &apis {
        let versions = api.advertised();
        let (min, max) = (versions.start(), versions.end());
        let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
        // The usable version depends on the tool, which may be older than the broker.
        let expected = format!("{}({}): {range} [usable: ", api.key.name(), api.key.code());
        assert!(lines.iter().any(|line| line.starts_with(&expected)), "{expected} is not in\n{output}");
    }
    let usable = lines.iter().filter(|line| line.contains("usable")).count();
    assert_eq!(usable, apis.len(), "{output}");
}

const ACL_COMMAND: &str = "org.apache.kafka.tools.AclCommand";

#[test]
fn kafka_acls_adds_lists_and_removes_acls() {
    let tools = Tools::gather();
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::start_ours(&[authorizer, "super.users=User:ANONYMOUS"]);
    let session = tools.session(&broker);
    let rule = ["--allow-principal", "User:u", "--producer", "--topic", "t."];
    let rule = [&rule[..], &["--resource-pattern-type", "prefixed"]].concat();
    session.output(ACL_COMMAND, &[&["--add"][..], &rule].concat());
    let line = "(principal=User:u, host=*, operation=WRITE, permissionType=ALLOW)";
    let listed = session.output(ACL_COMMAND, &["--list"]);
    assert!(listed.contains("name=t., patternType=PREFIXED") && listed.contains(line), "{listed}");
    session.output(ACL_COMMAND, &[&["--remove", "--force"][..], &rule].concat());
    let listed = session.output(ACL_COMMAND, &["--list"]);
    assert!(!listed.contains(line), "{listed}");
}

#[test]
fn kafka_acls_reports_a_missing_authorizer() {
    let tools = Tools::gather();
    let broker = Broker::start();
    let session = tools.session(&broker);
    let rule = ["--allow-principal", "User:u", "--operation", "Read", "--topic", "t"];
    let (add, remove) = ([&["--add"][..], &rule].concat(), [&["--remove", "--force"][..], &rule].concat());
    for arguments in [&["--list"][..], &add, &remove] {
        let errors = session.expect_failure(ACL_COMMAND, arguments);
        assert!(errors.contains("SecurityDisabledException: No Authorizer is configured"), "{arguments:?}: {errors}");
    }
}
