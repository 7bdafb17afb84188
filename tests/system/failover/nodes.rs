//! A node of `support::cluster` on a simulated host: the faults of its disk and its clock, and Apache Kafka in place of Klamm.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use crate::external::apache_kafka::CLUSTER_ID;
use crate::external::java::Tools;
use crate::external::require;
use crate::failover::disk::Disk;
use crate::failover::network::{Network, address, place};
use crate::slow_disk::SlowDisk;
use crate::support::broker::program;
use crate::support::cluster::{self as builder, Process, Role, open_log};
use crate::support::process::{Finished, run};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Klamm,
    Kafka,
}

pub struct Node {
    pub id: u8,
    /// The same as the ID, unless the node was moved.
    pub host: u8,
    pub role: Role,
    pub program: Program,
    /// The settings and the files for the next start.
    pub built: builder::Node<PathBuf>,
    directory: PathBuf,
    command: Command,
    process: Option<Process>,
    disk: Option<Disk>,
}

/// Runs a command of `klamm` at a broker.
pub fn klamm(broker: u8, arguments: &[&str]) -> Finished {
    let server = format!("{}:9092", address(broker));
    run(program().args(arguments).args(["-b", &server]), b"", Duration::from_secs(180))
}

/// Builds a node on this host, and writes its `server.properties`.
fn build(id: u8, role: Role, host: u8, directory: &Path, settings: &str) -> builder::Node<PathBuf> {
    builder::Node::at(id.into(), role, &place(host), directory.to_owned(), "disk/data")
        .set(settings.lines())
        .with_file()
}

impl Node {
    /// Prepares a node with these lines of `server.properties`, in a new folder below `parent`.
    pub fn new(host: u8, role: Role, parent: &Path, settings: &str) -> Node {
        let directory = parent.join(host.to_string());
        fs::create_dir_all(directory.join("disk")).expect("a folder can be made");
        Node {
            id: host,
            host,
            role,
            program: Program::Klamm,
            built: build(host, role, host, &directory, settings),
            directory,
            command: program(),
            process: None,
            disk: None,
        }
    }

    /// Writes the settings for the next start. They take precedence over those that follow from the role.
    pub fn configure(&mut self, settings: &str) {
        self.built = build(self.id, self.role, self.host, &self.directory, settings);
    }

    /// Selects this release of Apache Kafka for the next start, or else Klamm.
    pub fn set_program(&mut self, network: &Network, kafka: Option<&Tools>) {
        self.program = kafka.map_or(Program::Klamm, |_| Program::Kafka);
        self.command = match kafka {
            Some(tools) => network.on(self.host, tools.command("kafka.Kafka").arg(self.built.file())),
            None => self.built.command_under(network.wrapper(self.host)),
        };
    }

    /// Gives the node a disk of its own.
    pub fn add_disk(&mut self) {
        self.disk = Some(Disk::create(&self.directory.join("disk")));
    }

    /// Gives the node a disk of its own, and Klamm a clock.
    pub fn add_machine(&mut self) {
        require("strace", "strace");
        self.add_disk();
        if self.program == Program::Klamm {
            self.add_clock();
        }
    }

    /// Lets [`set_clock`](Node::set_clock) work from the next start on.
    pub fn add_clock(&mut self) {
        let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        assert!(
            Path::new(&library).exists(),
            "this test needs {library}; on Debian or Ubuntu, run: sudo apt-get install faketime"
        );
        self.set_clock(0);
        self.command.env("LD_PRELOAD", library).env("FAKETIME_TIMESTAMP_FILE", self.directory.join("clock"));
        let options =
            ["FAKETIME_CACHE_DURATION", "FAKETIME_DONT_FAKE_MONOTONIC", "FAKETIME_DISABLE_SHM", "NO_FAKE_STAT"];
        self.command.envs(options.map(|name| (name, "1")));
    }

    /// Lets the node look for damage all the time.
    pub fn check_often(&mut self) {
        self.command.env("KLAMM_STORAGE_CHECK_INTERVAL", "2s").env("KLAMM_STORAGE_CHECK_RATE", "1GiB");
    }

    /// Lets Klamm found the cluster for which Apache Kafka's nodes are formatted.
    pub fn set_cluster_id(&mut self) {
        if self.role != Role::Broker {
            self.command.env("CLUSTER_ID", CLUSTER_ID);
        }
    }

    pub fn format(&self, tools: &Tools, options: &[&str]) {
        let mut command = tools.command("kafka.tools.StorageTool");
        command.args(["format", "--cluster-id", CLUSTER_ID, "--config"]).arg(self.built.file()).args(options);
        run(&mut command, b"", Duration::from_secs(60)).expect_success("kafka-storage format");
    }

    pub fn start(&mut self) {
        assert!(self.process.is_none(), "node {} is already running", self.host);
        self.annotate_log("start");
        let log = self.open_log();
        self.command.stdout(log.try_clone().expect("a file can be shared"));
        self.process = Some(Process::start(&mut self.command, log));
    }

    /// Whether there is a process. It may have failed.
    /// The log since the last start.
    pub fn log_of_process(&self) -> String {
        self.log().rsplit("== start\n").next().unwrap_or_default().into()
    }

    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    fn open_log(&self) -> File {
        open_log(&self.directory.join("log"))
    }

    /// The output of all processes of this node.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.directory.join("log")).expect("the node was started")).into_owned()
    }

    pub fn annotate_log(&self, line: &str) {
        self.open_log().write_all(format!("== {line}\n").as_bytes()).expect("the log can be written");
    }

    pub fn signal(&self, signal: Signal) {
        self.process.as_ref().expect("the node is running").signal(signal);
    }

    pub fn process_id(&self) -> u32 {
        self.process.as_ref().expect("the node is running").id()
    }

    /// Kills the process (SIGKILL).
    pub fn kill(&mut self) {
        self.process.take().expect("the node is running").kill();
    }

    pub fn kill_and_restart(&mut self) {
        self.kill();
        self.start();
    }

    /// Interrupts a start.
    pub fn start_and_kill(&mut self, after: Duration) {
        self.start();
        std::thread::sleep(after);
        self.kill();
    }

    /// Stops the process cleanly (SIGTERM).
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        self.wait();
    }

    /// Waits until the process has exited.
    pub fn wait(&mut self) {
        self.process.take().expect("the node is running").wait();
    }

    pub fn disk(&self) -> &Disk {
        self.disk.as_ref().expect("the node has a machine")
    }

    /// Ends the process, and drops everything that it has not synced.
    pub fn cut_power(&mut self) {
        self.kill();
        self.reset_machine();
    }

    /// Drops everything that the ended process has not synced.
    pub fn reset_machine(&self) {
        self.disk().fail();
        self.disk().remount();
        // The file names this boot of the real machine.
        let _ = fs::remove_file(self.data().join("klamm.boot"));
    }

    /// Ends the process, and deletes all its data.
    pub fn lose_disk(&mut self) {
        self.kill();
        fs::remove_dir_all(self.data()).expect("the data can be deleted");
    }

    /// Ends the process if there is one, and gives the node an empty disk.
    pub fn replace_disk(&mut self) {
        self.end_in_any_state();
        self.disk().replace();
    }

    fn end_in_any_state(&mut self) {
        let thaw = || self.disk.iter().for_each(Disk::thaw);
        match self.process.take() {
            Some(mut process) => {
                let _ = process.end(thaw);
            }
            None => thaw(),
        }
    }

    /// Sets the wall clock so many seconds ahead of the real one.
    pub fn set_clock(&self, seconds: i64) {
        let (new, file) = (self.directory.join("clock.new"), self.directory.join("clock"));
        fs::write(&new, format!("{seconds:+}\n")).and_then(|()| fs::rename(new, file)).expect("the clock can be set");
    }

    /// Makes the disk slow for this time: each write and each sync takes `delay` longer.
    pub fn write_slowly(&self, time: Duration, delay: Duration) {
        // Apache Kafka uses the same system call for files and connections.
        let calls =
            if self.program == Program::Kafka { "write,pwrite64,fsync" } else { "pwrite64,pwritev,fsync,fdatasync" };
        let _slow = SlowDisk::begin(self.process_id(), calls, delay);
        std::thread::sleep(time);
    }

    /// Whether the process has exited unexpectedly.
    pub fn has_failed(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| process.exit_status().is_some())
    }

    pub fn data(&self) -> PathBuf {
        self.built.data()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.end_in_any_state();
    }
}
