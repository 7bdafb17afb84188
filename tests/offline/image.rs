//! The scripts of the container image: signals, variables, mounted settings and volumes.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::support::broker::Broker;
use crate::support::programs::image::{command, image, image_of, within, write_script};
use crate::support::programs::shell::Shell;

#[test]
fn cargo_accepts_the_files_that_the_build_stage_copies() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let dockerfile = std::fs::read_to_string(source.join("config/docker/Dockerfile")).unwrap();
    let stage = tempfile::tempdir().unwrap();
    let steps = dockerfile.lines().take_while(|step| !step.starts_with("RUN cargo"));
    for step in steps.filter_map(|step| step.strip_prefix("COPY ")) {
        let (from, to) = step.rsplit_once(' ').unwrap();
        // Like Docker, it creates a target that ends in a slash.
        if to.ends_with('/') {
            std::fs::create_dir_all(stage.path().join(to)).unwrap();
        }
        let mut copy = Command::new("cp");
        assert!(
            copy.current_dir(source)
                .arg("-R")
                .args(from.split(' '))
                .arg(stage.path().join(to))
                .status()
                .unwrap()
                .success()
        );
    }
    let mut cargo = Command::new(env!("CARGO"));
    let output = cargo.current_dir(&stage).args(["metadata", "--no-deps", "--offline"]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_container_stops_cleanly_on_a_signal() {
    let root = image();
    let mut command = command(root.path(), &["/__cacert_entrypoint.sh", "/etc/kafka/docker/run"]);
    command.env("KAFKA_CFG_LISTENERS", "PLAINTEXT://127.0.0.1:0");
    let (mut broker, _) = Broker::start_by(root, command);
    assert!(broker.stop().0.success());
}

#[test]
fn the_image_for_production_starts_without_the_rights_that_testcontainers_need() {
    let root = image_of(&["production"]);
    let is_open = |root: &TempDir| root.path().join("usr/sbin").metadata().unwrap().permissions().mode() & 0o002 != 0;
    assert!(is_open(&image()) && !is_open(&root));
    let mut command = command(root.path(), &["/etc/kafka/docker/run"]);
    command.env("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0");
    assert!(Broker::start_by(root, command).0.stop().0.success());
}

#[test]
fn only_the_image_for_tests_does_not_wait_for_the_disk() {
    let dockerfile = Path::new(env!("CARGO_MANIFEST_DIR")).join("config/docker/Dockerfile");
    let dockerfile = std::fs::read_to_string(dockerfile).unwrap();
    let (production, test) = dockerfile.split_once(" AS test\n").unwrap();
    assert!(!production.contains("KLAMM_STORAGE_SYNC"));
    assert!(test.ends_with("\nFROM production\n"), "a build without --target makes the last stage");
    let root = image();
    let mut command = command(root.path(), &["/etc/kafka/docker/run"]);
    command.envs(test.lines().filter_map(|step| step.strip_prefix("ENV ")?.split_once('=')));
    command.env("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0");
    let log = Broker::start_by(root, command).0.log();
    assert!(log.contains("acknowledgements do not wait for the disk"), "{log}");
}

#[test]
fn a_container_with_an_invalid_variable_exits_before_it_is_ready() {
    let root = image();
    let output =
        command(root.path(), &["/etc/kafka/docker/run"]).env("KAFKA_CFG_NUM_PARTITIONS", "0").output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.starts_with("klamm: KAFKA_NUM_PARTITIONS=0: Invalid value 0"), "{errors}");
    assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0));
}

/// A script replaces `klamm`, and prints its arguments and variables.
#[test]
fn a_container_listens_on_the_advertised_ports_unless_it_has_a_mounted_configuration() {
    let root = image();
    let program = root.path().join("klamm");
    write_script(program.to_str().unwrap(), "#!/bin/sh\necho \"$* $KAFKA_LISTENERS $KAFKA_ADVERTISED_LISTENERS\"");
    let path = format!("{}:{}", root.path().display(), std::env::var("PATH").unwrap());
    let run_with = |advertised: &str| {
        let mut run = command(root.path(), &["/etc/kafka/docker/run"]);
        run.env("PATH", &path).env("KAFKA_ADVERTISED_LISTENERS", advertised);
        String::from_utf8(run.output().unwrap().stdout).unwrap()
    };
    assert_eq!(run_with(""), "serve PLAINTEXT://0.0.0.0:9092 PLAINTEXT://localhost:9092\n");
    assert_eq!(run_with("A://[::1]:1,B://kafka:2"), "serve A://0.0.0.0:1,B://0.0.0.0:2 A://[::1]:1,B://kafka:2\n");
    let file = within(root.path(), "/mnt/shared/config/server.properties");
    std::fs::create_dir_all(Path::new(&file).parent().unwrap()).unwrap();
    std::fs::write(&file, "").unwrap();
    assert_eq!(run_with("A://a:1"), format!("serve --config {file}  A://a:1\n"));
}

/// Runs a script of the image with these mount points, and a stand-in for `klamm` that prints its arguments and its data directory. Returns
/// that line and the warnings, with the image's paths. A mount point can end in `:TYPE` or `:anonymous`.
fn run_with_mounts(root: &Path, words: &[&str], mounts: &[&str], variables: &[(&str, &str)]) -> (String, String) {
    let query = format!("[ \"$2\" != --print-directories ] || exec '{}' \"$@\"", env!("CARGO_BIN_EXE_klamm"));
    write_script(root.join("klamm").to_str().unwrap(), &format!("#!/bin/sh\n{query}\necho \"$* $KAFKA_LOG_DIRS\""));
    let points = std::iter::once("/".to_owned()).chain(mounts.iter().map(|point| within(root, point)));
    let line = |point: String| {
        let (path, kind) = point.split_once(':').unwrap_or((&point, "ext4"));
        let source = if kind == "anonymous" { format!("/volumes/{}/_data", "a".repeat(64)) } else { "/".into() };
        format!("1 1 8:1 {source} {} rw - {kind} none rw\n", path.replace(' ', r"\040"))
    };
    let table: String = points.map(line).collect();
    std::fs::create_dir_all(root.join("proc/self")).unwrap();
    std::fs::write(root.join("proc/self/mountinfo"), table).unwrap();
    let mut run = command(root, words);
    run.env("PATH", format!("{}:{}", root.display(), std::env::var("PATH").unwrap()));
    let output = run.envs(variables.iter().map(|(name, value)| (name, within(root, value)))).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap().trim().replace(root.to_str().unwrap(), "");
    (text(output.stdout), text(output.stderr))
}

#[test]
fn a_container_stores_its_data_in_the_mounted_volume_or_warns() {
    const OWN: &str = "/var/lib/kafka/data";
    let root = image_of(&["production"]);
    let run = |mounts: &[&str], variables: &[(&str, &str)]| {
        let (output, warnings) = run_with_mounts(
            root.path(),
            &["/etc/kafka/docker/run"],
            &[&["/var/lib/kafka/data:anonymous"], mounts].concat(),
            variables,
        );
        (output.replace("serve ", ""), warnings)
    };
    for (mount, data) in [
        ("/bitnami/kafka", "/bitnami/kafka/data"),
        ("/bitnami", "/bitnami/kafka/data"),
        ("/tmp/kafka-logs", "/tmp/kafka-logs"),
        ("/var/lib/klamm", "/var/lib/klamm"),
    ] {
        assert_eq!(run(&[mount], &[]), (data.into(), String::new()), "{mount}");
    }
    for mount in ["/tmp", "/bitnami/kafka/config", "/tmp/kafka-logs:tmpfs", "/tmp/kafka-logs:anonymous"] {
        let (data, warnings) = run(&[mount], &[]);
        assert!(data == OWN && warnings.contains("is in an anonymous volume"), "{mount}: {data} {warnings}");
    }
    let beside_own = |other| run_with_mounts(root.path(), &["/etc/kafka/docker/run"], &[OWN, other], &[]);
    assert_eq!(beside_own("/tmp"), (format!("serve {OWN}"), String::new()));
    assert_eq!(beside_own("/tmp/kafka-logs:anonymous").0, format!("serve {OWN}"));
    for variable in ["KAFKA_CFG_LOG_DIRS", "KAFKA_METADATA_LOG_DIR"] {
        let (_, warnings) = run(&[], &[(variable, "/tmp/kraft-combined-logs")]);
        assert!(warnings.contains("/tmp/kraft-combined-logs is not in a volume"), "{warnings}");
    }
    assert_eq!(run(&["/mnt/disk 1"], &[("KAFKA_LOG_DIRS", "/mnt/disk 1/a")]).1, "");
    assert!(run(&["/tmp:tmpfs"], &[("KAFKA_LOG_DIRS", "/tmp/a")]).1.contains("/tmp/a is in a tmpfs"));
    std::fs::write(within(root.path(), "/tmp/kafka-logs/meta.properties"), "").unwrap();
    assert_eq!(run(&["/bitnami", "/tmp/kafka-logs"], &[]).0, "/tmp/kafka-logs", "not the empty volume");
    std::fs::write(within(root.path(), "/var/lib/kafka/data/meta.properties"), "").unwrap();
    let (data, warnings) = run(&["/bitnami/kafka"], &[]);
    assert_eq!(data, OWN, "existing data wins");
    assert!(warnings.contains("the volume at /bitnami/kafka DOES NOT GET THE DATA"), "{warnings}");
    assert!(run(&["/tmp/kafka-logs"], &[]).1.contains("/tmp/kafka-logs has a broker's data"));
}

#[test]
fn a_container_warns_about_the_directory_that_the_broker_will_use() {
    let root = image_of(&["production"]);
    for (file, text) in [
        ("/etc/own.properties", "log.dirs=/tmp/a,\nlog.dir=/var/lib/kafka/data"),
        ("/etc/own.properties", "log.dirs=${env:DATA}"),
        ("/etc/own.toml", "node.data_dir = '/tmp/a'"),
    ] {
        std::fs::write(within(root.path(), file), within(root.path(), text)).unwrap();
        let start = ["/opt/kafka/bin/kafka-server-start.sh", file];
        let (_, warnings) = run_with_mounts(root.path(), &start, &["/var/lib/kafka/data"], &[("DATA", "/tmp/a")]);
        assert!(warnings.contains("/tmp/a is not in a volume"), "{text}: {warnings}");
    }
}

#[test]
fn a_container_does_not_print_a_password_that_was_given_as_a_file_name() {
    let root = image_of(&["production"]);
    let variables = [("KAFKA_SSL_KEY_CREDENTIALS", "sesame")];
    let (_, errors) = run_with_mounts(root.path(), &["/etc/kafka/docker/run"], &[], &variables);
    assert!(errors.contains("KAFKA_SSL_KEY_CREDENTIALS must name") && !errors.contains("sesame"), "{errors}");
}

#[test]
fn a_container_keeps_its_data_directory_when_a_configuration_file_is_added_or_removed() {
    let with_file = ["/opt/kafka/bin/kafka-server-start.sh", "/etc/own.properties"];
    for (words, data) in
        [(&with_file[..], "/var/lib/kafka/data"), (&["/etc/kafka/docker/run"], "/var/lib/kafka/data/klamm-data")]
    {
        let root = image_of(&["production"]);
        std::fs::create_dir_all(within(root.path(), data)).unwrap();
        std::fs::write(within(root.path(), &format!("{data}/meta.properties")), "").unwrap();
        let (output, _) = run_with_mounts(root.path(), words, &["/var/lib/kafka/data"], &[]);
        assert!(output.ends_with(data), "{output}");
    }
}

#[test]
fn kafkas_scripts_format_and_start_a_container_with_the_same_settings() {
    let root = image_of(&["production"]);
    let run = |words: &[&str]| run_with_mounts(root.path(), words, &["/bitnami/kafka"], &[]).0;
    let (storage, start) = ("/opt/kafka/bin/kafka-storage.sh", "/opt/kafka/bin/kafka-server-start.sh");
    assert_eq!(run(&[storage, "random-uuid"]).len(), 22);
    let generated = "/opt/kafka/config/server.properties";
    assert_eq!(run(&[storage, "format", "-c", generated, "-s"]), "format -s /bitnami/kafka/data");
    assert_eq!(run(&[start, generated, "--override", "node.id=2"]), "serve --override node.id=2 /bitnami/kafka/data");
    std::fs::write(within(root.path(), "/etc/own.properties"), "log.dirs = elsewhere\n").unwrap();
    assert_eq!(run(&[storage, "format", "--config=/etc/own.properties"]), "format --config /etc/own.properties");
    for text in ["log.dirs = a\n", "\u{feff}log.dirs=a\r\n", "log.dirs\ta", "x=1\rlog.dirs=a\r", "#\\\nlog.\\\n dirs=a"]
    {
        std::fs::write(within(root.path(), "/etc/own.properties"), text).unwrap();
        assert_eq!(run(&[start, "/etc/own.properties"]), "serve --config /etc/own.properties", "{text:?}");
    }
    for text in ["node.data_dir = 'a'", "node = { data_dir = 'a' }", "kafka.'log.dirs' = 'a'"] {
        std::fs::write(within(root.path(), "/etc/own.toml"), text).unwrap();
        assert_eq!(run(&[start, "/etc/own.toml"]), "serve --config /etc/own.toml", "{text}");
    }
    std::fs::write(within(root.path(), "/etc/own.toml"), "[kafka.log]\ndirs = 'a'").unwrap();
    assert_eq!(run_with_mounts(root.path(), &[start, "/etc/own.toml"], &[], &[]).0, "serve --config /etc/own.toml");
}

#[test]
fn health_checks_and_set_up_scripts_find_their_tools() {
    let root = image_of(&["production"]);
    let mut broker = Broker::start_ours(&[]);
    let address = broker.address().to_owned();
    let shell = Shell::new("");
    let line = |text: &str| within(root.path(), text).replace("@", &format!("--bootstrap-server={address}"));
    let run = |text: &str| shell.output(&line(text));
    let create =
        "/usr/bin/kafka-topics @ --create --topic a --partitions 2 --replication-factor 1 --config retention.ms=5";
    assert_eq!(run("/usr/bin/kafka-topics @ --list"), "");
    assert_eq!(run(create), "Created topic a.\n");
    assert_eq!(run(&format!("{create} --if-not-exists")), "");
    shell.fails(&line(create), 1, "already exists");
    assert_eq!(run("/opt/bitnami/kafka/bin/kafka-topics.sh --list @"), "a\n");
    let described = run("/opt/kafka/bin/kafka-topics.sh @ --describe --topic a");
    for part in ["PartitionCount: 2\tReplicationFactor: 1", "retention.ms=5", "Partition: 1\tLeader: 1\tReplicas: 1"] {
        assert!(described.contains(part), "{described}");
    }
    shell.fails(&line("/usr/bin/kafka-topics @ --describe --topic b"), 1, "does not exist");
    shell.fails(&line("/usr/bin/kafka-topics @ --delete --topic a"), 2, "Use: klamm topic delete");
    assert_eq!(run("/opt/kafka/bin/kafka-broker-api-versions.sh @"), format!("{address} (id: 1 rack: null)\n"));
    run(&format!("/usr/bin/cub kafka-ready -b {address} 1 30"));
    shell.fails(&line(&format!("/usr/bin/cub kafka-ready 2 0 -b {address}")), 1, "found 1 of 2 brokers");
    shell.fails(&line("/usr/bin/nc -l 1"), 2, "klamm health");
    let probe = format!("/usr/bin/nc -zv -w 20 {}", address.replace(':', " "));
    run(&probe);
    broker.kill();
    shell.fails(&line(&probe), 1, "refused");
}

#[test]
fn old_addresses_and_an_open_console_become_settings() {
    let root = image();
    let script =
        "#!/bin/sh\necho $KAFKA_LISTENERS $KAFKA_ADVERTISED_LISTENERS $KLAMM_ADMIN_LISTEN $KAFKA_ADVERTISED_PORT";
    write_script(root.path().join("klamm").to_str().unwrap(), script);
    let mut run = command(root.path(), &["/etc/kafka/docker/run"]);
    run.env("PATH", format!("{}:{}", root.path().display(), std::env::var("PATH").unwrap()))
        .env_remove("KLAMM_ADMIN_LISTEN");
    run.envs([
        ("KAFKA_ADVERTISED_HOST_NAME", "kafka"),
        ("KAFKA_ADVERTISED_PORT", "19092"),
        ("KLAMM_ADMIN_OPEN", "true"),
    ]);
    assert_eq!(
        String::from_utf8(run.output().unwrap().stdout).unwrap(),
        "PLAINTEXT://0.0.0.0:9092 PLAINTEXT://kafka:19092 :9644\n"
    );
}

#[test]
fn an_ordinary_compose_file_gets_its_topics_and_no_warning() {
    let with_zookeeper = "BROKER_ID=1 ZOOKEEPER_CONNECT=zookeeper:2181 ADVERTISED_HOST_NAME=127.0.0.1 PORT=0 \
        CONFLUENT_SUPPORT_METRICS_ENABLE=false NUM_IO_THREADS=2 OFFSETS_TOPIC_REPLICATION_FACTOR=1";
    let with_kraft = "NODE_ID=1 PROCESS_ROLES=broker,controller LISTENERS=PLAINTEXT://0.0.0.0:0,CONTROLLER://0.0.0.0:0 \
        ADVERTISED_LISTENERS=PLAINTEXT://127.0.0.1:0 CONTROLLER_LISTENER_NAMES=CONTROLLER ENABLE_KRAFT=yes \
        CONTROLLER_QUORUM_VOTERS=1@localhost:9093 INTER_BROKER_LISTENER_NAME=PLAINTEXT";
    for variables in [with_zookeeper, with_kraft] {
        let root = image_of(&["production"]);
        let mut run = command(root.path(), &["/etc/kafka/docker/run"]);
        let variables = variables.split(' ').filter_map(|pair| pair.split_once('='));
        run.envs(variables.map(|(name, value)| (format!("KAFKA_{name}"), value)));
        run.env("KAFKA_CREATE_TOPICS", "orders:3:1:compact").env("KLAMM_ADMIN_LISTEN", "");
        let (broker, _) = Broker::start_by(root, run);
        let shell = Shell::new(broker.address());
        assert!(shell.output("klamm topic describe orders").contains("compact"));
        // The limit of descriptors depends on the machine.
        assert!(
            broker.log().lines().all(|line| !line.contains("WARN") || line.contains("descriptor")),
            "{}",
            broker.log()
        );
    }
    let root = image_of(&["production"]);
    for variables in [&[][..], &[("KAFKA_LOG_DIRS", "/tmp/kraft-combined-logs")]] {
        let (_, remarks) =
            run_with_mounts(root.path(), &["/etc/kafka/docker/run"], &["/var/lib/kafka/data:anonymous"], variables);
        assert!(!remarks.contains("WARNING"), "{remarks}");
    }
}
