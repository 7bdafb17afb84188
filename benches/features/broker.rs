//! A broker for some rows, the commands that use it, and what they cost.

use crate::client::Client;
use crate::{Bench, Result, relay};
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

/// One broker, or the first of three nodes.
pub struct Broker {
    nodes: Vec<Node>,
    binary: PathBuf,
    /// The URLs of the console, of the registry and of the listener for records.
    pub console: String,
    pub registry: String,
    pub ingest: String,
    agent: ureq::Agent,
    directory: TempDir,
}

struct Node {
    child: Child,
    /// That for clients, which may be a relay.
    address: String,
    console: String,
}

/// Where the data is, and how clients reach it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    OneNode,
    /// The same with its data on the disk of the build directory.
    OnDisk,
    ThreeNodes,
    /// One node, with [`ROUND_TRIP`](crate::relay::ROUND_TRIP) between it and its Kafka clients.
    Distant,
}

/// What an action has cost.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    pub cpu: Duration,
    pub elapsed: Duration,
    /// Those of Kafka's protocol.
    pub requests: u64,
}

impl Broker {
    /// `settings` have Kafka's names.
    pub fn start(bench: &Bench, settings: &[&str]) -> Result<Broker> {
        Broker::start_at(bench, Site::OneNode, settings)
    }

    pub fn start_at(bench: &Bench, site: Site, settings: &[&str]) -> Result<Broker> {
        let directory =
            tempfile::tempdir_in(if site == Site::OnDisk { env!("CARGO_TARGET_TMPDIR") } else { MEMORY_DIRECTORY })?;
        let count = if site == Site::ThreeNodes { 3 } else { 1 };
        let listeners =
            (0..5 * count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<std::io::Result<Vec<_>>>()?;
        let addresses =
            listeners.into_iter().map(|listener| Ok(listener.local_addr()?.to_string())).collect::<Result<Vec<_>>>()?;
        let addresses = addresses.as_chunks::<5>().0;
        let voters =
            Vec::from_iter((1..).zip(addresses).map(|(id, [.., controller])| format!("{id}@{controller}"))).join(",");
        let [_, console, registry, ingest, _] = addresses[0].each_ref().map(|address| format!("http://{address}"));
        let (binary, agent) = (bench.options.binary.clone(), ureq::Agent::config_builder().proxy(None).build().into());
        let mut broker = Broker { nodes: Vec::new(), binary, console, registry, ingest, agent, directory };
        let log = File::create(broker.file("log"))?;
        for (id, [listen, console, registry, ingest, _]) in (1..).zip(addresses) {
            let address = if site == Site::Distant { relay::start(listen)? } else { listen.clone() };
            let mut command = Command::new(&broker.binary);
            command.args(["serve", "--listen", listen, "--advertise", &address, "--admin-listen", console]);
            command.args(["--registry-listen", registry, "--data-dir"]).arg(broker.file(&format!("data-{id}")));
            command
                .args(settings.iter().flat_map(|setting| ["--override", setting]))
                .env("KLAMM_INGEST_LISTEN", ingest);
            if count > 1 {
                command.args(["--node-id", &id.to_string(), "--controllers", &voters]);
            }
            let child = command.stdout(log.try_clone()?).stderr(log.try_clone()?).spawn()?;
            broker.nodes.push(Node { child, address, console: format!("http://{console}") });
        }
        let deadline = Instant::now() + STARTS_WITHIN;
        while broker.nodes.iter().any(|node| broker.get(&format!("{}/readyz", node.console)).is_err()) {
            if Instant::now() > deadline {
                return Err(format!("the broker does not start: {}", fs::read_to_string(broker.file("log"))?).into());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(broker)
    }

    pub fn connect(&self) -> Result<Client> {
        Client::connect(&self.nodes[0].address)
    }

    /// A client for each node.
    pub fn connect_to_all(&self) -> Result<Vec<Client>> {
        self.nodes.iter().map(|node| Client::connect(&node.address)).collect()
    }

    /// Returns the body of the response.
    pub fn post(&self, url: &str, body: &[u8]) -> Result<Vec<u8>> {
        Ok(self.agent.post(url).header("X-Requested-By", "benchmark").send(body)?.into_body().read_to_vec()?)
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
        let cost = self.measure(|| self.command(arguments))?;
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

    /// Runs a command within [`measure`](Broker::measure).
    pub fn command(&self, arguments: &[&str]) -> Result<()> {
        self.check_exit(self.spawn(arguments)?.wait()?)
    }

    fn spawn(&self, arguments: &[&str]) -> Result<Child> {
        let mut command = Command::new(&self.binary);
        command
            .args(arguments)
            .env_remove("KLAMM_SCHEMA_REGISTRY")
            .env("KLAMM_BROKERS", &self.nodes[0].address)
            .current_dir(self.directory.path());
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
        let (cpu, began) = (self.cpu()?, Instant::now());
        action()?;
        let (elapsed, cpu) = (began.elapsed(), self.cpu()? - cpu);
        Ok(Cost { cpu, elapsed, requests: self.requests()? - requests })
    }

    /// Like [`measure`](Broker::measure), without the CPU time of this program.
    pub fn measure_alone(&self, action: impl FnOnce() -> Result<()>) -> Result<Cost> {
        let mut cpu = Duration::ZERO;
        let cost = self.measure(|| {
            let before = self.own_cpu()?;
            action()?;
            cpu = self.own_cpu()? - before;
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
        let own = self.own_cpu()? + process_time(std::process::id())?;
        Ok(own + time(children.ru_utime) + time(children.ru_stime))
    }

    fn own_cpu(&self) -> Result<Duration> {
        self.nodes.iter().map(|node| process_time(node.child.id())).sum()
    }

    fn requests(&self) -> Result<u64> {
        self.counter("kafka_network_requestmetrics_requests_total")
    }

    /// The sum of the series that begin with this text, over all nodes.
    pub fn counter(&self, start: &str) -> Result<u64> {
        let of_node = |node: &Node| {
            let page = String::from_utf8(self.get(&format!("{}/metrics", node.console))?)?;
            let counters = page.lines().filter(|line| line.starts_with(start));
            Ok(counters.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok()).sum::<u64>())
        };
        self.nodes.iter().map(of_node).sum()
    }
}

impl Drop for Node {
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
