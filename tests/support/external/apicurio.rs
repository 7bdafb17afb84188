//! A real schema registry: Apicurio Registry from Maven Central.

use std::fs::{self, File};
use std::process::{Child, Command};
use std::time::Duration;

use tempfile::TempDir;

use super::{kept, require_toolchain};
use crate::support::process::run;

const APICURIO: &str = "2.3.1.Final";
const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);

/// An Apicurio Registry with its schemas in memory.
pub struct Apicurio {
    process: Child,
    url: String,
    _directory: TempDir,
}

impl Apicurio {
    pub fn start() -> Apicurio {
        require_toolchain("javac");
        require_toolchain("mvn");
        let name = format!("apicurio-registry-app-{APICURIO}");
        let installed = kept::folder("java", "apicurio", APICURIO, |folder| {
            let mut command = Command::new("mvn");
            command.args(["-q", "-B", "dependency:copy"]).current_dir(folder);
            command.arg(format!("-Dartifact=io.apicurio:apicurio-registry-app:{APICURIO}:tar.gz:all"));
            command.arg(format!("-DoutputDirectory={}", folder.display()));
            run(&mut command, b"", INSTALL_TIMEOUT).expect_success("mvn dependency:copy");
            let archive = folder.join(format!("{name}-all.tar.gz"));
            run(Command::new("tar").arg("xzf").arg(&archive).current_dir(folder), b"", INSTALL_TIMEOUT)
                .expect_success("tar");
            fs::remove_file(archive).unwrap();
        });
        let directory = TempDir::new().unwrap();
        let log = directory.path().join("log");
        let output = File::create(&log).unwrap();
        let mut command = Command::new("java");
        command.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        command.args(["-Dquarkus.http.host=127.0.0.1", "-Dquarkus.http.port=0", "-jar"]);
        command.arg(installed.join(format!("{name}-runner.jar"))).current_dir(directory.path());
        let process = command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
        let mut registry = Apicurio { process, url: String::new(), _directory: directory };
        crate::support::wait_until_within(Duration::from_secs(120), "Apicurio listens", || {
            let text = fs::read_to_string(&log).unwrap_or_default();
            assert!(registry.process.try_wait().unwrap().is_none(), "Apicurio has ended:\n{text}");
            let address = text.split_once("Listening on: ").and_then(|(_, rest)| rest.split_once('\n'));
            address.map(|(address, _)| registry.url = format!("{}/apis/ccompat/v6", address.trim())).is_some()
        });
        registry
    }

    /// The URL of Confluent's API.
    pub fn url(&self) -> &str {
        &self.url
    }
}

impl Drop for Apicurio {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
