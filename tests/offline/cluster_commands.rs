//! The commands for clusters, run against Klamm.
//!
//! * Tests that do not start their own broker use the one that `KLAMM_TEST_BOOTSTRAP` names, if any.
//! * One test runs every example in the help texts as printed.

use crate::support::broker::Broker;
use crate::support::programs::first_day::{WITH_ACLS, json, klamm, manage_acls, output, use_a_cluster};
use crate::support::requests::new_name;
use crate::support::secured::{NOTHING_MORE, Secured};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

#[test]
fn commands_work_with_klamm() {
    let broker = Broker::start_with(&WITH_ACLS);
    use_a_cluster(broker.address());
    manage_acls(broker.address());
}

#[test]
fn group_members_share_a_topic_and_take_over_partitions() {
    let broker = Broker::start();
    let topic = new_name().to_string();
    output(broker.address(), &["topic", "create", &topic, "-p", "4"], "");
    let member = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
        command.args(["consume", &topic, "-g", "shared", "-f", "%p %s\\n", "-b", broker.address()]);
        command.stdout(Stdio::piped()).spawn().unwrap()
    };
    let (mut first, mut second) = (member(), member());
    crate::support::wait_until("both are members", || {
        // The group does not exist before its first member joins.
        let described = klamm(broker.address(), &["group", "describe", "shared", "-o", "json"], "");
        let group: Value = serde_json::from_str(&described.output).unwrap_or_default();
        let members = group["members"].as_array().into_iter().flatten();
        members.map(|member| member["partitions"].as_u64()).collect::<Vec<_>>() == [Some(2), Some(2)]
    });
    (0..4).for_each(|i| drop(output(broker.address(), &["produce", &topic, "-p", &i.to_string()], "a\n")));
    let lines = |member: &mut std::process::Child, count| {
        let lines = BufReader::new(member.stdout.as_mut().unwrap()).lines().take(count);
        let mut lines: Vec<String> = lines.map(Result::unwrap).collect();
        lines.sort();
        lines
    };
    let mut read = [lines(&mut first, 2), lines(&mut second, 2)].concat();
    read.sort();
    assert_eq!(read, ["0 a", "1 a", "2 a", "3 a"]);
    // On Ctrl-C, the consumer commits its offsets and leaves the group.
    kill_process(Pid::from_child(&first), Signal::INT).unwrap();
    assert!(first.wait().unwrap().success());
    (0..4).for_each(|i| drop(output(broker.address(), &["produce", &topic, "-p", &i.to_string()], "b\n")));
    assert_eq!(lines(&mut second, 4), ["0 b", "1 b", "2 b", "3 b"]);
    second.kill().unwrap();
    second.wait().unwrap();
}

#[test]
fn consumers_continue_after_a_restart_of_the_broker() {
    let mut broker = Broker::start_ours(&[]);
    let topic = new_name().to_string();
    output(broker.address(), &["topic", "create", &topic], "");
    output(broker.address(), &["produce", &topic], "before\n");
    let mut consumers = [[].as_slice(), &["-g", "steady"]].map(|group| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
        command.args(["consume", &topic, "-b", broker.address()]).args(group);
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines().map(Result::unwrap);
        (process, lines)
    });
    consumers.iter_mut().for_each(|(_, lines)| assert_eq!(lines.next().unwrap(), "before"));
    broker.stop();
    broker.start_again_in_place();
    output(broker.address(), &["produce", &topic], "after\n");
    for (process, lines) in &mut consumers {
        // A group member may read records again that it had not committed.
        assert_eq!(lines.find(|line| line != "before").unwrap(), "after");
        process.kill().unwrap();
        process.wait().unwrap();
    }
}

#[test]
fn produce_delivers_its_input_once_despite_a_restart_of_the_broker() {
    let mut broker = Broker::start_ours(&[]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    command.args(["produce", "log", "-b", broker.address()]).env("XDG_CONFIG_HOME", "/nonexistent");
    let mut producer = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (mut input, mut errors) = (producer.stdin.take().unwrap(), BufReader::new(producer.stderr.take().unwrap()));
    writeln!(input, "0").unwrap();
    crate::support::wait_until("the first line is written", || {
        let read = klamm(broker.address(), &["consume", "log", "-e"], "");
        read.output == "0\n"
    });
    broker.stop();
    writeln!(input, "1").unwrap();
    let mut message = String::new();
    errors.read_line(&mut message).unwrap();
    assert_eq!(std::mem::take(&mut message), "klamm: created topic log\n");
    errors.read_line(&mut message).unwrap();
    assert!(message.contains("could not reach a broker") && message.contains("Retrying"), "{message}");
    (2..1000).for_each(|i| writeln!(input, "{i}").unwrap());
    broker.start_again_in_place();
    drop(input);
    let mut rest = String::new();
    errors.read_to_string(&mut rest).unwrap();
    assert!(producer.wait().unwrap().success() && rest.is_empty(), "the message is not repeated: {rest}");
    let expected: String = (0..1000).map(|i| format!("{i}\n")).collect();
    assert_eq!(output(broker.address(), &["consume", "log", "-e"], ""), expected, "all lines arrive once and in order");
}

/// The second of three records is damaged. The broker knows that only after a command has met it.
fn with_unknown_damage() -> Broker {
    let mut broker = Broker::start_ours(&["group.initial.rebalance.delay.ms=0"]);
    // Each line is a separate batch.
    ["first\n", "second\n", "third\n"]
        .iter()
        .for_each(|line| drop(output(broker.address(), &["produce", "orders"], line)));
    broker.stop();
    let segment = broker.data().join("orders-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    let at = memchr::memmem::find(&bytes, b"second").unwrap();
    bytes[at] = b'S';
    std::fs::write(&segment, bytes).unwrap();
    broker.start_again_in_place();
    broker
}

#[test]
fn damaged_records_are_neither_printed_nor_copied() {
    let [_, broker] = [&["consume", "orders", "-e"][..], &["consume", "orders", "-g", "billing"]].map(|arguments| {
        let broker = with_unknown_damage();
        let ended = klamm(broker.address(), arguments, "");
        assert_eq!((ended.code, ended.output.as_str()), (Some(1), "first\n"), "{}", ended.errors);
        assert!(ended.errors.contains("orders-0 at offset 1: the checksum"), "{}", ended.errors);
        broker
    });
    assert_eq!(
        json(broker.address(), &["lag", "billing"])[0]["committed"],
        1,
        "the offset after the first record is committed"
    );
    let broker = with_unknown_damage();
    assert_eq!(klamm(broker.address(), &["topic", "copy", "orders", "copy"], "").code, Some(1));
    assert!(!output(broker.address(), &["consume", "copy", "-e"], "").to_lowercase().contains("second"));
    assert_eq!(output(broker.address(), &["consume", "orders", "-e", "-o", "2"], ""), "third\n");
    let written = klamm("", &["log", "cat", broker.data().join("orders-0").to_str().unwrap()], "");
    assert_eq!((written.code, written.output.as_str()), (Some(1), "first\nthird\n"), "{}", written.errors);
}

#[test]
fn log_inspect_lists_batches_and_log_cat_prints_records() {
    let broker = Broker::start_ours(&[]);
    output(broker.address(), &["produce", "orders", "-K:"], "a:1\nb:2\n");
    let folder = broker.data().join("orders-0");
    let folder = folder.to_str().unwrap();
    assert_eq!(output("", &["log", "cat", folder, "-f", "%t %p %o %k=%s\\n"], ""), "orders 0 0 a=1\norders 0 1 b=2\n");
    let listed = output("", &["log", "inspect", folder, "-J"], "");
    let batch: Value = serde_json::from_str(&listed).unwrap();
    assert_eq!((&batch["records"], &batch["crc"]), (&json!(2), &json!("ok")));
    assert_eq!(klamm("", &["log", "cat", "/nonexistent"], "").code, Some(1));

    let with_hole = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&with_hole, [&[0; 4096][..], b"later batches"].concat()).unwrap();
    let failed = klamm("", &["log", "cat", with_hole.path().to_str().unwrap()], "");
    assert!(failed.code == Some(1) && failed.errors.contains("zeros in place of a batch"), "{}", failed.errors);
}

#[test]
fn klamm_authenticates_and_reports_the_reason_of_a_failure() {
    let secured = Secured::start(NOTHING_MORE);
    let file = |name: &str| secured.file(name).display().to_string();
    let trusted = format!("ssl.ca.location={}", file("authority.pem"));
    let ask = |listener: &str, settings: &[&str]| {
        let address = secured.broker.address_of(listener);
        let protocol = format!("security.protocol={}", listener.to_lowercase());
        let settings = settings.iter().copied().chain([protocol.as_str()]).flat_map(|setting| ["-X", setting]);
        klamm(&address, &["topic", "list"].into_iter().chain(settings).collect::<Vec<_>>(), "")
    };
    let login = |user: &str, mechanism: &str| {
        [format!("sasl.username={user}"), format!("sasl.password={user}-secret"), format!("sasl.mechanism={mechanism}")]
    };
    for (listener, user, mechanism) in [
        ("SASL_SSL", "alice", "SCRAM-SHA-512"),
        ("SASL_SSL", "carol", "PLAIN"),
        ("SASL_PLAINTEXT", "alice", "SCRAM-SHA-256"),
    ] {
        let [user, password, mechanism] = login(user, mechanism);
        ask(listener, &[&trusted, &user, &password, &mechanism]).expect_success(&mechanism);
    }
    let certificate = format!("ssl.keystore.location={}", file("client.pem"));
    ask("SSL", &[&trusted, &certificate]).expect_success("a certificate");

    let [alice, _, mechanism] = login("alice", "SCRAM-SHA-256");
    let complain = |listener: &str, settings: &[&str], words: &str| {
        let ended = ask(listener, settings);
        assert!(!ended.succeeded && ended.errors.contains(words), "{settings:?}: {}", ended.errors);
    };
    complain("SASL_SSL", &[&trusted, &alice, "sasl.password=wrong", &mechanism], "SASL_AUTHENTICATION_FAILED");
    complain("SASL_SSL", &[&alice, "sasl.password=alice-secret", &mechanism], "ssl.ca.location");
    let expired = format!("ssl.keystore.location={}", file("expired.pem"));
    complain("SSL", &[&trusted, &expired], "CertificateExpired");
    let open = secured.broker.address_of("PLAINTEXT");
    output(&open, &["user", "set", "erin"], "erin-secret\n");
    let users = json(&open, &["user", "list"]);
    assert_eq!(users.as_array().unwrap().iter().filter(|row| row["user"] == "erin").count(), 2, "{users}");
    let [user, password, mechanism] = login("erin", "SCRAM-SHA-512");
    ask("SASL_SSL", &[&trusted, &user, &password, &mechanism]).expect_success("a new user");
    output(&open, &["user", "delete", "erin", "--yes"], "");
    complain("SASL_SSL", &[&trusted, &user, &password, &mechanism], "SASL_AUTHENTICATION_FAILED");

    let plain = secured.broker.address_of("SASL_SSL");
    let ended = klamm(&plain, &["topic", "list"], "");
    assert!(ended.code == Some(3) && ended.errors.contains("security.protocol"), "{}", ended.errors);
}

#[test]
fn an_unreachable_broker_exits_with_3() {
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let ended = klamm(&free, &["topic", "list"], "");
    assert!(ended.code == Some(3) && ended.errors.contains(&free), "{}", ended.errors);
}

/// Returns the examples from the help of all commands, one line each.
fn examples(arguments: &[&str]) -> Vec<String> {
    let help = output("", &[arguments, &["--help"]].concat(), "");
    let mut found: Vec<String> = Vec::new();
    if let Some((_, examples)) = help.split_once("\nExample") {
        let lines = examples.lines().skip(1).filter(|line| line.contains("klamm"));
        found.extend(lines.map(|line| line.trim().to_owned()));
    }
    let lists = help.split("ommands:\n").skip(1).filter_map(|rest| rest.split("\n\n").next());
    for command in lists.flat_map(str::lines).filter_map(|line| line.strip_prefix("  ")?.split(' ').next()) {
        if !command.is_empty() && command != "help" {
            found.extend(examples(&[arguments, &[command]].concat()));
        }
    }
    found
}

#[test]
fn the_examples_in_the_help_run() {
    let broker = Broker::start_ours(&[&WITH_ACLS[..], &["num.partitions=2"]].concat());
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in
        [("pairs.txt", "a:1\n"), ("receipt.pdf", "%PDF"), ("log", "line\n"), ("orders.csv", "id,total\n1,2\n")]
    {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    std::os::unix::fs::symlink(broker.data(), folder.path().join("klamm-data")).unwrap();
    let program = std::path::Path::new(env!("CARGO_BIN_EXE_klamm")).parent().unwrap();
    let path = format!("{}:{}", program.display(), std::env::var("PATH").unwrap());
    let value = r#"{"total": 120}"#;
    for topic in ["orders", "payments", "sessions", "a"] {
        output(broker.address(), &["produce", topic, "-K:"], &format!("k:{value}\n"));
    }
    output(broker.address(), &["consume", "orders", "-g", "billing", "-n", "1"], "");
    let examples = examples(&[]);
    assert!(examples.len() > 20, "{examples:#?}");
    std::thread::scope(|scope| {
        for example in &examples {
            let (broker, folder, path) = (&broker, &folder, &path);
            scope.spawn(move || {
                let mut shell = Command::new("timeout");
                shell
                    .args(["30", "bash", "-c", example])
                    .current_dir(folder.path())
                    .stdout(Stdio::piped())
                    .stdin(Stdio::null());
                shell.env("PATH", path).env("KLAMM_BROKERS", broker.address());
                shell.env("XDG_CONFIG_HOME", folder.path()).env("KLAMM_ADMIN_LISTEN", "");
                // The example gets its own process group, so that an endless one can be killed with all its children.
                let mut child = shell.process_group(0).spawn().unwrap();
                let follows = example.contains("tail -f")
                    || example.contains("--watch")
                    || example.contains("klamm consume")
                        && !["-e", "--last", "--until"].iter().any(|end| example.contains(end));
                if follows {
                    let mut line = String::new();
                    let is_silent = example.starts_with("tail -f");
                    if !is_silent {
                        BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
                        assert!(!line.is_empty(), "{example}");
                    }
                    kill_process_group(Pid::from_child(&child), Signal::KILL).unwrap();
                    child.wait().unwrap();
                    return;
                }
                let status = child.wait_with_output().unwrap().status;
                // Other examples produce records meanwhile, so the group may have a lag.
                let lags = example.contains("klamm lag") && status.code() == Some(1);
                assert!(status.success() || lags, "{example}: {status}");
            });
        }
    });
}

/// The output of `klamm dev` has everything that a client needs to connect. Other clients are rejected.
#[test]
fn klamm_dev_supports_tls_and_authenticates_its_users() {
    let mut broker = Command::new(env!("CARGO_BIN_EXE_klamm"))
        .args(["dev", "--tls", "--sasl", "alice:alice-secret", "--sasl", "bob:a:b", "--topics", "orders:1"])
        .args(["--json", "--exit-with-stdin"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(broker.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    let addresses: Value = serde_json::from_str(&line).unwrap();
    let (address, authority) = (addresses["brokers"].as_str().unwrap(), addresses["authority"].as_str().unwrap());
    let list = |user: &str, password: &str, mechanism: &str| {
        let settings = [
            "security.protocol=SASL_SSL".to_owned(),
            format!("ssl.ca.location={authority}"),
            format!("sasl.mechanism={mechanism}"),
            format!("sasl.username={user}"),
            format!("sasl.password={password}"),
        ];
        let settings = settings.iter().flat_map(|setting| ["-X", setting]);
        klamm(address, &["topic", "list"].into_iter().chain(settings).collect::<Vec<_>>(), "")
    };
    for (user, password, mechanism) in [
        ("alice", "alice-secret", "PLAIN"),
        ("alice", "alice-secret", "SCRAM-SHA-512"),
        ("bob", "a:b", "SCRAM-SHA-256"),
    ] {
        assert!(list(user, password, mechanism).expect_success(user).contains("orders"));
    }
    assert_ne!(list("alice", "a:b", "PLAIN").code, Some(0));
    assert_ne!(klamm(address, &["topic", "list"], "").code, Some(0));
    drop(broker.stdin.take());
    assert!(broker.wait().unwrap().success());
    assert!(!std::path::Path::new(authority).exists());
}

#[test]
fn previews_escape_the_name_of_a_group() {
    let broker = Broker::start();
    let address = broker.address();
    let group = "a\u{1b}[2J\nb";
    output(address, &["topic", "create", "t", "-p", "1"], "");
    output(address, &["group", "import", group, "-", "--yes"], "t,0,0");
    for action in [&["seek", "--to", "end"][..], &["offset-delete", "-t", "t"], &["delete"]] {
        let errors = klamm(address, &[&["group"][..], action, &[group, "--dry-run"]].concat(), "").errors;
        assert!(errors.contains(r"a\u{1b}[2J\nb") && !errors.contains('\u{1b}'), "{errors:?}");
    }
}
