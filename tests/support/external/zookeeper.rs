//! Runs the ZooKeeper of a release of Apache Kafka before 4.0. `ApacheKafka::join_zookeeper` starts its brokers.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::java::{download, java};
use super::{kept, turn};
use crate::support::cluster::{Process, open_log, reserve_port};
use crate::support::files::memory_directory;

/// Dropping the value kills the process and deletes its data.
pub struct ZooKeeper {
    release: String,
    jars: PathBuf,
    port: u16,
    process: Process,
    directory: TempDir,
}

impl ZooKeeper {
    /// Does not wait for the server: brokers retry until it responds.
    pub fn start(release: &str) -> ZooKeeper {
        turn::take();
        let project = kept::client_files().join("pom-zookeeper.xml");
        let jars = download(&project, release, &format!("kafka-with-zookeeper-{release}"));
        let directory = memory_directory::make();
        let port = reserve_port();
        let file = directory.path().join("zookeeper.properties");
        let settings = format!(
            "dataDir={}\nclientPortAddress=127.0.0.1\nclientPort={port}\ntickTime=500\nadmin.enableServer=false\n",
            directory.path().display()
        );
        fs::write(&file, settings).expect("the settings can be written");
        let mut server = command(&jars, "org.apache.zookeeper.server.ZooKeeperServerMain");
        let process = Process::start(server.arg(file).stdout(Stdio::null()), open_log(&directory.path().join("log")));
        ZooKeeper { release: release.to_owned(), jars, port, process, directory }
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The release of Apache Kafka.
    pub fn release(&self) -> &str {
        &self.release
    }

    /// The command that runs a main class of that release.
    pub fn command(&self, main_class: &str) -> Command {
        command(&self.jars, main_class)
    }
}

impl Drop for ZooKeeper {
    fn drop(&mut self) {
        let _ = self.process.end(|| {});
        if std::thread::panicking() {
            let log = fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
            println!("--- output of ZooKeeper\n{log}---");
        }
    }
}

fn command(jars: &Path, main_class: &str) -> Command {
    let mut command = java(&format!("{}/*", jars.display()));
    command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", main_class]);
    command
}
