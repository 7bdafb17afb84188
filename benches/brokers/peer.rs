//! A broker under test: started with a shell command, identified by its port, and observed from outside.
//!
//! Invariants:
//! * Each broker has its own process group, which ends with it. A broker also ends if the generator is killed.
//! * Its cost is what the operating system reports for the listening process, including threads that have ended.

use crate::Result;
use crate::admin::Admin;
use crate::encryption;
use crate::link::Link;
use rustix::process::{Pid, Signal, kill_process_group, set_parent_process_death_signal};
use rustix::thread::{CpuSet, sched_setaffinity};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

const STARTS_WITHIN: Duration = Duration::from_secs(120);
const STOPS_WITHIN: Duration = Duration::from_secs(600);
const DELETES_WITHIN: Duration = Duration::from_secs(60);

/// The name and start command of a broker.
#[derive(Clone, Debug)]
pub struct Recipe {
    pub name: String,
    /// A shell command with the placeholders `{port}` and `{data}`, and `{tls}` for the port with TLS.
    pub command: String,
}

impl std::str::FromStr for Recipe {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Recipe, String> {
        let (name, command) = text.split_once('=').ok_or("expected NAME=COMMAND")?;
        match command.contains("{port}") && command.contains("{data}") {
            true => Ok(Recipe { name: name.into(), command: command.into() }),
            false => Err("the command must contain {port} and {data}".into()),
        }
    }
}

/// A running broker.
#[derive(Debug)]
pub struct Peer {
    pub name: String,
    pub address: SocketAddr,
    /// The address with TLS, and whether clients use it now.
    tls: (Option<SocketAddr>, AtomicBool),
    recipe: Recipe,
    data: PathBuf,
    child: Child,
    process: u32,
    /// The other nodes of its cluster. Its CPU time and memory include theirs.
    pub others: Vec<Peer>,
}

/// Memory of a process in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// Memory that the process allocated and touched.
    pub anonymous: u64,
    /// All resident pages, including those of mapped files.
    pub resident: u64,
}

/// The work done for clients, and its cost for the broker.
#[derive(Clone, Copy, Debug)]
pub struct Served {
    pub requests: u64,
    /// The total size of the batches.
    pub bytes: u64,
    pub time: Duration,
    pub processor_time: Duration,
}

impl Served {
    /// CPU seconds of the broker per 10⁹ bytes of batches.
    pub fn processor_seconds_per_gb(&self) -> f64 {
        self.processor_time.as_secs_f64() / (self.bytes as f64 / 1e9)
    }

    /// CPU microseconds of the broker per request.
    pub fn processor_micros_per_request(&self) -> f64 {
        self.processor_time.as_secs_f64() * 1e6 / self.requests as f64
    }

    pub fn requests_per_second(&self) -> f64 {
        self.requests as f64 / self.time.as_secs_f64()
    }
}

impl Recipe {
    /// Whether the broker supports TLS.
    pub fn speaks_tls(&self) -> bool {
        self.command.contains("{tls}")
    }
}

impl Peer {
    /// Opens a connection for a measurement.
    pub fn connect(&self) -> Result<Link> {
        match self.tls {
            (Some(address), ref chosen) if chosen.load(Relaxed) => Link::connect(address, Some(encryption::client()?)),
            _ => Link::connect(self.address, None),
        }
    }

    /// Runs `action` with clients that use TLS.
    pub fn encrypted<T>(&self, action: impl FnOnce() -> Result<T>) -> Result<T> {
        self.tls.1.store(true, Relaxed);
        let done = action();
        self.tls.1.store(false, Relaxed);
        done
    }

    /// Starts a broker with this data directory, which may have data already, and waits until it responds.
    pub fn start(recipe: &Recipe, data: &Path) -> Result<Peer> {
        fs::create_dir_all(data)?;
        let port = free_port()?;
        let mut peer = Peer::spawn(recipe, data, port)?;
        peer.wait_until_ready(Duration::from_millis(10))?;
        // The command may be a script that starts the broker.
        peer.process = listening_process(peer.address.port())?;
        Ok(peer)
    }

    /// Retries a connection, with pauses, until the broker responds.
    pub fn wait_until_ready(&mut self, pause: Duration) -> Result<Admin> {
        let deadline = Instant::now() + STARTS_WITHIN;
        loop {
            if let Ok(admin) = Admin::connect(self.address) {
                return Ok(admin);
            }
            let output = log(&self.data);
            if let Some(status) = self.child.try_wait()? {
                return Err(format!("{} exited with {status}; its output is in {}", self.name, output.display()).into());
            }
            if Instant::now() > deadline {
                return Err(format!("{} does not respond; its output is in {}", self.name, output.display()).into());
            }
            std::thread::sleep(pause);
        }
    }

    /// Starts a broker without waiting for it.
    pub fn spawn(recipe: &Recipe, data: &Path, port: u16) -> Result<Peer> {
        let command = recipe.command.replace("{port}", &port.to_string()).replace("{data}", &data.to_string_lossy());
        let tls_port = if recipe.speaks_tls() { Some(free_port()?) } else { None };
        let command = command.replace("{tls}", &tls_port.unwrap_or_default().to_string());
        let output = fs::File::options().create(true).append(true).open(log(data))?;
        let mut shell = Command::new("sh");
        shell.args(["-c", &command]).stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).process_group(0);
        // SAFETY: the closure makes one system call and allocates nothing.
        unsafe { shell.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::TERM))?)) };
        let child = shell.spawn()?;
        Ok(Peer {
            name: recipe.name.clone(),
            address: SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
            tls: (tls_port.map(|port| (Ipv4Addr::LOCALHOST, port).into()), AtomicBool::new(false)),
            recipe: recipe.clone(),
            data: data.into(),
            process: child.id(),
            child,
            others: Vec::new(),
        })
    }

    /// Stops the broker with SIGTERM and waits until it has exited.
    pub fn stop(&mut self) -> Result<()> {
        if self.child.try_wait()?.is_some() {
            return Ok(());
        }
        let group = Pid::from_child(&self.child);
        kill_process_group(group, Signal::TERM)?;
        let deadline = Instant::now() + STOPS_WITHIN;
        while Instant::now() < deadline {
            if self.child.try_wait()?.is_some() {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        kill_process_group(group, Signal::KILL)?;
        self.child.wait()?;
        Err(format!("{} did not stop within {STOPS_WITHIN:?}", self.name).into())
    }

    /// Kills the broker and waits until it has ended.
    pub fn kill(&mut self) -> Result<()> {
        kill_process_group(Pid::from_child(&self.child), Signal::KILL)?;
        self.child.wait()?;
        Ok(())
    }

    /// Starts a broker that has ended again, on the same port, without waiting for it.
    pub fn restart(&mut self) -> Result<()> {
        let mut started = Peer::spawn(&self.recipe, &self.data, self.address.port())?;
        started.others = std::mem::take(&mut self.others);
        *self = started;
        Ok(())
    }

    /// The recipe, from which another instance can be started.
    pub fn recipe(&self) -> &Recipe {
        &self.recipe
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Waits until all files of a deleted topic are gone, so that the next measurement can reuse their memory.
    pub fn wait_until_gone(&self, topic: &str) -> Result<()> {
        self.others.iter().try_for_each(|other| other.wait_until_gone(topic))?;
        let begins = format!("{topic}-");
        let deadline = Instant::now() + DELETES_WITHIN;
        loop {
            let is_there = |entry: &fs::DirEntry| entry.file_name().to_string_lossy().starts_with(&begins);
            if !fs::read_dir(&self.data)?.flatten().any(|entry| is_there(&entry)) {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(format!("{}: the files of {topic} still exist", self.name).into());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// CPU time since the start, including threads that have ended.
    pub fn processor_time(&self) -> Result<Duration> {
        // `clock_getcpuclockid(3)`: the process's clock that the scheduler keeps, in nanoseconds.
        let clock = (!(self.process as libc::clockid_t) << 3) | 2;
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: `time` is a timespec that the call may write.
        if unsafe { libc::clock_gettime(clock, &mut time) } != 0 {
            return Err(format!("{} is not running", self.name).into());
        }
        let others = self.others.iter().map(Peer::processor_time).sum::<Result<Duration>>()?;
        Ok(Duration::new(time.tv_sec as u64, time.tv_nsec as u32) + others)
    }

    pub fn memory(&self) -> Result<Memory> {
        let mut all = memory_of(self.process)?;
        for other in &self.others {
            let Memory { anonymous, resident } = other.memory()?;
            all = Memory { anonymous: all.anonymous + anonymous, resident: all.resident + resident };
        }
        Ok(all)
    }

    /// The most anonymous memory that the process has during `action`, sampled every millisecond.
    pub fn memory_peak(&mut self, action: impl FnOnce(&mut Peer) -> Result<()>) -> Result<u64> {
        let process = self.process;
        peak(Duration::from_millis(1), || memory_of(process).map_or(0, |memory| memory.anonymous), || action(self))
    }

    /// Bytes read from the disk since the start.
    pub fn bytes_read_from_disk(&self) -> Result<u64> {
        let text = fs::read_to_string(format!("/proc/{}/io", self.process))?;
        let field = text.lines().find_map(|line| line.strip_prefix("read_bytes: "));
        Ok(field.ok_or("the kernel does not account for input")?.trim().parse()?)
    }

    /// Restricts the broker to these cores.
    pub fn pin(&self, processors: &[usize]) -> Result<()> {
        pin(self.process, processors)
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        if let Err(error) = self.stop() {
            eprintln!("{}: {error}", self.name);
        }
    }
}

/// Restricts all threads of a process, and those that they start, to these cores.
pub fn pin(process: u32, processors: &[usize]) -> Result<()> {
    let mut set = CpuSet::new();
    processors.iter().for_each(|processor| set.set(*processor));
    for task in fs::read_dir(format!("/proc/{process}/task"))? {
        let id = task?.file_name().to_string_lossy().parse::<i32>()?;
        // A thread may have ended meanwhile.
        let _ = sched_setaffinity(Pid::from_raw(id), &set);
    }
    Ok(())
}

fn memory_of(process: u32) -> Result<Memory> {
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    let field = |name: &str| -> Result<u64> {
        let line = status.lines().find(|line| line.starts_with(name)).ok_or("the field is missing")?;
        Ok(line.split_whitespace().nth(1).ok_or("the field is empty")?.parse::<u64>()? << 10)
    };
    Ok(Memory { anonymous: field("RssAnon:")?, resident: field("VmRSS:")? })
}

/// The highest result of `sample` while `action` runs.
pub fn peak(pause: Duration, sample: impl Fn() -> u64 + Sync, action: impl FnOnce() -> Result<()>) -> Result<u64> {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let sampler = scope.spawn(|| {
            let mut highest = sample();
            while !is_over.load(Relaxed) {
                std::thread::sleep(pause);
                highest = highest.max(sample());
            }
            highest
        });
        let done = action();
        is_over.store(true, Relaxed);
        done.map(|()| sampler.join().expect("sampling does not panic"))
    })
}

/// A free port. The port 1000 above it is free, too, because some brokers use it.
pub fn free_port() -> Result<u16> {
    loop {
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
        if port < 60_000 && TcpListener::bind((Ipv4Addr::LOCALHOST, port + 1000)).is_ok() {
            return Ok(port);
        }
    }
}

fn log(data: &Path) -> PathBuf {
    data.with_extension("log")
}

fn listening_process(port: u16) -> Result<u32> {
    let sockets = fs::read_to_string("/proc/net/tcp")? + &fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
    let is_listening =
        |fields: &[&str]| fields.len() > 9 && fields[3] == "0A" && fields[1].ends_with(&format!(":{port:04X}"));
    let inode = sockets.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        is_listening(&fields).then(|| format!("socket:[{}]", fields[9]))
    });
    let inode = inode.ok_or_else(|| format!("no process listens on port {port}"))?;
    for process in fs::read_dir("/proc")?.flatten() {
        let Ok(id) = process.file_name().to_string_lossy().parse::<u32>() else { continue };
        let Ok(descriptors) = fs::read_dir(process.path().join("fd")) else { continue };
        if descriptors.flatten().any(|fd| fs::read_link(fd.path()).is_ok_and(|to| to.to_string_lossy() == inode)) {
            return Ok(id);
        }
    }
    Err(format!("could not find the process that listens on port {port}").into())
}
