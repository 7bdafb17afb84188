//! Contracts and writing over HTTP, with the guide, real clients and real senders.

use crate::external::java::Tools;
use crate::external::{kept, python, require};
use crate::support::broker::Broker;
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::{Cluster, Node, Process, concurrently, open_log, reserve_address};
use crate::support::process::run;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;
use regex::Regex;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const GUIDE: &str = include_str!("../../docs/guide/contracts.md");
const TIMEOUT: Duration = Duration::from_secs(300);

/// Dropping it kills the program.
struct Sender(Process);

impl Drop for Sender {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.end(|| {});
    }
}

/// The first block of the guide in this language.
fn block(language: &str) -> &'static str {
    GUIDE.split(&format!("```{language}\n")).nth(1).unwrap().split("```").next().unwrap()
}

/// Runs the commands of a part of the guide, and compares their output, in which `…` stands for any text.
fn follow(shell: &Shell, part: &str, ingest: &str) {
    let python = python::environment_folder("kafka-python-3").join("bin/python");
    let sessions = part.split("```console\n").skip(1).map(|rest| format!("\n{}", rest.split("```").next().unwrap()));
    let mut variables = String::new();
    for step in String::from_iter(sessions).split("\n$ ").skip(1) {
        let (line, expected) = step.split_once('\n').unwrap_or((step, ""));
        let line = line
            .replace("localhost:8082", ingest)
            .replace("curl ", "curl -s ")
            .replace("python ", &format!("'{}' 2>/dev/null ", python.display()));
        if line.split(' ').next().unwrap().contains('=') {
            variables += &format!("{line}\n");
            continue;
        }
        let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        let pattern = Regex::new(&format!("^{}$", regex::escape(&words(expected)).replace('…', ".*"))).unwrap();
        let printed = || words(&shell.run(&format!("exec 2>&1; {variables}{line}")).output);
        if line.contains("cluster health") {
            wait_until("health has the finding", || pattern.is_match(&printed()));
        } else {
            let printed = printed();
            assert!(pattern.is_match(&printed), "{line}\nprints: {printed}\nthe guide has: {expected}");
        }
    }
}

fn follow_the_guide(count: usize) {
    require("curl", "curl");
    require("openssl", "openssl");
    let (temporary, webhook) = GUIDE.split_once("## Receive a webhook").unwrap();
    let start = block("sh").trim().replace("localhost:9092", "127.0.0.1:0").replace("8082", "0");
    let starter = Shell::new("");
    let running = starter.start(&format!("exec {start} --nodes {count} --json 2>log"));
    let addresses: Value = serde_json::from_str(&running.next_line()).unwrap();
    let brokers = addresses["brokers"].as_str().unwrap();
    let shell = Shell::new(brokers);
    shell.write("order.json", block("json"));
    shell.write("send.py", block("python").replace("localhost:9092", brokers));
    follow(&shell, temporary, addresses["ingest"].as_str().unwrap().trim_start_matches("http://"));
    drop(running);

    let listeners = [(); 3].map(|()| reserve_address());
    let start =
        |node: Node, at: usize| node.with_toml(&block("toml").replace("localhost:8082", &listeners[at])).start();
    let cluster = Cluster::combined();
    let nodes: Vec<Broker> = match count {
        1 => vec![start(Node::new(1), 0)],
        _ => concurrently([0, 1, 2], |at: usize| start(cluster.node(at as i32 + 1), at)).into(),
    };
    let shell = Shell::new(nodes[0].address());
    wait_until("the topic is ready", || shell.run("klamm topic describe pushes").succeeded);
    follow(&shell, webhook, &listeners[0]);
}

#[test]
fn the_guide_works_as_printed_on_one_node() {
    follow_the_guide(1);
}

#[test]
fn the_guide_works_as_printed_on_three_nodes() {
    follow_the_guide(3);
}

#[test]
fn the_records_of_confluents_serializers_meet_contracts_in_all_formats() {
    let registry = BuiltIn::reserve();
    let broker = registry.on(Node::new(1)).start();
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create avro protobuf json key.validation=id value.validation=id,content validation.action=reject -y --force");
    let serializers = |action| {
        let mut command = python::program_in("schemas", "schemas");
        run(command.args([&registry.url, broker.address(), action]), b"", TIMEOUT).expect_success(action)
    };
    serializers("write");
    serializers("write");
    serializers("read");
    for topic in ["avro", "protobuf", "json"] {
        shell.output(&format!("klamm consume {topic} -n 1 --raw -f %s | head -c -2 > cut"));
        shell.fails(&format!("klamm produce {topic} cut"), 1, &format!("does not match version 1 of {topic}-value"));
    }
}

#[test]
fn java_names_the_bad_record_and_continues_also_after_an_aborted_transaction() {
    let (tools, registry) = (Tools::gather(), BuiltIn::reserve());
    let broker = registry.on(Node::new(1)).start();
    let shell = Shell::new(broker.address());
    shell.write("order.json", block("json"));
    shell.output("klamm schema register orders-value order.json; klamm topic create orders value.validation=content validation.action=reject -y");
    let printed =
        tools.run_source(&kept::client_files().join("BrokenContract.java"), &[broker.address()]).expect_success("Java");
    assert_eq!(
        printed.matches("InvalidRecordException: the value does not match version 1 of orders-value: /total").count(),
        10,
        "{printed}"
    );
    assert_eq!(shell.output("klamm consume orders --exit"), "{\"id\": 1, \"total\": 1}\n".repeat(10));
}

/// Debian's packages with those that the machine lacks. They are only unpacked, because their installation starts servers.
fn senders() -> PathBuf {
    let packages = "syslog-ng-core syslog-ng-mod-http prometheus-alertmanager";
    kept::folder("debian", "senders", packages, |folder| {
        let missing = format!(
            "apt-get install --simulate --no-install-recommends {packages} | sed -n 's/^Inst \\([^ ]*\\).*/\\1/p'"
        );
        let unpack = format!(
            "apt-get download {packages} $({missing}) && for one in *.deb; do dpkg-deb -x $one . && rm $one; done"
        );
        run(Command::new("sh").args(["-c", &unpack]).current_dir(folder), b"", TIMEOUT)
            .expect_success("apt-get download");
    })
}

/// A broker whose topic `events` takes objects with this property.
fn broker_for_events(property: &str) -> (Broker, Shell, String) {
    let (registry, ingest) = (BuiltIn::reserve(), reserve_address());
    let broker = registry.on(Node::new(1)).env("KLAMM_INGEST_LISTEN", &ingest).start();
    let shell = Shell::new(broker.address());
    shell.write("event.json", json!({"type": "object", "required": [property]}).to_string());
    shell.output("klamm schema register events-value event.json; klamm topic create events value.validation=content validation.action=reject -y");
    (broker, shell, format!("http://{ingest}/topics/events"))
}

#[test]
fn syslog_ng_ships_a_file_in_batches_of_lines() {
    let (root, (_broker, shell, url)) = (senders(), broker_for_events("MESSAGE"));
    let folder = shell.home.path();
    let lines = String::from_iter((0..1000).map(|number| format!("line \"{number}\" of Zoë\n")));
    shell.write("input", &lines);
    shell.write(
        "configuration",
        format!(
            "@version: current\nlog {{ source {{ file(\"{}/input\" flags(no-parse)); }}; destination {{\n\
             http(url(\"{url}?split=lines\") method(\"POST\") batch-lines(100) batch-timeout(100) body(\"$(format-json MESSAGE)\")); }};\n\
             flags(flow-control); }};",
            folder.display()
        ),
    );
    let libraries =
        shell.output(&format!("find '{}' -name '*.so*' -printf '%h\\n' | sort -u | paste -sd:", root.display()));
    let mut sender = Command::new(root.join("usr/sbin/syslog-ng"));
    sender.env("LD_LIBRARY_PATH", libraries.trim()).args([
        "--module-path",
        libraries.trim(),
        "--foreground",
        "--stderr",
        "--no-caps",
    ]);
    for (option, file) in
        [("--cfgfile", "configuration"), ("--persist-file", "state"), ("--pidfile", "pid"), ("--control", "control")]
    {
        sender.arg(option).arg(folder.join(file));
    }
    let _sender = Sender(Process::start(&mut sender, open_log(&folder.join("log"))));
    let stored = || shell.output("klamm consume events --exit");
    wait_until("all lines are stored", || stored().lines().count() >= 1000);
    let message =
        |line: &str| serde_json::from_str::<Value>(line).unwrap()["MESSAGE"].as_str().unwrap().to_owned() + "\n";
    assert_eq!(String::from_iter(stored().lines().map(message)), lines);
}

#[test]
fn alertmanager_delivers_an_alert_with_its_group_as_the_key() {
    let (root, (_broker, shell, url)) = (senders(), broker_for_events("alerts"));
    let receiver =
        json!({"name": "klamm", "webhook_configs": [{"url": format!("{url}?key_path=$.groupLabels.alertname")}]});
    let route = json!({"receiver": "klamm", "group_by": ["alertname"], "group_wait": "0s"});
    shell.write("alertmanager.yml", json!({"route": route, "receivers": [receiver]}).to_string());
    let address = reserve_address();
    // Debian's program has the path of its templates built in, so its copy gets a relative one of the same length.
    let (program, root) = ("usr/bin/prometheus-alertmanager", root.display());
    shell.output(&format!(
        "LC_ALL=C sed 's|/usr/share/prometheus|usr//share/prometheus|g' '{root}/{program}' > sender; chmod +x sender; ln -s '{root}/usr' ."
    ));
    let mut sender = Command::new(shell.home.path().join("sender"));
    sender.args(["--config.file=alertmanager.yml", "--storage.path=data", "--cluster.listen-address="]);
    sender.args(["--web.listen-address", &address]).current_dir(shell.home.path());
    let _sender = Sender(Process::start(&mut sender, open_log(&shell.home.path().join("log"))));
    let alert = format!(r#"curl -sf {address}/api/v2/alerts --json '[{{"labels": {{"alertname": "DiskFull"}}}}]'"#);
    wait_until("Alertmanager takes the alert", || shell.run(&alert).succeeded);
    wait_until("the alert is stored", || {
        shell.output("klamm consume events --exit -f %k --where status=firing") == "DiskFull"
    });
}
