//! An archive of the classes that Apache Kafka loads at its start. It saves each virtual machine about a second of CPU time.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use super::java::java;
use super::kept;
use crate::support::cluster::reserve_port;
use crate::support::process::run;
use crate::support::wait_until_within;

const TIMEOUT: Duration = Duration::from_secs(300);
const ARCHIVE: &str = "classes.jsa";

/// Returns the archive for the jars in this folder, and makes it if necessary.
pub fn of(version: &str, jars: &Path) -> PathBuf {
    let class_path = format!("{}/*", jars.display());
    // An archive is valid for one build of Java with the same options, and for jars with the same paths and times.
    let build = run(Command::new("java").arg("-fullversion"), b"", TIMEOUT).errors;
    let downloaded = jars.metadata().and_then(|found| found.modified()).expect("the jars exist");
    let recipe = format!("{build}{:?}\n{downloaded:?}", java(&class_path));
    kept::folder("java", &format!("classes-{version}"), &recipe, |folder| {
        fs::write(folder.join("all.list"), loaded_classes(&class_path, folder)).expect("the list can be written");
        let mut dump = java(&class_path);
        dump.args(["-Xshare:dump", "-XX:SharedClassListFile=all.list", &format!("-XX:SharedArchiveFile={ARCHIVE}")]);
        run(dump.current_dir(folder), b"", TIMEOUT).expect_success("java -Xshare:dump");
    })
    .join(ARCHIVE)
}

/// Formats and starts a node in this folder. Returns the names of the classes that both steps loaded, one in each line.
fn loaded_classes(class_path: &str, folder: &Path) -> String {
    let [broker, controller] = [(); 2].map(|()| format!("127.0.0.1:{}", reserve_port()));
    let settings = format!(
        "node.id=1\nprocess.roles=broker,controller\ncontroller.quorum.voters=1@{controller}\nlog.dirs=data\n\
         listeners=PLAINTEXT://{broker},CONTROLLER://{controller}\ncontroller.listener.names=CONTROLLER\n"
    );
    fs::write(folder.join("server.properties"), settings).expect("the settings can be written");
    let listing = |main_class: &str| {
        let mut command = java(class_path);
        command.arg(format!("-XX:DumpLoadedClassList={main_class}.list")).arg(main_class).current_dir(folder);
        command
    };
    let [tool, server] = ["kafka.tools.StorageTool", "kafka.Kafka"];
    let format = ["format", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAAQ", "--config", "server.properties"];
    run(listing(tool).args(format), b"", TIMEOUT).expect_success("kafka-storage format");
    let started = listing(server).arg("server.properties").stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let mut node = started.expect("java can be started");
    // If the node fails, the archive only has fewer classes.
    wait_until_within(TIMEOUT, "Apache Kafka listens", || {
        TcpStream::connect(&broker).is_ok() || node.try_wait().is_ok_and(|ended| ended.is_some())
    });
    let _ = node.kill();
    node.wait().expect("the process can be awaited");
    let read = |main_class| fs::read_to_string(folder.join(format!("{main_class}.list"))).expect("java wrote a list");
    let lists = [tool, server].map(read).concat();
    // The kill may have cut the last line. Java numbers the classes, in each list from 0.
    let lines = lists.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    lines.flat_map(|line| [line.split_once(" id: ").map_or(line, |(name, _)| name), "\n"]).collect()
}
