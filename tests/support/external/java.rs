//! Runs Apache Kafka's tools, which Maven downloads according to `tests/interop/clients/pom.xml`.
//!
//! A [`Session`] runs many tools in one virtual machine. A tool that needs standard input gets its own virtual machine.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc;
use std::time::Duration;

use super::{class_archive, kept, require_toolchain};
use crate::support::broker::Broker;
use crate::support::process::{Finished, run};

const GATHER_TIMEOUT: Duration = Duration::from_secs(900);
const TOOL_TIMEOUT: Duration = Duration::from_secs(60);
const SESSION: &str = "ToolSession";
/// The release in `pom.xml`. It is the one before Klamm's, so that the tests also cover older tools and clients.
const VERSION: &str = "4.3.0";

/// Apache Kafka's programs, ready to run.
pub struct Tools {
    archives: PathBuf,
    class_archive: PathBuf,
    version: String,
}

impl Tools {
    /// Downloads the tools.
    pub fn gather() -> Tools {
        Tools::gather_version(VERSION)
    }

    /// Downloads the tools of another release.
    pub fn gather_version(version: &str) -> Tools {
        let project = kept::client_files().join("pom.xml");
        let recipe = std::fs::read_to_string(&project).expect("the project file is in the repository");
        assert!(recipe.contains(&format!("<kafka.version>{VERSION}<")), "the project file names release {VERSION}");
        let name = if version == VERSION { "client-tools".to_owned() } else { format!("apache-kafka-{version}") };
        let archives = download(&project, version, &name);
        Tools { class_archive: class_archive::of(version, &archives), archives, version: version.to_owned() }
    }

    pub fn version(&self) -> &str {
        &self.version
    }

    /// The class path with all archives.
    pub fn class_path(&self) -> String {
        format!("{}/*", self.archives.display())
    }

    /// Runs a tool, given by its main class, with `input` on standard input.
    pub fn run(&self, main_class: &str, arguments: &[&str], input: &str) -> Finished {
        run(self.command(main_class).args(arguments), input.as_bytes(), TOOL_TIMEOUT)
    }

    /// Runs a Java source file. The compiler needs modules that the archive of classes lacks, and Java would report that on standard output.
    pub fn run_source(&self, source: &Path, arguments: &[&str]) -> Finished {
        run(java(&self.class_path()).arg(source).args(arguments), b"", TOOL_TIMEOUT)
    }

    /// The command that runs this main class.
    pub fn command(&self, main_class: &str) -> Command {
        self.command_with(&self.class_path(), main_class)
    }

    /// The class path must begin with that of the tools, or Java ignores the archive of their classes.
    fn command_with(&self, class_path: &str, main_class: &str) -> Command {
        let mut command = java(class_path);
        // Measurements set this variable to run Apache Kafka as its own scripts do, and those have no archive.
        if std::env::var_os("_JAVA_OPTIONS").is_none() {
            command.arg(format!("-XX:SharedArchiveFile={}", self.class_archive.display()));
        }
        command.arg(main_class);
        command
    }

    /// Starts a virtual machine that runs tools against this broker, one at a time.
    pub fn session<'a>(&self, broker: &'a Broker) -> Session<'a> {
        let mut session = self.machine();
        session.broker = Some(broker);
        session
    }

    /// Compiles a program of `tests/interop/clients` and returns the command that runs it.
    pub fn program(&self, name: &str) -> Command {
        let source = kept::client_files().join(format!("{name}.java"));
        let recipe = std::fs::read_to_string(&source).expect("the program is in the repository");
        let archives = self.class_path();
        let classes = kept::folder("java", name, &recipe, |folder| {
            let mut command = Command::new("javac");
            command.args(["--release", "25", "-cp", &archives, "-d"]).arg(folder).arg(&source);
            run(&mut command, b"", TOOL_TIMEOUT).expect_success("javac");
        });
        self.command_with(&format!("{archives}:{}", classes.display()), name)
    }

    /// Starts a virtual machine that runs tools without a broker, one at a time.
    pub fn machine<'a>(&self) -> Session<'a> {
        let mut command = self.program(SESSION);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit());
        let mut machine = command.spawn().expect("java can be started");
        let requests = machine.stdin.take().expect("standard input is piped");
        let mut output = BufReader::new(machine.stdout.take().expect("standard output is piped"));
        let (sender, answers) = mpsc::channel();
        std::thread::spawn(move || {
            while let Some(finished) = read_answer(&mut output) {
                let _ = sender.send(finished);
            }
        });
        Session { broker: None, machine, pipes: Mutex::new((requests, answers)) }
    }
}

/// Runs Apache Kafka's tools in one virtual machine, against a broker or on files.
pub struct Session<'a> {
    broker: Option<&'a Broker>,
    machine: Child,
    pipes: Mutex<(ChildStdin, mpsc::Receiver<Finished>)>,
}

impl Session<'_> {
    /// Runs a tool with `--bootstrap-server` and these arguments.
    pub fn run(&self, main_class: &str, arguments: &[&str]) -> Finished {
        let address = self.broker.expect("the session has a broker").address();
        self.run_as_given(main_class, &[&["--bootstrap-server", address], arguments].concat())
    }

    /// Runs a tool with exactly these arguments.
    pub fn run_as_given(&self, main_class: &str, arguments: &[&str]) -> Finished {
        assert!(
            !arguments.iter().any(|argument| argument.contains(['\t', '\n'])),
            "arguments contain a separator: {arguments:?}"
        );
        let line = [&[main_class], arguments].concat().join("\t");
        let mut pipes = self.pipes.lock().expect("no thread panics while it holds the lock");
        writeln!(pipes.0, "{line}").expect("the machine reads");
        pipes.1.recv_timeout(TOOL_TIMEOUT).unwrap_or_else(|e| panic!("{line}: no answer ({e})"))
    }

    /// Runs a tool that must succeed, and returns its output.
    pub fn output(&self, main_class: &str, arguments: &[&str]) -> String {
        self.run(main_class, arguments).expect_success(&format!("{main_class} {arguments:?}"))
    }

    /// Runs a tool that must fail, and returns all that it wrote.
    pub fn expect_failure(&self, main_class: &str, arguments: &[&str]) -> String {
        let failed = self.run(main_class, arguments);
        let written = failed.output + &failed.errors;
        assert!(!failed.succeeded, "{main_class} {arguments:?} succeeded:\n{written}");
        written
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        let _ = self.machine.kill();
        let _ = self.machine.wait();
    }
}

/// Returns `target/java/<name>`, with the jars of this Maven project for this release of Apache Kafka.
pub(super) fn download(project: &Path, version: &str, name: &str) -> PathBuf {
    require_toolchain("javac");
    require_toolchain("mvn");
    let recipe = std::fs::read_to_string(project).expect("the project file is in the repository");
    kept::folder("java", name, &recipe, |folder| {
        let mut command = Command::new("mvn");
        command.args(["-q", "-B", "-f"]).arg(project).args(["dependency:copy-dependencies", "-DincludeScope=runtime"]);
        command.arg(format!("-Dkafka.version={version}"));
        command.arg(format!("-DoutputDirectory={}", folder.display()));
        run(&mut command, b"", GATHER_TIMEOUT).expect_success("mvn dependency:copy-dependencies");
    })
}

fn read_answer(from: &mut impl BufRead) -> Option<Finished> {
    let mut head = String::new();
    from.read_line(&mut head).ok().filter(|read| *read > 0)?;
    let numbers: Vec<usize> = head.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    let [status, output, errors] = numbers[..] else { panic!("unexpected line from {SESSION}: {head:?}") };
    let mut text = |bytes: usize| {
        let mut read = vec![0; bytes];
        from.read_exact(&mut read).ok()?;
        Some(String::from_utf8_lossy(&read).into_owned())
    };
    let (output, errors) = (text(output)?, text(errors)?);
    Some(Finished { succeeded: status == 0, code: i32::try_from(status).ok(), output, errors })
}

/// Options for a small virtual machine that starts quickly: these programs run for seconds.
pub fn java(class_path: &str) -> Command {
    let mut command = Command::new("java");
    command.args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
    // Kafka's codecs and RocksDB need both. Otherwise Java warns on standard error, which tests compare.
    command.args(["--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"]);
    command.args(["-cp", class_path]);
    command
}
