//! A broker for some rows, the commands that use it, and what they cost.

use crate::client::Client;
use crate::{Bench, Result};
use std::fs::{self, File};
use std::io::Read;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const STARTS_WITHIN: Duration = Duration::from_secs(60);
/// Syncs, and the creation of directories, depend on the disk and are measured by the benchmark `brokers`.
const MEMORY_DIRECTORY: &str = "/dev/shm";

pub struct Broker {
    child: Child,
    binary: PathBuf,
    address: String,
    /// The URLs of the console and of the registry.
    pub console: String,
    pub registry: String,
    agent: ureq::Agent,
    directory: TempDir,
}

/// What an action has cost.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    pub cpu: Duration,
    /// Those of Kafka's protocol.
    pub requests: u64,
}

impl Broker {
    /// `settings` have Kafka's names.
    pub fn start(bench: &Bench, settings: &[&str]) -> Result<Broker> {
        let directory = tempfile::tempdir_in(MEMORY_DIRECTORY)?;
        let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0"));
        let [address, console, registry] = listeners.map(|listener| listener?.local_addr());
        let [address, console, registry] = [address?, console?, registry?].map(|address| address.to_string());
        let log = File::create(directory.path().join("log"))?;
        let child = Command::new(&bench.options.binary)
            .args(["serve", "--listen", &address, "--admin-listen", &console, "--registry-listen", &registry])
            .arg("--data-dir")
            .arg(directory.path().join("data"))
            .args(settings.iter().flat_map(|setting| ["--override", setting]))
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        let (console, registry) = (format!("http://{console}"), format!("http://{registry}"));
        let (binary, agent) = (bench.options.binary.clone(), ureq::Agent::config_builder().proxy(None).build().into());
        let broker = Broker { child, binary, address, console, registry, agent, directory };
        let deadline = Instant::now() + STARTS_WITHIN;
        while broker.get(&format!("{}/readyz", broker.console)).is_err() {
            if Instant::now() > deadline {
                return Err(format!("the broker does not start: {}", fs::read_to_string(broker.file("log"))?).into());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(broker)
    }

    pub fn connect(&self) -> Result<Client> {
        Client::connect(&self.address)
    }

    /// The path of a file in the directory where commands run.
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub fn get(&self, url: &str) -> Result<Vec<u8>> {
        let mut body = Vec::new();
        self.agent
            .get(url)
            .header("Accept", "application/json")
            .call()?
            .into_body()
            .into_reader()
            .read_to_end(&mut body)?;
        Ok(body)
    }

    /// Registers a schema.
    pub fn register(&self, subject: &str, format: &str, schema: &str) -> Result<()> {
        let body = serde_json::json!({"schemaType": format, "schema": schema}).to_string();
        let request = self.agent.post(format!("{}/subjects/{subject}/versions", self.registry));
        request.content_type("application/json").send(body)?.into_body().read_to_vec()?;
        Ok(())
    }

    /// Runs a command of `klamm`. Returns its cost, and the number of lines that it has printed.
    pub fn run(&self, arguments: &[&str]) -> Result<(Cost, usize)> {
        let cost = self.measure(|| self.check_exit(self.spawn(arguments)?.wait()?))?;
        Ok((cost, count_lines(&fs::read(self.file("output"))?)))
    }

    /// Runs a command. Returns its most resident memory in bytes, and the number of lines that it has printed.
    ///
    /// The maximum that `wait4` reports would include the memory of this program, from before `exec`.
    pub fn peak_memory(&self, arguments: &[&str]) -> Result<(u64, usize)> {
        let (mut child, mut peak_bytes) = (self.spawn(arguments)?, 0);
        loop {
            let status = fs::read_to_string(format!("/proc/{}/status", child.id()))?;
            let kibibytes =
                status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim_end_matches("kB").trim().parse().ok());
            peak_bytes = kibibytes.map_or(peak_bytes, |kibibytes: u64| kibibytes << 10);
            if let Some(status) = child.try_wait()? {
                self.check_exit(status)?;
                return Ok((peak_bytes, count_lines(&fs::read(self.file("output"))?)));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    fn spawn(&self, arguments: &[&str]) -> Result<Child> {
        let mut command = Command::new(&self.binary);
        command.args(arguments).env("KLAMM_BROKERS", &self.address).current_dir(self.directory.path());
        command
            .stdin(Stdio::null())
            .stdout(File::create(self.file("output"))?)
            .stderr(File::create(self.file("errors"))?);
        Ok(command.spawn()?)
    }

    fn check_exit(&self, status: ExitStatus) -> Result<()> {
        if status.success() { Ok(()) } else { Err(fs::read_to_string(self.file("errors"))?.into()) }
    }

    pub fn measure(&self, action: impl FnOnce() -> Result<()>) -> Result<Cost> {
        let requests = self.requests()?;
        let cpu = self.cpu()?;
        action()?;
        let cpu = self.cpu()? - cpu;
        Ok(Cost { cpu, requests: self.requests()? - requests })
    }

    /// Like [`measure`](Broker::measure), without the CPU time of this program.
    pub fn measure_alone(&self, action: impl FnOnce() -> Result<()>) -> Result<Cost> {
        let mut cpu = Duration::ZERO;
        let cost = self.measure(|| {
            let before = process_time(self.child.id())?;
            action()?;
            cpu = process_time(self.child.id())? - before;
            Ok(())
        })?;
        Ok(Cost { cpu, ..cost })
    }

    fn cpu(&self) -> Result<Duration> {
        // SAFETY: all bits are valid in a `rusage`, and the call may write it.
        let children = unsafe {
            let mut usage = std::mem::zeroed();
            libc::getrusage(libc::RUSAGE_CHILDREN, &mut usage);
            usage
        };
        let time = |time: libc::timeval| Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1000);
        let own = process_time(self.child.id())? + process_time(std::process::id())?;
        Ok(own + time(children.ru_utime) + time(children.ru_stime))
    }

    fn requests(&self) -> Result<u64> {
        let page = String::from_utf8(self.get(&format!("{}/metrics", self.console))?)?;
        let counters = page.lines().filter(|line| line.starts_with("kafka_network_requestmetrics_requests_total"));
        Ok(counters.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok()).sum())
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // Its directory is deleted anyway.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

pub fn count_lines(text: &[u8]) -> usize {
    memchr::memchr_iter(b'\n', text).count()
}

/// The CPU time of a running process, with that of its ended threads.
fn process_time(process: u32) -> Result<Duration> {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: the calls may write `clock` and `time`.
    let has_failed = unsafe {
        libc::clock_getcpuclockid(process as libc::pid_t, &mut clock) != 0 || libc::clock_gettime(clock, &mut time) != 0
    };
    if has_failed {
        Err("the broker has ended".into())
    } else {
        Ok(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
    }
}
