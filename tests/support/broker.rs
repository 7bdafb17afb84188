//! A broker for one test: the binary under test on a free port, or the broker at `KLAMM_TEST_BOOTSTRAP`.
//!
//! * A process started here has its own data directory. Dropping the value kills the process and deletes the directory.
//! * Its console listens on a free port, never on the default one, unless the command sets `KLAMM_ADMIN_LISTEN` or `--admin-listen`.
//! * If the test fails, the process's log is printed.
//! * An external broker (`KLAMM_TEST_BOOTSTRAP`) ignores the settings that tests pass here.
//! * With `KLAMM_TEST_NODES=3`, a broker that is started with settings is the first of [three nodes](three_nodes).

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tempfile::TempDir;

use super::cluster::routing::{ADDRESSED_NODE, Addresses};
use super::cluster::three_nodes::{self, Peers};
use super::cluster::{Process, open_log};
use super::raw::Client;
use super::requests::{delete_topics, name_prefix};

/// The time a broker has to print its ready line.
const START_TIMEOUT: Duration = Duration::from_secs(20);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// The data directory, beside the log.
pub const DATA: &str = "data";
/// The settings of [`Broker::start`].
pub const DEFAULT_SETTINGS: &[&str] = &["num.partitions=4", "group.initial.rebalance.delay.ms=0"];
/// The address of a console, unless a test chooses another.
pub const LOCAL_CONSOLE: &str = "127.0.0.1:0";
const CONSOLE_VARIABLE: &str = "KLAMM_ADMIN_LISTEN";
const LOG_BYTES_PRINTED: usize = 64 << 10;

/// A running broker.
pub struct Broker {
    address: String,
    /// The ready line.
    ready: String,
    ours: Option<Ours>,
}

/// A process that the test started.
struct Ours {
    process: Process,
    directory: TempDir,
    /// The command of the first start.
    command: Command,
    /// The other nodes, if the process is the first of three.
    peers: Option<Box<Peers>>,
}

impl Broker {
    /// Starts a broker whose automatically created topics have four partitions, and whose groups start without a rebalance delay.
    pub fn start() -> Broker {
        if let Some(shared) = Addresses::shared() {
            return Broker { address: shared.broker(ADDRESSED_NODE).to_owned(), ready: String::new(), ours: None };
        }
        Broker::start_with(DEFAULT_SETTINGS)
    }

    /// Starts a broker with these settings of server.properties, each as `name=value`.
    pub fn start_with(overrides: &[&str]) -> Broker {
        if let Ok(address) = std::env::var("KLAMM_TEST_BOOTSTRAP") {
            return Broker { address, ready: String::new(), ours: None };
        }
        Broker::start_ours(overrides)
    }

    /// Starts a process with its data and log in this directory, which may contain the data of an earlier one.
    pub fn start_in(directory: TempDir, overrides: &[&str]) -> Broker {
        let command = command(&directory.path().join(DATA), overrides);
        Broker::start_by(directory, command).0
    }

    /// Runs this command, with its log in this directory. Returns the broker and its ready line.
    pub fn start_by(directory: TempDir, mut command: Command) -> (Broker, String) {
        let (process, address, ready) = launch(&directory, &mut command);
        let broker =
            Broker { address, ready: ready.clone(), ours: Some(Ours { process, directory, command, peers: None }) };
        (broker, ready)
    }

    /// Like [`Broker::start_in`], but returns the directory and the log if the process does not start.
    pub fn try_start_in(directory: TempDir, overrides: &[&str]) -> Result<Broker, (TempDir, String)> {
        let command = command(&directory.path().join(DATA), overrides);
        Broker::try_start_by(directory, command)
    }

    /// Like [`Broker::start_by`], but returns the directory and the log if the process does not start.
    pub fn try_start_by(directory: TempDir, mut command: Command) -> Result<Broker, (TempDir, String)> {
        match try_launch(&directory, &mut command) {
            Ok((process, address, ready)) => {
                Ok(Broker { address, ready, ours: Some(Ours { process, directory, command, peers: None }) })
            }
            Err(_) => {
                let log = std::fs::read_to_string(log_path(&directory)).unwrap_or_default();
                Err((directory, log))
            }
        }
    }

    /// Like [`Broker::start_by`], but does not wait for the ready line. The broker has no address.
    pub fn spawn(directory: TempDir, mut command: Command) -> Broker {
        let process = spawn(&directory, command.stdout(Stdio::null()));
        Broker {
            address: String::new(),
            ready: String::new(),
            ours: Some(Ours { process, directory, command, peers: None }),
        }
    }

    /// Like [`Broker::start_with`], but ignores `KLAMM_TEST_BOOTSTRAP`.
    pub fn start_ours(overrides: &[&str]) -> Broker {
        let directory = tempfile::tempdir().expect("a temporary directory can be made");
        if three_nodes::replaces_broker() {
            return three_nodes::start(directory, overrides);
        }
        Broker::start_in(directory, overrides)
    }

    /// Makes this process the first of three nodes.
    pub(super) fn with_peers(mut self, peers: Peers) -> Broker {
        self.ours_mut().peers = Some(Box::new(peers));
        self
    }

    /// The other nodes, if the test started this broker as the first of three.
    pub fn peers(&self) -> Option<&Peers> {
        self.ours.as_ref()?.peers.as_deref()
    }

    /// The number of brokers that clients see, for tests that also run against three nodes.
    pub fn node_count(&self) -> usize {
        if self.peers().is_some() || Addresses::find(&self.address).is_some() { 3 } else { 1 }
    }

    /// Starts a process in this directory with this text as its configuration file.
    pub fn start_by_file(directory: TempDir, text: &str) -> Broker {
        let file = directory.path().join("klamm.toml");
        std::fs::write(&file, text).expect("the configuration can be written");
        let mut command = command(&directory.path().join(DATA), &[]);
        command.arg("--config").arg(file);
        Broker::start_by(directory, command).0
    }

    /// Starts a process with these listeners, each given by its name, and this text as its configuration file. `address()` is that of the
    /// first listener.
    pub fn start_listening(directory: TempDir, listeners: &[&str], text: &str) -> Broker {
        Broker::start_with_console_at(LOCAL_CONSOLE, directory, listeners, text)
    }

    /// The same with the console on this address.
    pub fn start_with_console_at(console: &str, directory: TempDir, listeners: &[&str], text: &str) -> Broker {
        let file = directory.path().join("klamm.toml");
        std::fs::write(&file, text).expect("the configuration can be written");
        if three_nodes::replaces_broker() {
            return three_nodes::start_listening(directory, listeners, Some(&file), &[]);
        }
        let first = format!("{}://127.0.0.1:0", listeners[0]);
        let mut command = command_at(&first, &directory.path().join(DATA), &[]);
        command.env(CONSOLE_VARIABLE, console).arg("--config").arg(file);
        for name in &listeners[1..] {
            command.args(["--listen", &format!("{name}://127.0.0.1:0")]);
        }
        Broker::start_by(directory, command).0
    }

    /// `host:port` of the listener with this name.
    pub fn address_of(&self, listener: &str) -> String {
        let scheme = format!("{listener}://");
        let mut parts = self.ready.split([',', ' ']);
        parts.find_map(|part| part.strip_prefix(&scheme)).expect("the broker has this listener").to_owned()
    }

    /// The directory with the broker's data, its log and files of the test. Only for a process started here.
    pub fn directory(&self) -> &Path {
        self.ours().directory.path()
    }

    /// Like [`Broker::start_ours`], with a limit on open file descriptors.
    pub fn start_with_descriptors(descriptors: u32, overrides: &[&str]) -> Broker {
        let directory = super::files::memory_directory::make();
        let unlimited = command(&directory.path().join(DATA), overrides);
        let mut limited = Command::new("sh");
        let script = format!("ulimit -n {descriptors}; exec \"$0\" \"$@\"");
        limited.arg("-c").arg(script).arg(unlimited.get_program()).args(unlimited.get_args());
        Broker::start_by(directory, limited).0
    }

    /// Starts a broker whose memory does not depend on which of its threads allocates. Otherwise, glibc keeps freed memory for each thread.
    pub fn start_with_one_heap() -> Broker {
        let directory = tempfile::tempdir().expect("a temporary directory can be made");
        let mut command = command(&directory.path().join(DATA), &[]);
        command.env("MALLOC_ARENA_MAX", "1");
        Broker::start_by(directory, command).0
    }

    /// `host:port` of the first listener.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Connects to the first listener.
    pub fn client(&self) -> Client {
        Client::connect(&self.address)
    }

    /// Whether the broker is Klamm. Tests check this where Klamm is deliberately stricter than Apache Kafka.
    pub fn is_klamm(&self) -> bool {
        self.ours.is_some() || self.node_count() > 1
    }

    /// Kills the process (SIGKILL) and restarts it on the same data. Only for a process started here.
    pub fn kill_and_restart(&mut self, overrides: &[&str]) {
        self.kill();
        self.start_again(overrides);
    }

    /// Kills the process (SIGKILL). Only for a process started here.
    pub fn kill(&mut self) {
        self.ours_mut().process.kill();
    }

    /// Stops the process (SIGTERM). Returns its exit status and the time it took. Only for a process started here.
    pub fn stop(&mut self) -> (ExitStatus, Duration) {
        self.signal(Signal::TERM);
        let since = Instant::now();
        let process = &mut self.ours_mut().process;
        loop {
            if let Some(status) = process.exit_status() {
                return (status, since.elapsed());
            }
            assert!(since.elapsed() < STOP_TIMEOUT, "the broker did not stop within {STOP_TIMEOUT:?}");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Kills the process if it still runs, and returns its directory. Only for a process started here.
    pub fn into_directory(mut self) -> TempDir {
        let mut ours = self.ours.take().expect("the test started this broker");
        ours.process.end(|| {}).expect("the broker can be awaited");
        ours.directory
    }

    /// Sends a signal to the process. Only for a process started here.
    pub fn signal(&self, signal: Signal) {
        self.ours().process.signal(signal);
    }

    /// Runs the command of the first start again, after the process has ended.
    pub fn restart(&mut self) {
        self.restart_with(&[]);
    }

    /// Like [`Broker::restart`], with further settings for this start.
    pub fn restart_with(&mut self, overrides: &[&str]) {
        let mut command = self.command_with(self.ours().command.get_program());
        command.args(overrides.iter().flat_map(|setting| ["--override", setting]));
        self.start_again_by(command);
    }

    /// Lets each later [`Broker::restart`] run another program.
    pub fn replace_program(&mut self, program: &str) {
        self.ours_mut().command = self.command_with(program.as_ref());
    }

    fn command_with(&self, program: &std::ffi::OsStr) -> Command {
        let (first, mut command) = (&self.ours().command, Command::new(program));
        command.args(first.get_args()).envs(first.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command
    }

    /// Deletes the data of an ended process.
    pub fn wipe(&self) {
        std::fs::remove_dir_all(self.data()).expect("the data can be deleted");
    }

    /// Restarts an ended process on the same data with only these settings, and returns its ready line.
    pub fn start_again(&mut self, overrides: &[&str]) -> String {
        self.start_again_at("127.0.0.1:0", overrides)
    }

    /// Runs this command in place of an ended process, and returns its ready line.
    fn start_again_by(&mut self, mut command: Command) -> String {
        let ours = self.ours_mut();
        let (process, address, ready) = launch(&ours.directory, &mut command);
        ours.process = process;
        self.address = address;
        self.ready.clone_from(&ready);
        ready
    }

    /// Like [`Broker::start_again`], on the same port, so that connected clients can continue.
    pub fn start_again_in_place(&mut self) -> String {
        self.start_again_in_place_with(&[])
    }

    /// Like [`Broker::start_again_in_place`], with these settings.
    pub fn start_again_in_place_with(&mut self, overrides: &[&str]) -> String {
        self.start_again_at(&self.address.clone(), overrides)
    }

    /// The first of three nodes always keeps its address.
    fn start_again_at(&mut self, address: &str, overrides: &[&str]) -> String {
        let command = match self.peers() {
            Some(peers) => peers.restart_command(self.directory(), overrides),
            None => command_at(address, &self.data(), overrides),
        };
        let ready = self.start_again_by(command);
        if let Some(peers) = self.peers() {
            peers.restore_leaders();
        }
        ready
    }

    /// The process ID. Only for a process started here.
    pub fn process_id(&self) -> u32 {
        self.ours().process.id()
    }

    /// The data directory. Only for a process started here.
    pub fn data(&self) -> PathBuf {
        self.ours().directory.path().join(DATA)
    }

    /// The log of this process and its predecessors, after those of its peers. Only for a process started here.
    pub fn log(&self) -> String {
        let own = std::fs::read(log_path(&self.ours().directory)).expect("the log can be read");
        let mut log = self.peers().map(Peers::log).unwrap_or_default();
        log.push_str(&String::from_utf8_lossy(&own));
        log
    }

    /// Checks that the log has an administrative change, with its principal and client id.
    #[track_caller]
    pub fn assert_logged_change(&self, change: &str) {
        let (log, parts) = (self.log(), [&format!("client {change}"), "principal=User:", "client_id="]);
        assert!(log.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{change}: {log}");
    }

    /// `host:port` of the console and the metrics, which changes with each start. Only for a process started here.
    pub fn console(&self) -> String {
        let log = self.log();
        let line = log.lines().rfind(|line| line.contains("admin listener ready")).expect("the broker has a console");
        listener_in(line).expect("the line has the console's address")
    }

    /// Whether the process is running. Only for a process started here.
    pub fn is_running(&mut self) -> bool {
        self.ours_mut().process.exit_status().is_none()
    }

    fn ours(&self) -> &Ours {
        self.ours.as_ref().expect("the test started this broker")
    }

    fn ours_mut(&mut self) -> &mut Ours {
        self.ours.as_mut().expect("the test started this broker")
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        let is_shared = Addresses::shared().is_some_and(|shared| shared.broker(ADDRESSED_NODE) == self.address);
        if is_shared && !std::thread::panicking() {
            delete_topics(&mut self.client(), &name_prefix());
        }
        if let Some(ours) = &mut self.ours {
            let _ = ours.process.end(|| {});
            if std::thread::panicking() {
                let log = std::fs::read_to_string(log_path(&ours.directory)).unwrap_or_default();
                // Some tests cause long logs; the end is enough.
                let from = log.len().saturating_sub(LOG_BYTES_PRINTED);
                let from = (from..log.len()).find(|at| log.is_char_boundary(*at)).unwrap_or(0);
                println!("--- the broker's log\n{}---", &log[from..]);
            }
        }
    }
}

fn log_path(directory: &TempDir) -> PathBuf {
    directory.path().join("broker.log")
}

/// Runs the command and waits for the ready line. Returns the process, its address and the line.
fn launch(directory: &TempDir, command: &mut Command) -> (Process, String, String) {
    try_launch(directory, command).unwrap_or_else(|reason| {
        let log = std::fs::read_to_string(log_path(directory)).unwrap_or_default();
        panic!("the broker printed no ready line ({reason}); its log:\n{log}");
    })
}

/// Like [`launch`], but returns the exit status if the process ends without a ready line.
fn try_launch(directory: &TempDir, command: &mut Command) -> Result<(Process, String, String), String> {
    let mut process = spawn(directory, command.stdout(Stdio::piped()));
    let output = process.take_output();
    let (sender, receiver) = mpsc::channel();
    // Continue reading after the ready line: the broker must not write to a closed pipe.
    std::thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            let _ = sender.send(line);
        }
    });
    loop {
        match receiver.recv_timeout(START_TIMEOUT) {
            Ok(line) => {
                if let Some(address) = listener_in(&line) {
                    return Ok((process, address, line));
                }
            }
            Err(reason) => return Err(format!("{reason}, {:?}", process.end(|| {}))),
        }
    }
}

fn spawn(directory: &TempDir, command: &mut Command) -> Process {
    avoid_default_console(command);
    Process::start(command, open_log(&log_path(directory)))
}

/// Moves the console to a free port, unless the command sets its variable. The default port may belong to any other process.
fn avoid_default_console(command: &mut Command) {
    if command.get_envs().all(|(name, _)| name != CONSOLE_VARIABLE) {
        command.env(CONSOLE_VARIABLE, LOCAL_CONSOLE);
    }
}

/// Klamm's program, or the build that `KLAMM_TEST_BINARY` names, such as a release.
pub fn program() -> Command {
    Command::new(std::env::var("KLAMM_TEST_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_klamm").into()))
}

/// The command that starts a broker with this data directory on a free port.
pub fn command(data: &Path, overrides: &[&str]) -> Command {
    command_at("127.0.0.1:0", data, overrides)
}

pub fn command_at(address: &str, data: &Path, overrides: &[&str]) -> Command {
    let mut command = program();
    command.args(["serve", "--listen", address, "--data-dir"]).arg(data);
    for setting in overrides {
        command.args(["--override", setting]);
    }
    avoid_default_console(&mut command);
    command
}

/// The first `127.0.0.1:<port>` in the line, or else the first port on all addresses.
fn listener_in(line: &str) -> Option<String> {
    let line = if line.contains("127.0.0.1:") { line.to_owned() } else { line.replace("0.0.0.0:", "127.0.0.1:") };
    let from = line.find("127.0.0.1:")?;
    let host = "127.0.0.1:".len();
    let port: String = line[from + host..].chars().take_while(char::is_ascii_digit).collect();
    let number: u16 = port.parse().ok()?;
    (number != 0).then(|| format!("127.0.0.1:{number}"))
}
