//! The program as users run it: output, exit codes and signals.

use crate::support::broker::Broker;
use crate::support::{readiness, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{File, Permissions};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

fn klamm(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_klamm")).args(arguments).output().unwrap()
}

/// The arguments for a broker that uses no default port. The data directory follows.
const SERVE: [&str; 6] = ["serve", "--listen", "127.0.0.1:0", "--admin-listen", "", "--data-dir"];

fn errors(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

#[test]
fn the_version_is_printed() {
    let output = klamm(&["--version"]);
    assert!(output.status.success());
    assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("klamm {}\n", env!("KLAMM_VERSION")));
}

#[test]
fn an_invalid_command_line_exits_with_2() {
    for arguments in [
        &["serve", "--nonsense"][..],
        &["nonsense"],
        &["serve", "--override", "num.partition=3"],
        &["dev", "--override", "num.partition=3"],
        &["dev", "--topics", "orders:many"],
    ] {
        let output = klamm(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(output.stdout.is_empty() && !output.stderr.is_empty());
    }
}

#[test]
fn an_invalid_configuration_file_exits_with_2_and_reports_the_line() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("klamm.toml");
    std::fs::write(&file, "[kafka]\n\"num.partition\" = 3\n").unwrap();
    let output = klamm(&["serve", "--config", file.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(2));
    let place = format!("klamm: {}:2:1: unknown setting 'num.partition'", file.display());
    assert!(errors(&output).starts_with(&place), "{}", errors(&output));

    let missing = klamm(&["serve", "--config", folder.path().join("none").to_str().unwrap()]);
    assert_eq!(missing.status.code(), Some(2));
    assert!(errors(&missing).contains("none: "), "{}", errors(&missing));
}

#[test]
fn an_empty_secret_for_the_console_causes_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("klamm.toml");
    std::fs::write(folder.path().join("secret"), "\n").unwrap();
    std::fs::write(&file, format!("admin.password = '${{directory:{}:secret}}'", folder.path().display())).unwrap();
    let warnings = errors(&klamm(&["config", "check", file.to_str().unwrap()]));
    assert!(warnings.contains("the console has no password"), "{warnings}");
}

#[test]
fn recover_needs_no_certificate_for_the_console() {
    let mut broker = Broker::start_ours(&[]);
    broker.stop();
    let mut recover = Command::new(env!("CARGO_BIN_EXE_klamm"));
    recover.args(["cluster", "recover", "--dry-run", "--data-dir"]).arg(broker.data()).env("KLAMM_ADMIN_TLS", "true");
    let output = recover.output().unwrap();
    assert!(output.status.success(), "{}", errors(&output));
}

#[test]
fn nested_data_directories_cause_a_warning() {
    for other in ["", "data/monday"] {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join(other)).unwrap();
        std::fs::write(folder.path().join(other).join("meta.properties"), "").unwrap();
        let broker = Broker::start_in(folder, &[]);
        wait_until("the broker warns", || broker.log().contains("found another data directory"));
    }
}

#[test]
fn config_check_reports_all_errors_with_their_lines() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("klamm.toml");
    let check = |text: &str| {
        std::fs::write(&file, text).unwrap();
        klamm(&["config", "check", file.to_str().unwrap()])
    };
    let accepted = check("[kafka]\n\"num.io.threads\" = 16\n");
    assert_eq!(accepted.status.code(), Some(0));
    assert_eq!(String::from_utf8(accepted.stdout.clone()).unwrap(), format!("{} is taken\n", file.display()));
    assert!(
        errors(&accepted).starts_with(&format!("note: {}:2:20: num.io.threads", file.display())),
        "{}",
        errors(&accepted)
    );

    let rejected = check("[kafka]\n\"ssl.provider\" = \"BC\"\n");
    assert_eq!(rejected.status.code(), Some(2));
    assert!(rejected.stdout.is_empty());
    assert!(
        errors(&rejected).starts_with(&format!("klamm: {}:2:18: ssl.provider", file.display())),
        "{}",
        errors(&rejected)
    );
    let several = check(
        "[nodes]\n[kafka]\n\"num.partitions\" = 0\n\"log.dir\" = true\n\"num.partition\" = 1\n[topics]\nsegment = \"x\"\n",
    );
    let lines = errors(&several);
    let places: Vec<&str> = lines.lines().map(|line| line.split(':').nth(2).unwrap()).collect();
    assert_eq!(places, ["1", "3", "5", "7"], "all errors are reported in order: {lines}");

    let missing = folder.path().join("none");
    assert_eq!(klamm(&["config", "check", missing.to_str().unwrap()]).status.code(), Some(2));
}

#[test]
fn config_import_writes_a_file_that_config_check_accepts() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let (properties, output) = (path("server.properties"), path("klamm.toml"));
    std::fs::write(&properties, "# mine\nnum.partitions=3\nnum.io.threads=16\n").unwrap();
    let imported = klamm(&["config", "import", &properties]);
    assert_eq!(imported.status.code(), Some(0));
    assert!(errors(&imported).starts_with(&format!("warning: {properties}:3:1: ")), "{}", errors(&imported));
    let written = klamm(&["config", "import", &properties, "--output", &output]);
    assert_eq!((written.status.code(), written.stdout.len()), (Some(0), 0));
    assert_eq!(std::fs::read(&output).unwrap(), imported.stdout);
    assert_eq!(klamm(&["config", "check", &output]).status.code(), Some(0));
    assert_eq!(
        klamm(&["config", "import", &properties, "--output", &output]).status.code(),
        Some(2),
        "the file exists already"
    );

    std::fs::write(&properties, "remote.log.storage.manager.class.name=a.B\nnum.partitions=0\n").unwrap();
    let rejected = klamm(&["config", "import", &properties, "--output", &path("other.toml")]);
    assert_eq!(rejected.status.code(), Some(2));
    assert_eq!(errors(&rejected).lines().count(), 2, "{}", errors(&rejected));
    assert!(!folder.path().join("other.toml").exists());
}

#[test]
fn settings_in_the_environment_are_applied() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    let output = command.arg("serve").env("KAFKA_NUM_PARTITIONS", "0").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(errors(&output).contains("klamm: KAFKA_NUM_PARTITIONS=0: Invalid value 0"), "{}", errors(&output));
}

/// The configuration file may contain secrets, so the package must not let other users read it.
#[test]
fn the_debian_package_lets_only_the_service_read_its_configuration() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = tempfile::tempdir().unwrap();
    let (file, log, programs) =
        (root.path().join("etc/klamm/klamm.toml"), root.path().join("log"), root.path().join("bin"));
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::create_dir(&programs).unwrap();
    // Replacements for programs that would change the system, or that need the package's user.
    for (program, code) in [("adduser", 0), ("chown", 0), ("dpkg-statoverride", 1)] {
        let script = format!("#!/bin/sh\necho {program} \"$@\" >>{}\nexit {code}\n", log.display());
        std::fs::write(programs.join(program), script).unwrap();
        std::fs::set_permissions(programs.join(program), Permissions::from_mode(0o755)).unwrap();
    }
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    for previous_version in ["", "0.1.0"] {
        std::fs::write(&file, "").unwrap();
        std::fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
        let mut script = Command::new("sh");
        script.arg(source.join("config/debian/postinst")).args(["configure", previous_version]);
        assert!(script.env("PATH", &path).env("DPKG_ROOT", root.path()).status().unwrap().success());
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o640);
    }
    let done = std::fs::read_to_string(&log).unwrap();
    assert_eq!(done.matches(&format!("chown root:klamm {}", file.display())).count(), 2, "{done}");
    let package = std::fs::read_to_string(source.join("Cargo.toml")).unwrap();
    assert!(package.contains(r#""etc/klamm/", "640"]"#), "other users cannot read it before the script runs");
}

#[test]
fn an_invalid_log_filter_exits_with_2() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    let output = command.args(["serve", "--node-id", "x"]).env("KLAMM_LOG", "klamm=loud").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(errors(&output).starts_with("klamm: KLAMM_LOG=klamm=loud: "), "{}", errors(&output));
}

/// Returns the log of a broker that cannot use its data directory, and that warns about a setting first.
fn log_of_a_failed_start(program: &mut Command) -> String {
    program.args(SERVE).args(["/dev/null/data", "--override", "super.users=User:a"]);
    let output = program.output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", errors(&output));
    errors(&output)
}

#[test]
fn startup_warnings_are_logged_with_any_log_filter() {
    for (name, filter) in [("KLAMM_LOG", "warning"), ("RUST_LOG", "myapp=debug"), ("RUST_LOG", "myapp")] {
        let mut program = Command::new(env!("CARGO_BIN_EXE_klamm"));
        program.env_remove("KLAMM_LOG").env_remove("RUST_LOG").env(name, filter);
        let log = log_of_a_failed_start(&mut program);
        assert!(log.contains("WARN") && log.contains("super.users=User:a: no effect"), "{name}={filter}: {log}");
        assert_eq!(log.contains("RUST_LOG=myapp: 'myapp' is not a log level"), filter == "myapp", "{log}");
    }
}

#[test]
fn in_json_each_line_of_the_log_is_an_object_and_so_is_the_reason_for_the_exit() {
    let program = || Command::new(env!("CARGO_BIN_EXE_klamm"));
    let mut limited = Command::new("sh");
    limited.args(["-c", "ulimit -n 1000 && exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_klamm")]);
    let log = log_of_a_failed_start(limited.env("KLAMM_LOG", "info").env("KLAMM_LOG_FORMAT", "JSON"));
    let lines: Vec<serde_json::Value> = log.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
    let names = ["timestamp", "level", "message", "target"];
    assert!(lines.iter().all(|line| names.iter().all(|name| line[name].is_string())), "{log}");
    assert!(lines.iter().any(|line| line["level"] == "WARN" && line["descriptors"] == 1000), "{log}");
    let silent = log_of_a_failed_start(program().env("KLAMM_LOG", "off").env("KLAMM_LOG_FORMAT", "json"));
    let reason: serde_json::Value = serde_json::from_str(&silent).unwrap();
    assert!(reason["level"] == "ERROR" && reason["message"].as_str().unwrap().contains("/dev/null/data"), "{silent}");

    let output = program().args(["serve", "--node-id", "x"]).env("KLAMM_LOG_FORMAT", "xml").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(errors(&output), "klamm: KLAMM_LOG_FORMAT=xml: this is not a log format: use text or json\n");
}

#[test]
fn tests_do_not_depend_on_the_environment_of_their_caller() {
    let mut tests = Command::new(std::env::current_exe().unwrap());
    tests.args([
        "--exact",
        "command_line::a_configuration_file_without_a_command_is_used_or_its_missing_flag_is_reported",
    ]);
    tests.envs([("KLAMM_LOG_FORMAT", "json"), ("TMPDIR", "/no such directory")]);
    let report = String::from_utf8(tests.output().unwrap().stdout).unwrap();
    assert!(report.contains(" 1 passed"), "{report}");
}

#[test]
fn a_low_descriptor_limit_is_logged_at_startup() {
    let mut program = Command::new("sh");
    program.args(["-c", "ulimit -n 1000 && exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_klamm")]);
    let log = log_of_a_failed_start(program.env_remove("KLAMM_LOG").env_remove("RUST_LOG"));
    assert!(log.contains("file descriptor limit is low") && log.contains("descriptors=1000"), "{log}");
}

#[test]
fn a_configuration_file_without_a_command_is_used_or_its_missing_flag_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("klamm.toml");
    std::fs::write(&file, "data_dir = \"/x\"\n").unwrap();
    let file = file.to_str().unwrap();
    let output = klamm(&["--config", file]);
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(errors(&output), format!("klamm: {file}:1:1: 'data_dir' belongs in [node]\n"));
    for arguments in [&[file][..], &["serve", file]] {
        let output = klamm(arguments);
        assert_eq!(output.status.code(), Some(2));
        assert!(errors(&output).ends_with(&format!("klamm serve --config {file}\n")), "{}", errors(&output));
    }
}

#[test]
fn the_advertised_listeners_are_logged() {
    let folder = tempfile::tempdir().unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_klamm"));
    program.args(SERVE).arg(folder.path()).args(["--advertise", "kafka.example:19092"]);
    program.env_remove("KLAMM_LOG").env_remove("RUST_LOG");
    let mut broker = program.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    BufReader::new(broker.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    kill_process(Pid::from_child(&broker), Signal::TERM).unwrap();
    let log = errors(&broker.wait_with_output().unwrap());
    assert!(log.contains("listening; ") && log.contains("advertised=kafka.example:19092"), "{log}");
}

/// Starts a broker on a free port with its data in `folder`, and returns its ready line.
fn serve(folder: &std::path::Path) -> (Child, String) {
    let data = folder.join("data");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    command.args(SERVE).arg(data);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut ready = String::new();
    BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut ready).unwrap();
    (child, ready)
}

#[test]
fn a_broker_prints_one_ready_line_and_stops_cleanly_on_either_signal() {
    for signal in [Signal::INT, Signal::TERM] {
        let folder = tempfile::tempdir().unwrap();
        let (mut child, ready) = serve(folder.path());
        assert!(ready.starts_with(&format!("klamm {} ready in ", env!("CARGO_PKG_VERSION"))), "{ready}");
        for part in [" ms: node 1, cluster ", ", listeners PLAINTEXT://127.0.0.1:", ", data in "] {
            assert!(ready.contains(part), "{ready}");
        }
        assert!(!ready.contains("127.0.0.1:0,"), "the line has the real port: {ready}");

        let stopped = Instant::now();
        kill_process(Pid::from_child(&child), signal).unwrap();
        let status = child.wait().unwrap();
        assert_eq!(status.code(), Some(0));
        assert!(stopped.elapsed() < Duration::from_secs(1), "an idle broker stopped in {:?}", stopped.elapsed());
        let mut rest = String::new();
        child.stdout.take().unwrap().read_to_string(&mut rest).unwrap();
        assert_eq!(rest, "", "the ready line is the only output");
    }
}

#[test]
fn a_new_data_directory_gets_the_cluster_id_from_the_environment() {
    let folder = tempfile::tempdir().unwrap();
    let cluster_of = |id: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
        command.args(SERVE).arg(folder.path()).env("CLUSTER_ID", id);
        let mut broker = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(broker.stdout.take().unwrap()).read_line(&mut line).unwrap();
        broker.kill().unwrap();
        broker.wait().unwrap();
        line.split("cluster ").nth(1).map(|rest| rest.split(',').next().unwrap().to_owned())
    };
    assert_eq!(cluster_of("4L6g3nShT-eMCtK--X86sw").as_deref(), Some("4L6g3nShT-eMCtK--X86sw"));
    assert_eq!(
        cluster_of("another").as_deref(),
        Some("4L6g3nShT-eMCtK--X86sw"),
        "an existing directory keeps its cluster id"
    );
    assert_eq!(cluster_of("two words"), None, "an invalid cluster id is rejected");
}

#[test]
fn klamm_dev_prints_its_addresses_and_deletes_its_data() {
    let mut child = Command::new(env!("CARGO_BIN_EXE_klamm"))
        .args(["dev", "--topics", "orders:3,payments", "--json", "--exit-with-stdin"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    let addresses: serde_json::Value = serde_json::from_str(&line).unwrap();
    let health = |address: &str| {
        let mut stream = TcpStream::connect(address.trim_start_matches("http://")).unwrap();
        stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    };
    TcpStream::connect(addresses["brokers"].as_str().unwrap()).unwrap();
    let answer = health(addresses["console"].as_str().unwrap());
    assert!(answer.contains("\"partitions\":4"), "{answer}");
    let data = |id: u32| {
        let open = std::fs::read_dir(format!("/proc/{id}/fd")).unwrap().flatten();
        let paths = open.filter_map(|file| std::fs::read_link(file.path()).ok());
        let mut locks = paths.filter(|path| path.ends_with(".lock") && path.to_string_lossy().contains("klamm-dev-"));
        locks.next().unwrap().parent().unwrap().to_owned()
    };
    let data = data(child.id());
    assert!(data.exists());
    drop(child.stdin.take());
    assert!(child.wait().unwrap().success());
    assert!(!data.exists(), "{} stays", data.display());
}

#[test]
fn systemd_is_notified_and_sighup_reloads_the_configuration() {
    let folder = tempfile::tempdir().unwrap();
    let (socket, file, log) =
        (folder.path().join("notify"), folder.path().join("klamm.toml"), folder.path().join("log"));
    let notifications = UnixDatagram::bind(&socket).unwrap();
    notifications.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    let wait_for = |state: &str| {
        let mut message = [0; 4096];
        while let length =
            notifications.recv(&mut message).unwrap_or_else(|e| panic!("no notification with {state}: {e}"))
            && !String::from_utf8_lossy(&message[..length]).contains(state)
        {}
    };
    std::fs::write(&file, "[admin]\nlisten = \"\"\n[topics]\nretention = \"1h\"\n").unwrap();
    let mut child = Command::new(env!("CARGO_BIN_EXE_klamm"))
        .args(["serve", "--listen", "127.0.0.1:0", "--data-dir", folder.path().join("data").to_str().unwrap()])
        .args(["--config", file.to_str().unwrap()])
        .envs([("NOTIFY_SOCKET", socket.to_str().unwrap()), ("WATCHDOG_USEC", "200000")])
        .stdout(Stdio::null())
        .stderr(File::create(&log).unwrap())
        .spawn()
        .unwrap();
    wait_for("READY=1");
    wait_for("WATCHDOG=1");
    let reload_with = |text: &str, expected: &str| {
        std::fs::write(&file, text).unwrap();
        kill_process(Pid::from_child(&child), Signal::HUP).unwrap();
        let until = Instant::now() + Duration::from_secs(20);
        while !std::fs::read_to_string(&log).unwrap().contains(expected) {
            assert!(Instant::now() < until, "{}", std::fs::read_to_string(&log).unwrap());
            std::thread::sleep(Duration::from_millis(5));
        }
    };
    reload_with("[admin]\nlisten = \"\"\n[topics]\nretention = \"2h\"\n", "configuration reloaded");
    reload_with("[node]\nid = 2\n[admin]\nlisten = \"\"\n", "settings=\"broker.id, node.id\"");
    reload_with("[topics]\nretention = 7\n", "could not reload configuration");
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    wait_for("STOPPING=1");
    assert!(child.wait().unwrap().success());
}

#[test]
fn an_error_about_a_data_directory_has_its_path() {
    let folder = tempfile::tempdir().unwrap();
    let (file, missing) = (folder.path().join("file"), folder.path().join("missing"));
    std::fs::write(&file, "").unwrap();
    let rejected = klamm(&[&SERVE[..], &[file.to_str().unwrap()]].concat());
    let expected = format!("could not open {}: ", file.display());
    assert!(errors(&rejected).contains(&expected), "{}", errors(&rejected));
    let unknown = klamm(&["log", "verify", missing.to_str().unwrap()]);
    assert!(
        errors(&unknown).starts_with(&format!("klamm: could not open {}: ", missing.display())),
        "{}",
        errors(&unknown)
    );
}

#[test]
fn each_broker_of_a_test_has_its_own_console_also_after_a_restart() {
    let mut brokers = [(); 2].map(|()| Broker::start_ours(&[]));
    brokers[0].kill_and_restart(&[]);
    let consoles = brokers.each_ref().map(Broker::console);
    assert_ne!(consoles[0], consoles[1]);
    for console in consoles {
        assert!(!console.ends_with(":9644") && readiness(&console).contains("is ready"), "{console}");
    }
}

#[test]
fn health_exits_with_the_state_of_the_broker() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("klamm.toml");
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    std::fs::write(&file, format!("[admin]\nlisten = \"127.0.0.1:{port}\"\n")).unwrap();
    let health = || klamm(&["health", "--config", file.to_str().unwrap()]);
    let nobody = health();
    assert_eq!(nobody.status.code(), Some(1));
    assert!(errors(&nobody).starts_with(&format!("klamm: could not reach a broker at 127.0.0.1:{port}: ")));
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    command.args(["serve", "--listen", "127.0.0.1:0", "--config"]).arg(&file);
    command.arg("--data-dir").arg(folder.path().join("data"));
    let mut broker = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    BufReader::new(broker.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    let running = health();
    assert_eq!((running.status.code(), &running.stdout[..]), (Some(0), &b"the broker is ready\n"[..]));
    kill_process(Pid::from_child(&broker), Signal::TERM).unwrap();
    assert_eq!(broker.wait().unwrap().code(), Some(0));
}

#[test]
fn format_refuses_options_that_cannot_work() {
    let root = tempfile::tempdir().unwrap();
    let data = root.path().join("data");
    let long = "x".repeat(40_000);
    for options in [
        &["-t", &long][..],
        &["-t", "c", "-I", "1@a:9093,1@b:9093,3@c:9093"],
        &["-t", "c", "-I", "1@a:9093,-2@b:9093"],
        &["-t", "c", "-I", "1@a:9093,2@b:0"],
        &["-t", "c", "-I", "1@a:9093:one,2@A:9093:two,3@c:9093"],
        &["-t", "c", "--take-over-from", "a"],
        &["-t", "c", "--take-over-from", "1@a:9093"],
        &["-S", "SCRAM-SHA-256=[name=a,password=]"],
        &["-S", "SCRAM-SHA-256=[name=a,password=b,salt=]"],
        &["-S", "SCRAM-SHA-256=[name=a,salt=YQ==,saltedpassword=YQ==]"],
    ] {
        let output = klamm(&[&["format", "--data-dir", data.to_str().unwrap()], options].concat());
        assert_eq!((output.status.code(), data.exists()), (Some(2), false), "{}", errors(&output));
    }
}

#[test]
fn a_formatted_directory_belongs_to_its_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let format = |id: &str| klamm(&["format", "--data-dir", data.to_str().unwrap(), "--cluster-id", id]);
    let said = |output: &Output| String::from_utf8(output.stdout.clone()).unwrap();
    let first = format("first");
    assert!(said(&first).ends_with("data was formatted: broker 1 of cluster first\n"), "{}", errors(&first));
    assert!(said(&format("first")).ends_with("data belongs to cluster first already\n"));
    let other = format("second");
    assert_eq!(other.status.code(), Some(1));
    assert!(errors(&other).contains("first") && errors(&other).contains("second"), "{}", errors(&other));

    let (mut broker, line) = serve(folder.path());
    assert!(line.contains("cluster first,"), "{line}");
    kill_process(Pid::from_child(&broker), Signal::TERM).unwrap();
    assert!(broker.wait().unwrap().success());
    std::fs::remove_file(data.join("meta.properties")).unwrap();
    let lost = format("second");
    assert!(errors(&lost).contains("it has data, but no valid meta.properties"), "{}", errors(&lost));
}
